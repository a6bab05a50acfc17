package signer

import (
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// Kinds of [protocols.Fault] reported by this package. They don't include a proof.
const (
	FaultMalformed    = "signer_malformed"     // a message can't be decoded
	FaultOverQuota    = "signer_over_quota"    // a proposer exceeded its quota of open requests (spec signer-6)
	FaultBadSignature = "signer_bad_signature" // a member sent invalid signatures
)

// A messageType is the first byte of a message. Messages are only exchanged between the proposer and other members, so
// a request's cost is linear in the number of members (spec signer-4).
type messageType uint8

const (
	msgRequest    messageType = iota + 1 // proposer to member: an open request
	msgEnd                               // proposer to member: this request has ended
	msgInventory                         // proposer to member: all requests except these have ended
	msgVerdict                           // member to proposer
	msgSignatures                        // member to proposer: the result, in case another member coordinated
)

// maxSignatureSize is the signature length for the P-256 and secp256k1 suites. All others use 64 bytes.
const maxSignatureSize = 65

// A message only uses the fields that apply to its type.
type message struct {
	typ        messageType
	request    Request
	id         module.Hash
	open       []module.Hash
	verdict    Verdict
	signatures [][]byte
	isQuiet    bool // not encoded; see reminder
}

func (m *message) layout(c *codec.Codec) {
	codec.Int(c, 1, &m.typ)
	switch m.typ {
	case msgRequest:
		m.request.layout(c)
	case msgEnd:
		c.Fixed(m.id[:])
	case msgInventory:
		codec.List(c, 2, &m.open, func(id *module.Hash) { c.Fixed(id[:]) })
		c.Check(len(m.open) <= MaxOpen)
	case msgVerdict:
		c.Fixed(m.id[:])
		m.verdict.layout(c)
	case msgSignatures:
		c.Fixed(m.id[:])
		layoutSignatures(c, &m.signatures)
		c.Check(len(m.signatures) > 0)
	default:
		c.Check(false)
	}
}

func layoutSignatures(c *codec.Codec, signatures *[][]byte) {
	n := len(*signatures)
	codec.Int(c, 2, &n)
	c.Check(n <= bitcoin.MaxPSBTSignatures)
	codec.Repeat(c, n, signatures, func(signature *[]byte) {
		codec.Bytes(c, 1, signature)
		c.Check(len(*signature) <= maxSignatureSize)
	})
}

// send sends a message to each receiver.
func send(fx *module.Effects, m message, receivers ...module.MemberID) {
	body := codec.Write(m.layout)
	for _, to := range receivers {
		fx.Send = append(fx.Send, protocols.Envelope{To: to, Body: body, Quiet: m.isQuiet})
	}
}
