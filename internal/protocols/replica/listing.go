package replica

import (
	"bytes"
	"slices"

	"github.com/frostfed/frostfed/protocols/module"
)

// A listing is the sorted set of blob hashes that the modules refer to. It's covered by the state hash, so we need it
// after every entry. An entry only changes a few hashes, so update applies the differences instead of sorting
// everything again. The zero value is empty.
type listing struct {
	hashes []module.Hash       // argument of the last update
	counts map[module.Hash]int // number of occurrences in hashes; never 0
	sorted []module.Hash       // keys of counts, in ascending order
}

// update replaces the list and takes ownership of hashes. It returns the hashes that were added and removed.
func (l *listing) update(hashes []module.Hash) (added, removed []module.Hash) {
	if l.counts == nil {
		l.counts = make(map[module.Hash]int)
	}

	// Walk both lists, skipping elements that match. Any other element has its count incremented if it's in the new
	// list, or decremented if it's in the old one. The order of the lists therefore only affects performance.
	var unmatched []module.Hash
	old, rest := l.hashes, hashes
	for len(old) > 0 || len(rest) > 0 {
		switch {
		case len(old) > 0 && len(rest) > 0 && old[0] == rest[0]:
			old = old[1:]
			rest = rest[1:]
		case len(old) == 0 || (len(rest) > 0 && l.counts[rest[0]] == 0):
			l.counts[rest[0]]++
			if l.counts[rest[0]] == 1 {
				added = append(added, rest[0])
			}
			rest = rest[1:]
		default:
			unmatched = append(unmatched, old[0])
			old = old[1:]
		}
	}

	for _, hash := range unmatched {
		l.counts[hash]--
		if l.counts[hash] == 0 {
			delete(l.counts, hash)
			i, _ := slices.BinarySearchFunc(l.sorted, hash, compareHashes)
			l.sorted = slices.Delete(l.sorted, i, i+1)
			removed = append(removed, hash)
		}
	}

	slices.SortFunc(added, compareHashes) // This way, the first update only appends.
	for _, hash := range added {
		i, _ := slices.BinarySearchFunc(l.sorted, hash, compareHashes)
		l.sorted = slices.Insert(l.sorted, i, hash)
	}
	l.hashes = hashes
	return added, removed
}

func compareHashes(a, b module.Hash) int { return bytes.Compare(a[:], b[:]) }
