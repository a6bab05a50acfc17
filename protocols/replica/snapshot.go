package replica

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file turns the state into a snapshot and back. A snapshot is a tree of blobs (R9):
//
//	root     the hashes of the image's chunks; the hash of the root is the state hash
//	image    the logState and the modules' snapshots, which name the leaves by hash
//	leaves   the chunks of the proposals, and the modules' blobs
//
// An entry therefore certifies every byte of the state before it. A node can check each blob as it arrives, and no part
// of a module's state escapes the hash. The leaves are hashed once, and not again after each entry.

// chunkSize is the size in bytes of a chunk of the image or of a proposal.
const chunkSize = 128 << 10

// errBadSnapshot means that certified bytes do not decode, so they come from a release with other formats.
var errBadSnapshot = errors.New("snapshot does not decode to the state that it was taken from")

// A chunkedBytes is a value of any length, which a snapshot holds as a list of blobs. The zero value is empty.
type chunkedBytes struct {
	data   []byte
	hashes []module.Hash // of the chunks of data; only the last chunk can be shorter than chunkSize, and none is empty
}

func newChunked(data []byte) chunkedBytes {
	v := chunkedBytes{data: data}
	for chunk := range slices.Chunk(data, chunkSize) {
		v.hashes = append(v.hashes, hashBlob(chunk))
	}
	return v
}

// extend appends at most chunkSize bytes to a value that has only full chunks.
func (v *chunkedBytes) extend(chunk []byte) {
	if len(chunk) > 0 {
		v.data = append(v.data, chunk...)
		v.hashes = append(v.hashes, hashBlob(chunk))
	}
}

// layout describes the hashes alone. After decoding, load brings the data.
func (v *chunkedBytes) layout(c *codec.Codec) { hashesLayout(c, 3, &v.hashes) }

// root returns the blob that lists the chunks.
func (v *chunkedBytes) root() []byte { return codec.Write(v.layout) }

// store adds the chunks to blobs.
func (v *chunkedBytes) store(blobs blobSet) {
	for i, hash := range v.hashes {
		blobs[hash] = v.data[i*chunkSize : min((i+1)*chunkSize, len(v.data))]
	}
}

// load joins the chunks, all of which must be in blobs.
func (v *chunkedBytes) load(blobs blobSet) {
	v.data = bytes.Join(xslices.Map(v.hashes, func(hash module.Hash) []byte { return blobs[hash] }), nil)
}

// An image is the middle level of a snapshot.
type image struct {
	logState logState
	modules  []moduleImage // in the order of the charter
	blobs    []module.Hash // what the modules list, in ascending order
}

type moduleImage struct {
	ModuleVersion
	snapshot []byte
}

func (im *image) layout(c *codec.Codec) {
	im.logState.layout(c)
	codec.List(c, 1, &im.modules, func(m *moduleImage) {
		m.layout(c)
		codec.Bytes(c, 4, &m.snapshot)
	})
	hashesLayout(c, 4, &im.blobs)
}

// encode returns the image of the state.
func (s *state) encode() chunkedBytes {
	im := image{logState: s.logState, blobs: s.listing.sorted}
	for _, v := range s.versions.inForce {
		im.modules = append(im.modules, moduleImage{v, s.installed[v.Name].Snapshot()})
	}
	return newChunked(codec.Write(im.layout))
}

// snapshot returns all blobs of the state's snapshot.
func (s *state) snapshot() blobSet {
	blobs := maps.Clone(s.blobs)
	for _, body := range s.proposals.bodies() {
		body.store(blobs)
	}
	s.encoded.store(blobs)
	blobs.add(s.encoded.root())
	return blobs
}

// readSnapshot walks down the tree from a certified state hash. It returns the image if blobs holds the whole snapshot,
// and otherwise the hashes that are missing on the first incomplete level.
func readSnapshot(hash module.Hash, blobs blobSet) (im *image, missing []module.Hash, err error) {
	if !blobs.has(hash) {
		return nil, []module.Hash{hash}, nil
	}
	var encoded chunkedBytes
	if !codec.Read(blobs[hash], encoded.layout) {
		return nil, nil, errBadSnapshot
	}

	if missing := blobs.missing(encoded.hashes); len(missing) > 0 {
		return nil, missing, nil
	}
	encoded.load(blobs)
	im = new(image)
	if !codec.Read(encoded.data, im.layout) {
		return nil, nil, errBadSnapshot
	}

	leaves := slices.Clone(im.blobs)
	for _, body := range im.logState.proposals.bodies() {
		leaves = append(leaves, body.hashes...)
	}
	if missing := blobs.missing(leaves); len(missing) > 0 {
		return nil, missing, nil
	}
	return im, nil, nil
}

// restore replaces the state by the snapshot with a certified hash, which blobs must hold completely.
//
// It returns a *VersionError if this release cannot run the snapshot; the state is then unchanged. After any other
// error the state must not be used again.
func (s *state) restore(hash module.Hash, blobs blobSet) error {
	im, missing, err := readSnapshot(hash, blobs)
	if err != nil {
		return err
	}
	if len(missing) > 0 {
		return fmt.Errorf("snapshot lacks blob %v", missing[0])
	}
	for _, m := range im.modules {
		if err := checkSupported(s.installed, m.ModuleVersion); err != nil {
			return err
		}
	}

	s.logState = im.logState
	for _, body := range s.proposals.bodies() {
		body.load(blobs)
	}
	s.blobs = blobs.subset(im.blobs)
	s.put = im.blobs
	s.listing = listing{}
	s.versions.inForce = xslices.Map(im.modules, func(m moduleImage) ModuleVersion { return m.ModuleVersion })

	return catchPanic(func() error {
		if err := s.restoreModules(im.modules); err != nil {
			return err
		}
		s.seal()
		if s.hash != hash {
			return errBadSnapshot
		}
		return nil
	})
}

// restoreModules gives each module its snapshot and its blobs, and checks that it encodes the same snapshot again.
func (s *state) restoreModules(images []moduleImage) error {
	for _, m := range images {
		if err := s.installed[m.Name].Restore(m.snapshot); err != nil {
			return fmt.Errorf("restore module %q: %w", m.Name, err)
		}
	}

	for _, m := range s.modules() {
		if cache, ok := m.(module.BlobCache); ok {
			if err := cache.Load(s.loadingView(m)); err != nil {
				return fmt.Errorf("load the blobs of module %q: %w", m.Name(), err)
			}
		}
	}

	for _, m := range images {
		if !bytes.Equal(s.installed[m.Name].Snapshot(), m.snapshot) {
			return fmt.Errorf("restore module %q: %w", m.Name, errBadSnapshot)
		}
	}
	return nil
}
