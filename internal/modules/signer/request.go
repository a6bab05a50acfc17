package signer

import (
	"bytes"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

const tagRequest = "frostfed/v1/signer/request"

// A Request asks for one payload to be signed with one application key. It's immutable.
type Request struct {
	// ID is the hash of the federation ID and all the other fields. It doubles as the signing task's ID.
	ID module.Hash

	// Proposer is the member that sent the request, as authenticated by the transport.
	Proposer module.MemberID

	// Key is the key's name, and PublicKey is its public key before any derivation.
	Key       string
	PublicKey []byte

	Payload Payload

	// Reference identifies what's being signed. It's empty unless the key has double-sign protection (spec signer-14).
	Reference string

	// Context is extra data for the validators, such as an order number. It isn't signed, and the proposer can put
	// anything in it.
	Context []byte

	// Deadline is when honest members stop signing the request (spec signer-5).
	Deadline protocols.UnixMilli

	// serial distinguishes otherwise identical requests from the same proposer.
	serial uint64
}

// layout encodes or decodes the request's wire format. It omits the proposer, which the receiver already knows, and the
// ID, which the receiver computes.
func (r *Request) layout(c *codec.Codec) {
	codec.Int(c, 8, &r.serial)
	codec.Int(c, 8, &r.Deadline)
	codec.Bytes(c, 1, &r.Key)
	codec.Bytes(c, 1, &r.PublicKey)
	r.Payload.layout(c)
	codec.Bytes(c, 1, &r.Reference)
	codec.Bytes(c, 4, &r.Context)
	c.Check(len(r.Context) <= MaxContext && module.IsPlainText(r.Key) && module.IsPlainText(r.Reference))
}

// hash returns the request's ID within a federation.
func (r *Request) hash(federation module.Hash) module.Hash {
	return module.Sum(tagRequest, codec.Write(func(c *codec.Codec) {
		c.Fixed(federation[:])
		codec.Bytes(c, 1, &r.Proposer)
		r.layout(c)
	}))
}

// size returns the number of bytes that count toward MaxOpenBytes.
func (r *Request) size() int { return len(r.Payload.Data) + len(r.Context) }

func (r Request) clone() Request {
	r.PublicKey = bytes.Clone(r.PublicKey)
	r.Payload = r.Payload.clone()
	r.Context = bytes.Clone(r.Context)
	return r
}
