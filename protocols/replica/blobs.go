package replica

import (
	"slices"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// maxBlobSize is the size in bytes of the largest blob: an observation with the name of its module.
const maxBlobSize = payloadOverhead + module.MaxBlobSize

func hashBlob(content []byte) module.Hash { return module.Sum(tagBlob, content) }

// A blobSet holds blobs by their hash. The content is shared, and is never modified.
type blobSet map[module.Hash][]byte

func (s blobSet) add(content []byte) module.Hash {
	if content == nil {
		content = []byte{} // View.Blob returns nil only for a blob that is absent.
	}
	hash := hashBlob(content)
	s[hash] = content
	return hash
}

func (s blobSet) has(hash module.Hash) bool {
	_, ok := s[hash]
	return ok
}

// subset returns a new set of the blobs that have one of the hashes.
func (s blobSet) subset(hashes []module.Hash) blobSet {
	subset := make(blobSet, len(hashes))
	for _, hash := range hashes {
		if content, ok := s[hash]; ok {
			subset[hash] = content
		}
	}
	return subset
}

// missing returns the hashes that are not in the set.
func (s blobSet) missing(hashes []module.Hash) []module.Hash {
	return slices.DeleteFunc(slices.Clone(hashes), s.has)
}

// A blobStore holds the blobs that are on this node's disk, all of which it serves. A blob stays for as long as it is
// pinned.
type blobStore struct {
	content blobSet
	pins    map[module.Hash]int // number of pinSets that hold each blob; it has the same keys as content

	// listed pins each observation that this member has put into a command, until the log shows that the vote is gone,
	// because a member that votes for an observation must serve its blob (R5). After a start it pins all blobs, because
	// an earlier process may have voted for any of them.
	listed pinSet
}

// A pinSet is a set of blobs that one owner keeps in the store.
type pinSet map[module.Hash]bool

func newBlobStore() *blobStore {
	return &blobStore{content: make(blobSet), pins: make(map[module.Hash]int), listed: make(pinSet)}
}

func blobKey(hash module.Hash) string { return recordBlob + "/" + hash.String() }

// load takes a record and reports whether it is well formed.
func (b *blobStore) load(record protocols.Record) bool {
	if len(record.Value) == 0 {
		return false
	}
	hash := b.content.add(record.Value[1:]) // The first byte is padding; see put.
	b.pin(b.listed, hash)
	return record.Key == blobKey(hash)
}

// put stores a blob unless it is there already, and pins it.
func (b *blobStore) put(owner pinSet, hash module.Hash, content []byte, out *Effects) {
	if !b.content.has(hash) {
		value := append([]byte{0}, content...) // The first byte keeps the record of an empty blob from being empty.
		b.content[hash] = value[1:]
		save(out, blobKey(hash), value)
	}
	b.pin(owner, hash)
}

// pin keeps a blob that is in the store.
func (b *blobStore) pin(owner pinSet, hash module.Hash) {
	if !owner[hash] {
		owner[hash] = true
		b.pins[hash]++
	}
}

// unpin releases the blobs of an owner that are not in keep, and deletes those that no other owner has pinned.
func (b *blobStore) unpin(owner pinSet, keep []module.Hash, out *Effects) {
	for _, hash := range xslices.SortedIDs(owner) {
		if slices.Contains(keep, hash) {
			continue
		}
		delete(owner, hash)
		b.pins[hash]--
		if b.pins[hash] == 0 {
			delete(b.pins, hash)
			delete(b.content, hash)
			saveLater(out, blobKey(hash), nil)
		}
	}
}
