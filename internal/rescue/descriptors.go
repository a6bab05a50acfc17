package rescue

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
)

// DefaultGapLimit is the number of addresses that a scan covers beyond those in the recovery file.
const DefaultGapLimit = 2000

// MaxPartSize is the largest number of addresses in one scantxoutset call. The node keeps all of them in memory, so the
// limit is chosen to keep a scan and its results within about 1 GB (spec rescue-8).
const MaxPartSize = 1_500_000

const (
	addressLimit = 1 << 31 // first hardened index

	// maxRange limits the number of addresses in one descriptor. Expanding a range temporarily takes the node several
	// times more memory per address than it keeps afterward.
	maxRange = 20_000

	// maxDescriptors keeps a part well below the node's 32 MiB request limit. A bond descriptor takes about 220 bytes.
	maxDescriptors = 50_000

	// maxParts keeps a forged address count from exhausting our own memory.
	maxParts = 10_000
)

// A Target selects what a scan looks for.
type Target uint8

// Each target has its own descriptor list.
const (
	Funds Target = iota // UTXOs at the ordinary addresses of all keys
	Bonds               // bonds, deposits, refunds and the state output
)

// A Descriptor is a scan object for Bitcoin Core's scantxoutset.
type Descriptor struct {
	Text  string     `json:"desc"`
	Range *[2]uint32 `json:"range,omitempty"` // first and last index; nil for a single script
}

// size returns the number of addresses.
func (d Descriptor) size() uint32 {
	if d.Range == nil {
		return 1
	}
	return d.Range[1] - d.Range[0] + 1
}

// cut splits off the first n addresses. The range must have more than n.
func (d Descriptor) cut(n uint32) (head, tail Descriptor) {
	first, last := d.Range[0], d.Range[1]
	return Descriptor{d.Text, &[2]uint32{first, first + n - 1}}, Descriptor{d.Text, &[2]uint32{first + n, last}}
}

// A Part is the argument to one scantxoutset call. Its first descriptor is a label, which doesn't match any UTXO.
type Part []Descriptor

// FundParts returns descriptors for every branch of every key, newest key first, in parts of at most partSize
// addresses. partSize must be positive. Each branch's range extends at least gapLimit addresses past those listed in
// the recovery file, or a hundredth of gapLimit if none are listed (spec rescue-1). It returns ErrTooManyParts on
// failure.
func (f *Federation) FundParts(gapLimit, partSize uint32) ([]Part, error) {
	return f.labeledParts(Funds, f.fundDescriptors(gapLimit), partSize)
}

// BondParts returns descriptors for the bonds, deposits, refunds and state output, in parts of at most partSize
// addresses. partSize must be positive. extra lists the bond keys of owners who may be missing from the recovery file.
// It returns ErrNoBonds or ErrTooManyParts on failure.
func (f *Federation) BondParts(partSize uint32, extra ...[32]byte) ([]Part, error) {
	outputs, err := f.bondOutputs(extra...)
	if err != nil {
		return nil, err
	}

	descriptors := make([]Descriptor, len(outputs))
	for i, output := range outputs {
		descriptors[i].Text = output.Descriptor()
	}
	return f.labeledParts(Bonds, descriptors, partSize)
}

// fundDescriptors returns one descriptor for each branch of each key. The newest keys come first, because they usually
// hold most of the funds.
func (f *Federation) fundDescriptors(gapLimit uint32) []Descriptor {
	busiest := f.busiestCounts()
	var treasury, others []Descriptor
	for _, key := range slices.Backward(f.Keys) {
		for branch := range bitcoin.Branches {
			// The file may be stale. If the key was still in use, assume it became as busy as any earlier key.
			count := key.listed(branch)
			if key.isTreasury && !key.isSuperseded {
				count = busiest[branch]
			}

			d := Descriptor{key.root.BranchDescriptor(branch), &[2]uint32{0, withGap(count, gapLimit) - 1}}
			if key.isTreasury {
				treasury = append(treasury, d)
			} else {
				others = append(others, d)
			}
		}
	}
	return append(treasury, others...)
}

// busiestCounts returns, for each branch, the highest address count of any treasury key in the recovery file.
func (f *Federation) busiestCounts() [bitcoin.Branches]uint32 {
	var counts [bitcoin.Branches]uint32
	for _, key := range f.Keys {
		if !key.isTreasury {
			continue
		}
		for branch := range bitcoin.Branches {
			counts[branch] = max(counts[branch], key.listed(branch))
		}
	}
	return counts
}

// listed returns the number of addresses that the recovery file lists on a branch.
func (k *Key) listed(branch bitcoin.Branch) uint32 {
	for _, b := range k.branches {
		if b.Number == branch {
			return b.Count
		}
	}
	return 0
}

// withGap returns the number of addresses to search on a branch, which is at least 1.
func withGap(listed, gapLimit uint32) uint32 {
	if listed == 0 {
		return max(1, gapLimit/100)
	}
	return uint32(min(uint64(listed)+uint64(gapLimit), addressLimit))
}

// split packs descriptors into as few parts as possible, keeping their order and cutting ranges where necessary.
func split(descriptors []Descriptor, partSize uint32) ([][]Descriptor, error) {
	var parts [][]Descriptor
	var part []Descriptor
	room := partSize
	for _, rest := range descriptors {
		for left := rest.size(); left > 0; {
			if room == 0 || len(part) == maxDescriptors {
				parts = append(parts, part)
				part = nil
				room = partSize
			}
			if len(parts) == maxParts {
				return nil, fmt.Errorf("%w: they need more than %d parts of %d", ErrTooManyParts, maxParts, partSize)
			}

			n := min(left, room, maxRange)
			head := rest
			if n < left {
				head, rest = rest.cut(n)
			}
			part = append(part, head)
			left -= n
			room -= n
		}
	}
	return append(parts, part), nil
}
