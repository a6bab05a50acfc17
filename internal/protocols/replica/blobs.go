package replica

import (
	"slices"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// maxBlobSize is the maximum size of a blob in bytes: an observation plus its module name.
const maxBlobSize = payloadOverhead + module.MaxBlobSize

func hashBlob(content []byte) module.Hash { return module.Sum(tagBlob, content) }

// A blobSet maps hashes to blobs. The content is shared and never modified.
type blobSet map[module.Hash][]byte

func (s blobSet) add(content []byte) module.Hash {
	if content == nil {
		content = []byte{} // View.Blob only returns nil for a missing blob.
	}
	hash := hashBlob(content)
	s[hash] = content
	return hash
}

func (s blobSet) has(hash module.Hash) bool {
	_, ok := s[hash]
	return ok
}

// subset returns a new set containing only the blobs with the given hashes.
func (s blobSet) subset(hashes []module.Hash) blobSet {
	subset := make(blobSet, len(hashes))
	for _, hash := range hashes {
		if content, ok := s[hash]; ok {
			subset[hash] = content
		}
	}
	return subset
}

// missing returns the hashes that aren't in the set.
func (s blobSet) missing(hashes []module.Hash) []module.Hash {
	return slices.DeleteFunc(slices.Clone(hashes), s.has)
}

// A blobStore holds the blobs on this node's disk, all of which are served to peers. A blob is kept for as long as it's
// pinned.
type blobStore struct {
	content blobSet
	pins    map[module.Hash]int // number of pinSets containing each blob; same keys as content

	// listed pins every observation that this member has put in a command, until the log shows that the vote is gone. A
	// member that votes for an observation must be able to serve its blob (spec replica-5). At startup, listed pins all
	// blobs, since an earlier process may have voted for any of them.
	listed pinSet
}

// A pinSet is a set of blobs that one owner keeps in the store.
type pinSet map[module.Hash]bool

func newBlobStore() *blobStore {
	return &blobStore{content: make(blobSet), pins: make(map[module.Hash]int), listed: make(pinSet)}
}

func blobKey(hash module.Hash) string { return recordBlob + "/" + hash.String() }

// load loads a blob record and reports whether it's well formed.
func (b *blobStore) load(record protocols.Record) bool {
	if len(record.Value) == 0 {
		return false
	}
	hash := b.content.add(record.Value[1:]) // The first byte is padding; see put.
	b.pin(b.listed, hash)
	return record.Key == blobKey(hash)
}

// put stores a blob if it isn't already stored, and pins it.
func (b *blobStore) put(owner pinSet, hash module.Hash, content []byte, out *Effects) {
	if !b.content.has(hash) {
		value := append([]byte{0}, content...) // Pad the value so that an empty blob's record isn't empty.
		b.content[hash] = value[1:]
		save(out, blobKey(hash), value)
	}
	b.pin(owner, hash)
}

// pin pins a blob that's already in the store.
func (b *blobStore) pin(owner pinSet, hash module.Hash) {
	if !owner[hash] {
		owner[hash] = true
		b.pins[hash]++
	}
}

// unpin releases all of an owner's blobs except those in keep, and deletes any that are no longer pinned.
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
