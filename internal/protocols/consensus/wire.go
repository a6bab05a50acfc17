package consensus

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
)

const (
	// MaxEntry is the maximum size of an entry in bytes.
	MaxEntry = 256 << 10

	// SignatureSize is the size of an Ed25519 signature in bytes.
	SignatureSize = 64
)

const (
	tagVote  = "frostfed/v1/agreement vote"
	tagEntry = "frostfed/v1/agreement entry"
	tagPart  = "frostfed/v1/agreement part"
)

// A kind is the first byte of a message.
type kind uint8

const (
	kindPrevote     kind = 1
	kindPrecommit   kind = 2
	kindRoundChange kind = 3
	kindStatus      kind = 4
	kindDecision    kind = 5
	kindWant        kind = 6
	kindPart        kind = 7
)

// A message has one of seven layouts. Integers are big-endian, a "number" is a varint (codec.Number), and "u8+bytes" is
// a length followed by that many bytes.
//
//	PREVOTE       kind u8=1 | slot number | round number | hash [32] | sig [64] | optional entry
//	PRECOMMIT     kind u8=2 | slot number | round number | hash [32] | sig [64]
//	ROUND-CHANGE  kind u8=3 | slot number | round number | optional entry
//	STATUS        kind u8=4 | slot number | last [32] | optional vote
//	DECISION      kind u8=5 | slot number | entry
//	WANT          kind u8=6 | slot number | hash [32] | count u8 | hash [32] of each requested part
//	PART          kind u8=7 | slot number | MinHashedPart to MaxEntry bytes
//
//	vote     kind u8, 1 or 2 | slot u64 | round u32 | hash [32] | sig [64]
//	entry    round u32 | signers [16] | sig [64] for each signer | u8=0 and 1 to MaxEntry bytes, or u8=1 and compact
//	compact  hash [32] | count u8 | for each part: size u24, then its bytes, or hash [32] if size >= MinHashedPart
//
// Proofs and records always contain the entry's full bytes, without the preceding u8.
//
// hash is the BIP 340 tagged hash of the entry's bytes, using tagEntry. Member i corresponds to bit i%8 of byte i/8 in
// signers. An entry's signatures are precommits in a DECISION and prevotes everywhere else. Only a PREVOTE may carry an
// entry without signers, in which case the entry's round is 0. A voter signs:
//
//	tagVote u8+bytes | committeeID [32] | voter u8+bytes | kind u8 | slot u64 | round u32 | hash [32]
//
// Other messages aren't signed, because they're never shown to a third party.
type message struct {
	vote         // PREVOTE and PRECOMMIT use all fields; others use kind and slot, plus round in ROUND-CHANGE
	entry *entry // set in a leader's PREVOTE, a ROUND-CHANGE sent to that round's leader, and DECISION
	last  hash   // STATUS: hash of the entry before the open slot, or zero
	shown vote   // STATUS: one of the receiver's votes, normally the latest that the sender has

	compact compactEntry // if set, sent in place of the entry's data
	wanted  []hash       // WANT: requested parts of the entry identified by vote.hash
	part    []byte       // PART
}

// A vote is a prevote or a precommit. The zero value means no vote.
type vote struct {
	kind  kind
	slot  uint64
	round uint32
	hash  hash
	sig   [SignatureSize]byte
}

func (v *vote) exists() bool { return v.kind != 0 }

// matches reports whether two votes in the same slot have the same kind, round and entry.
func (v *vote) matches(w *vote) bool {
	return v.kind == w.kind && v.round == w.round && v.hash == w.hash
}

// conflicts reports whether casting both votes would be a double vote.
func (v *vote) conflicts(w *vote) bool {
	return v.kind == w.kind && v.slot == w.slot && v.round == w.round && v.hash != w.hash
}

// before orders a member's votes by slot, round and kind.
func (v *vote) before(w *vote) bool {
	return cmp.Or(cmp.Compare(v.slot, w.slot), cmp.Compare(v.round, w.round), cmp.Compare(v.kind, w.kind)) < 0
}

func (v *vote) signedBy(committeeID [32]byte, voter protocols.NodeID, verify protocols.Verify) bool {
	return verify(voter, v.preimage(committeeID, voter), v.sig[:])
}

// preimage returns the bytes that voter signs.
func (v *vote) preimage(committeeID [32]byte, voter protocols.NodeID) []byte {
	tag := tagVote
	return codec.Write(func(c *codec.Codec) {
		codec.Bytes(c, 1, &tag)
		c.Fixed(committeeID[:])
		codec.Bytes(c, 1, &voter)
		v.signedLayout(c)
	})
}

func (v *vote) signedLayout(c *codec.Codec) {
	codec.Int(c, 1, &v.kind)
	codec.Int(c, 8, &v.slot)
	codec.Int(c, 4, &v.round)
	c.Fixed(v.hash[:])
}

func (v *vote) layout(c *codec.Codec) {
	v.signedLayout(c)
	c.Fixed(v.sig[:])
	c.Check(v.kind == kindPrevote || v.kind == kindPrecommit)
}

// An entry is a log entry together with its certificate. A new entry has no certificate, one that may have been decided
// has prevotes, and a decided one has precommits. Entries are immutable once complete.
type entry struct {
	round   uint32            // round of the certificate
	signers protocols.Members // members who signed the certificate
	sigs    []byte            // signatures, in member order
	data    []byte
	hash    hash // hash of data
}

type hash [32]byte

func hashEntry(data []byte) hash { return memberkey.Hash(tagEntry, data) }

// newEntry returns an entry without a certificate.
func newEntry(data []byte) *entry { return &entry{data: data, hash: hashEntry(data)} }

func (x *entry) certified() bool { return len(x.sigs) > 0 }

// layout consumes all remaining bytes when reading.
func (x *entry) layout(c *codec.Codec) {
	x.certificateLayout(c)
	x.dataLayout(c)
}

func (x *entry) certificateLayout(c *codec.Codec) {
	codec.Int(c, 4, &x.round)
	c.Fixed(x.signers[:])
	c.Next(SignatureSize*x.signers.Len(), &x.sigs)
	c.Check(x.certified() || x.round == 0)
}

func (x *entry) dataLayout(c *codec.Codec) {
	c.Rest(&x.data)
	c.Check(len(x.data) > 0 && len(x.data) <= MaxEntry)
	if c.Reading() {
		x.hash = hashEntry(x.data)
	}
}

var errMessage = errors.New("malformed message")

func (m *message) encode() []byte { return codec.Write(m.layout) }

// decode parses a message. The result aliases raw.
func decode(raw []byte) (*message, error) {
	m := new(message)
	if !codec.Read(raw, m.layout) {
		return nil, fmt.Errorf("%w: kind %d, %d bytes", errMessage, m.kind, len(raw))
	}
	return m, nil
}

func (m *message) layout(c *codec.Codec) {
	codec.Int(c, 1, &m.kind)
	codec.Number(c, &m.slot)

	switch m.kind {
	case kindPrevote, kindPrecommit:
		codec.Number(c, &m.round)
		c.Fixed(m.hash[:], m.sig[:])
		if m.kind == kindPrevote && c.More(m.entry != nil) {
			m.entryLayout(c)
			c.Check(m.entry.hash == m.hash)
		}
	case kindRoundChange:
		codec.Number(c, &m.round)
		if c.More(m.entry != nil) {
			m.entryLayout(c)
			c.Check(m.entry.certified())
		}
	case kindStatus:
		c.Fixed(m.last[:])
		if c.More(m.shown.exists()) {
			m.shown.layout(c)
		}
	case kindDecision:
		m.entryLayout(c)
		c.Check(m.entry.certified())
	case kindWant:
		c.Fixed(m.hash[:])
		codec.List(c, 1, &m.wanted, func(h *hash) { c.Fixed(h[:]) })
	case kindPart:
		c.Rest(&m.part)
		c.Check(len(m.part) >= MinHashedPart && len(m.part) <= MaxEntry)
	default:
		c.Check(false)
	}
}

func (m *message) entryLayout(c *codec.Codec) {
	x := codec.New(c, &m.entry)
	x.certificateLayout(c)
	isCompact := m.compact != nil
	c.Bool(&isCompact)
	if isCompact {
		c.Fixed(x.hash[:])
		m.compact.layout(c)
	} else {
		x.dataLayout(c)
	}
}
