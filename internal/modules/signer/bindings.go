package signer

import (
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/modules/blobmap"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file stores the payload that each reference is bound to; see doublesign.go for why. To limit the size of the
// state, a key series only keeps the bindings for its highest references. The highest reference it has dropped is its
// low watermark. References up to and including the watermark are too old, and are refused because they may already
// have been signed.

const (
	// keptBindings is the number of bindings retained per series (spec signer-22).
	keptBindings = 100_000

	// keptPayloadBytes is the total size of the recent winning payloads retained per series (spec signer-15). Each
	// payload is charged an extra payloadOverhead bytes, roughly the memory used by its map item.
	keptPayloadBytes = 32 << 20
	payloadOverhead  = 256
)

var errBound = module.Decided(errors.New("the reference is already bound or too old"))

// A bindProposal asks the log to bind a reference to a digest (spec signer-15). Its fields come from the request. The
// context is left out, since only validators need it.
type bindProposal struct {
	request, digest module.Hash
	key, reference  string
	publicKey       []byte
	payload         []byte // encoded
}

func (p *bindProposal) layout(c *codec.Codec) {
	c.Fixed(p.request[:], p.digest[:])
	codec.Bytes(c, 1, &p.key)
	codec.Bytes(c, 1, &p.reference)
	codec.Bytes(c, 1, &p.publicKey)
	c.Rest(&p.payload)
}

// A binding is the log's decision for one reference in a series. It never changes.
//
// The zero value stands in for whatever was decided for a reference that's now too old (spec signer-22). Its digest
// doesn't match any request.
type binding struct {
	request, digest module.Hash
	key             string // name of the request's key

	// offset is the total size of the series' earlier winning payloads. It gives this payload's location and age.
	offset uint64
}

func (b *binding) layout(c *codec.Codec) {
	c.Fixed(b.request[:], b.digest[:])
	codec.Bytes(c, 1, &b.key)
	codec.Int(c, 8, &b.offset)
}

func (b *binding) isTooOld() bool { return b.key == "" }

// A series is the state shared by the keys NAME, NAME/2 and so on, other than bindings and payloads.
type series struct {
	nextOffset uint64
	count      int    // number of retained bindings
	watermark  string // highest reference whose binding was dropped, or empty
}

func (s *series) layout(c *codec.Codec) {
	codec.Int(c, 8, &s.nextOffset)
	codec.Int(c, 4, &s.count)
	codec.Bytes(c, 1, &s.watermark)
}

// A bindingTable is the replicated state for all keys with double-sign protection. Only bind modifies it.
type bindingTable struct {
	byReference *blobmap.Map[binding] // keyed by seriesPrefix and the sortable reference
	payloads    *blobmap.Map[[]byte]  // keyed by payloadPrefix and the part number
	series      *blobmap.Map[series]  // keyed by seriesPrefix
}

func newBindingTable() bindingTable {
	return bindingTable{
		byReference: blobmap.WithLayout((*binding).layout),
		payloads:    blobmap.WithLayout(func(part *[]byte, c *codec.Codec) { c.Rest(part) }),
		series:      blobmap.WithLayout((*series).layout),
	}
}

// seriesPrefix returns the map key prefix for a key's series. It ends with a character that isn't allowed in names, so
// it can't be a prefix of another series.
func seriesPrefix(key string) string { return keys.Series(key) + " " }

func payloadPrefix(key string, offset uint64) string {
	return fmt.Sprintf("%s%016x", seriesPrefix(key), offset)
}

// get returns the binding for a reference in key's series, or false if the reference is free.
func (t bindingTable) get(key, reference string) (binding, bool) {
	prefix := seriesPrefix(key)
	position := sortable(reference)

	// Bindings up to the watermark have been dropped. Any of those references may have been signed, so none of them is
	// free (spec signer-22).
	s, _ := t.series.Get(prefix)
	if s.watermark != "" && position <= sortable(s.watermark) {
		return binding{}, true
	}
	return t.byReference.Get(prefix + position)
}

// bind binds a free reference. To make room, it drops the series' oldest payloads. If the series has more than window
// bindings, it also drops the lowest one, which may be the one just added.
func (t bindingTable) bind(p bindProposal, window int) {
	prefix := seriesPrefix(p.key)
	s, _ := t.series.Get(prefix) // a new series starts from the zero value
	b := binding{request: p.request, digest: p.digest, key: p.key, offset: s.nextOffset}
	t.byReference.Set(prefix+sortable(p.reference), b)

	for i, part := range slices.Collect(slices.Chunk(p.payload, blobmap.MaxValueSize)) {
		t.payloads.Set(fmt.Sprintf("%s%02x", payloadPrefix(p.key, b.offset), i), slices.Clone(part))
	}
	s.nextOffset += uint64(len(p.payload)) + payloadOverhead

	s.count++
	for lowest := range t.byReference.Prefix(prefix) {
		if s.count <= window {
			break
		}
		t.byReference.Delete(lowest)
		s.count--
		s.watermark = lowest[len(prefix)+1:] // strip the length byte added by sortable
	}
	t.series.Set(prefix, s)

	oldest := payloadPrefix(p.key, s.nextOffset-min(s.nextOffset, keptPayloadBytes))
	for key := range t.payloads.Prefix(prefix) {
		if key >= oldest {
			break
		}
		t.payloads.Delete(key)
	}
}

// payload returns a copy of a binding's winning payload, or the zero value if it has been dropped.
func (t bindingTable) payload(b binding) Payload {
	var encoded []byte
	for _, part := range t.payloads.Prefix(payloadPrefix(b.key, b.offset)) {
		encoded = append(encoded, part...)
	}

	var payload Payload
	if !codec.Read(encoded, payload.layout) {
		return Payload{}
	}
	return payload
}

// A storedMap is a blobmap.Map of any type.
type storedMap interface {
	Blobs() []module.Hash
	Restore([]module.Hash)
	Load(module.View) error
	Store(module.Env)
}

func (t bindingTable) maps() []storedMap { return []storedMap{t.byReference, t.payloads, t.series} }

// layout encodes or decodes the table as lists of blob hashes.
func (t bindingTable) layout(c *codec.Codec) {
	for _, m := range t.maps() {
		var blobs []module.Hash
		if !c.Reading() {
			blobs = m.Blobs()
		}
		codec.List(c, 4, &blobs, func(hash *module.Hash) { c.Fixed(hash[:]) })
		if c.Reading() {
			m.Restore(blobs)
		}
	}
}
