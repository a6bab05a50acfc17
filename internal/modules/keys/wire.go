package keys

import (
	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// An op is a type of direct operation.
type op uint8

const (
	opKeyRecord op = iota + 1 // result of key generation (spec keys-2)
	opDealing                 // a member's dealing for one session (spec keys-3)
	opComplaint               // a receiver's proof that a dealing is invalid (spec keys-4)
	opAck                     // a receiver's confirmation that its shares are valid (spec keys-5)
	opKeyProof                // signature from a new key (spec keys-6)
)

// A directOp is any direct operation for this module. Those sent by pending members are under 128 bytes.
type directOp struct {
	op op

	// ceremony is the ceremony number. It's set for everything except key proofs.
	ceremony uint64

	// session is the resharing session's index. It's set for dealings, complaints and acknowledgements.
	session int

	// subject is what an acknowledgement or key proof signs: the transcript's blob hash or the key's challenge. It lets
	// the module tell an outdated operation from a forged one.
	subject module.Hash

	// signature is the dealer's identity signature on a dealing, or the acknowledgement itself.
	signature [64]byte

	// body is the record, dealing or complaint, or the new key's signature.
	body []byte
}

func (s *directOp) layout(c *codec.Codec) {
	codec.Int(c, 1, &s.op)
	if s.op != opKeyProof {
		codec.Int(c, 8, &s.ceremony)
	}
	switch s.op {
	case opKeyRecord:
		c.Rest(&s.body)
	case opDealing:
		codec.Int(c, 2, &s.session)
		c.Fixed(s.signature[:])
		c.Rest(&s.body)
	case opComplaint:
		codec.Int(c, 2, &s.session)
		c.Next(reshare.ComplaintSize, &s.body)
	case opAck:
		codec.Int(c, 2, &s.session)
		c.Fixed(s.subject[:], s.signature[:])
	case opKeyProof:
		c.Fixed(s.subject[:])
		c.Rest(&s.body)
	default:
		c.Check(false)
	}
}

func (s directOp) encode() []byte { return codec.Write(s.layout) }

// A transcriptObservation is the weighted sum of a session's dealings (spec keys-3).
type transcriptObservation struct {
	ceremony uint64
	session  int

	// dealingsID identifies the dealings; see session.dealingsID.
	dealingsID module.Hash

	// record is the session's record without the acknowledgements.
	record []byte
}

func (o *transcriptObservation) layout(c *codec.Codec) {
	codec.Int(c, 8, &o.ceremony)
	codec.Int(c, 2, &o.session)
	c.Fixed(o.dealingsID[:])
	c.Rest(&o.record)
}

// skipMarker distinguishes the two observations. In its place, a transcriptObservation has the high byte of a session
// index, which never gets this large.
const skipMarker = 0xff

// A skipObservation lists the members that have owed a step for too long, in ascending order (spec keys-12).
type skipObservation struct {
	ceremony uint64
	members  []module.MemberID
}

func (o *skipObservation) layout(c *codec.Codec) {
	codec.Int(c, 8, &o.ceremony)
	c.Const(skipMarker)
	layoutIDs(c, &o.members)
}

// parseSkip decodes an observation, and reports whether it's a skipObservation.
func parseSkip(raw []byte) (skipObservation, bool) {
	var o skipObservation
	ok := codec.Read(raw, o.layout)
	return o, ok
}

// layoutIDs encodes or decodes a list of node IDs.
func layoutIDs(c *codec.Codec, ids *[]module.MemberID) {
	codec.List(c, 1, ids, func(id *module.MemberID) { codec.Bytes(c, 1, id) })
}
