package signer

import (
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/modules/blobmap"
	"github.com/frostfed/frostfed/modules/keys"
	"github.com/frostfed/frostfed/protocols/module"
)

const (
	// keptPayloadBytes is how much of each key's newest winning payloads the state keeps (G15). A payload counts with
	// payloadOverhead more than its size, which is roughly the memory of its item in the map.
	keptPayloadBytes = 32 << 20
	payloadOverhead  = 256
)

var errBound = module.Decided(errors.New("the reference is already bound"))

// checkReference returns an error unless a request for this key may have this reference (G14).
func checkReference(key keys.Key, reference string) error {
	switch {
	case key.Once && reference == "":
		return fmt.Errorf("the key %q signs once for each reference, so give one, such as an order number", key.Name)
	case !key.Once && reference != "":
		return fmt.Errorf("the key %q takes no reference, because it was not created to sign once", key.Name)
	case len(reference) > MaxReference || !module.IsPlainText(reference):
		return fmt.Errorf("a reference has at most %d bytes of printable text", MaxReference)
	}
	return nil
}

// A bindProposal asks the log to bind a reference to a digest (G15). Its fields are those of the request, without the
// context, which only validators need.
type bindProposal struct {
	request, digest module.Hash
	key, reference  string
	publicKey       []byte
	payload         []byte // encoded
}

func (p *bindProposal) form(c *codec.Codec) {
	c.Fixed(p.request[:], p.digest[:])
	codec.Bytes(c, 1, &p.key)
	codec.Bytes(c, 1, &p.reference)
	codec.Bytes(c, 1, &p.publicKey)
	c.Rest(&p.payload)
}

// A binding is the decision about one reference of one key. It never changes.
type binding struct {
	request, digest module.Hash

	// offset is the total size of the key's earlier winning payloads. It locates this payload, and gives its age.
	offset uint64
}

func (b *binding) form(c *codec.Codec) {
	c.Fixed(b.request[:], b.digest[:])
	codec.Int(c, 8, &b.offset)
}

// A bindingTable is the replicated state of all keys that sign once. Only bind changes it. Each key of its maps begins
// with keyPrefix.
type bindingTable struct {
	byReference *blobmap.Map[binding] // never loses an item (G14)
	payloads    *blobmap.Map[[]byte]  // by payloadPrefix and the number of the part
	nextOffset  *blobmap.Map[uint64]
}

func newBindingTable() bindingTable {
	return bindingTable{
		byReference: blobmap.WithForm((*binding).form),
		payloads:    blobmap.WithForm(func(part *[]byte, c *codec.Codec) { c.Rest(part) }),
		nextOffset:  blobmap.WithForm(func(offset *uint64, c *codec.Codec) { codec.Int(c, 8, offset) }),
	}
}

func keyPrefix(public []byte) string { return string(append([]byte{byte(len(public))}, public...)) }

func payloadPrefix(public []byte, offset uint64) string {
	return fmt.Sprintf("%s%016x", keyPrefix(public), offset)
}

func (t bindingTable) get(public []byte, reference string) (binding, bool) {
	return t.byReference.Get(keyPrefix(public) + reference)
}

// bind adds the binding of a free reference, and drops the key's oldest payloads to make room.
func (t bindingTable) bind(p bindProposal) {
	prefix := keyPrefix(p.publicKey)
	offset, _ := t.nextOffset.Get(prefix)
	t.byReference.Set(prefix+p.reference, binding{request: p.request, digest: p.digest, offset: offset})
	for i, part := range slices.Collect(slices.Chunk(p.payload, blobmap.MaxValueSize)) {
		t.payloads.Set(fmt.Sprintf("%s%02x", payloadPrefix(p.publicKey, offset), i), slices.Clone(part))
	}
	next := offset + uint64(len(p.payload)) + payloadOverhead
	t.nextOffset.Set(prefix, next)

	oldest := payloadPrefix(p.publicKey, next-min(next, keptPayloadBytes))
	for key := range t.payloads.Prefix(prefix) {
		if key >= oldest {
			break
		}
		t.payloads.Delete(key)
	}
}

// payload returns a copy of the payload that has won a binding, or the zero value if it is no longer kept.
func (t bindingTable) payload(public []byte, b binding) (payload Payload) {
	var encoded []byte
	for _, part := range t.payloads.Prefix(payloadPrefix(public, b.offset)) {
		encoded = append(encoded, part...)
	}
	if !codec.Read(encoded, payload.form) {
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

func (t bindingTable) maps() []storedMap { return []storedMap{t.byReference, t.payloads, t.nextOffset} }

// form describes the table by the hashes of its blobs.
func (t bindingTable) form(c *codec.Codec) {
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
