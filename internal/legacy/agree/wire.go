package agree

import (
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/protocols"
)

// Sizes in bytes.
const (
	// MaxEntry is the largest entry. With a certificate of 128 members it fills a
	// quarter of a message of package acked.
	MaxEntry = 256 << 10
	// MaxSnapshot is the largest state that a member far behind can be sent.
	MaxSnapshot = 64 << 20
	// SignatureSize fits BIP 340 and Ed25519.
	SignatureSize = 64

	partSize = 256 << 10 // of a snapshot; the last part is smaller
	nameSize = 4         // of a hash in a CONFIRM
)

// Message kinds. The values are part of the wire format.
const (
	kindPrevote   = 1
	kindPrecommit = 2
	kindWish      = 3
	kindGreeting  = 4
	kindAsk       = 5
	kindDecision  = 6
	kindPart      = 7
	kindConfirm   = 8
)

// Values of part in an ASK.
const (
	askEntry = 0 // the entry of the slot, or a later one that comes with a snapshot
	askPart  = 1 // and more: a part of the snapshot after the slot
)

// A message is one of eight kinds; all integers are big-endian, but for numbers (codec.Number).
//
//	PREVOTE:   kind u8=1 | slot number | round number | hash [32] | sig [64] | nothing, or entry
//	PRECOMMIT: kind u8=2 | slot number | round number | hash [32] | sig [64]
//	CONFIRM:   kind u8=8 | slot number | round number | hash [4] | sig [64]
//	WISH:      kind u8=3 | slot u64 | round u32 | nothing, or entry
//	GREETING:  kind u8=4 | slot u64 | last [32] | nothing, or vote
//	ASK:       kind u8=5 | slot u64 | part u32
//	DECISION:  kind u8=6 | slot u64 | entry
//	PART:      kind u8=7 | slot u64 | part u32 | up to 262144 bytes
//
//	vote:  kind u8, 1 or 2 | slot u64 | round u32 | hash [32] | sig [64]
//	entry: round u32 | members [16] | sig [64] for each member | 1 to 262144 bytes
//
// CONFIRM is the PRECOMMIT of a member that prevoted the same entry in the same round: the receiver knows
// the hash, of which only the first bytes are repeated. They tell it if a second process of the sender prevoted another entry.
//
// hash is the tagged hash (BIP 340) of the bytes of an entry, with tag
// "frostfed/v1/log entry". Bit i%8 of byte i/8 of members stands for member i; its
// signature is that of a vote for this entry in round, a prevote in PREVOTE and WISH, a
// precommit in DECISION. Only a PREVOTE may carry an entry without members; then round
// is 0.
//
// sig is the voter's signature over
//
//	tag u8+bytes | log [32] | voter u8+bytes | kind u8 | slot u64 | round u32 | hash [32]
//
// with tag "frostfed/v1/log vote"; u8+bytes is a length and that many bytes.
type message struct {
	vote          // PREVOTE, PRECOMMIT, CONFIRM; of the others kind and slot, and the round of a WISH
	entry  *entry // PREVOTE of the leader, WISH to the next leader, DECISION
	last   hash   // GREETING: the last decided entry; slot is the open one
	newest vote   // GREETING: the newest vote of the receiver that the sender knows
	part   uint32 // ASK, PART
	data   []byte // PART
}

// vote is a prevote or a precommit. Kind 0 stands for none.
type vote struct {
	kind  byte
	slot  uint64
	round uint32
	hash  hash
	sig   [SignatureSize]byte
}

// entry is an entry with the votes that speak for it: none if it is new, a quorum of
// prevotes if it may have been decided, a quorum of precommits if it was.
type entry struct {
	round   uint32            // of the votes
	members protocols.Members // that cast them
	sigs    []byte            // theirs, in the order of members
	data    []byte
	hash    hash // of data
}

func (x *entry) certified() bool { return len(x.sigs) > 0 }

const (
	tagVote  = "frostfed/v1/log vote"
	tagEntry = "frostfed/v1/log entry"
)

// hash is the tagged hash of an entry.
type hash [32]byte

func hashEntry(data []byte) hash { return memberkey.Hash(tagEntry, data) }

// preimage is what voter signs.
func (v *vote) preimage(log [32]byte, voter protocols.NodeID) []byte {
	tag := tagVote
	return codec.Write(func(c *codec.Codec) {
		codec.Bytes(c, 1, &tag)
		c.Fixed(log[:])
		codec.Bytes(c, 1, &voter) // New checked its length
		v.place(c)
	})
}

func (v *vote) place(c *codec.Codec) {
	codec.Int(c, 1, &v.kind)
	codec.Int(c, 8, &v.slot)
	codec.Int(c, 4, &v.round)
	c.Fixed(v.hash[:])
}

func (v *vote) form(c *codec.Codec) {
	v.place(c)
	c.Fixed(v.sig[:])
	c.Check(v.kind == kindPrevote || v.kind == kindPrecommit)
}

// form takes all that is left.
func (x *entry) form(c *codec.Codec) {
	codec.Int(c, 4, &x.round)
	c.Fixed(x.members[:])
	c.Next(SignatureSize*x.members.Len(), &x.sigs)
	c.Rest(&x.data)
	c.Check((x.certified() || x.round == 0) && len(x.data) > 0 && len(x.data) <= MaxEntry)
	if c.Reading() {
		x.hash = hashEntry(x.data)
	}
}

func (m *message) encode() []byte { return codec.Write(m.form) }

var errMessage = errors.New("malformed message")

// decode parses a message, which aliases b.
func decode(b []byte) (*message, error) {
	m := new(message)
	if !codec.Read(b, m.form) {
		return nil, fmt.Errorf("%w: kind %d, %d bytes", errMessage, m.kind, len(b))
	}
	return m, nil
}

func (m *message) form(c *codec.Codec) {
	codec.Int(c, 1, &m.kind)
	switch m.kind {
	case kindPrevote, kindPrecommit, kindConfirm:
		codec.Number(c, &m.slot)
		codec.Number(c, &m.round)
		hash := m.hash[:]
		if m.kind == kindConfirm {
			hash = hash[:nameSize]
		}
		c.Fixed(hash, m.sig[:])
	default:
		codec.Int(c, 8, &m.slot)
	}
	switch m.kind {
	case kindPrevote:
		if c.More(m.entry != nil) {
			codec.New(c, &m.entry).form(c)
			c.Check(m.entry.hash == m.hash)
		}
	case kindPrecommit, kindConfirm:
	case kindWish:
		if codec.Int(c, 4, &m.round); c.More(m.entry != nil) {
			codec.New(c, &m.entry).form(c)
			c.Check(m.entry.certified())
		}
	case kindGreeting:
		if c.Fixed(m.last[:]); c.More(m.newest.kind != 0) {
			m.newest.form(c)
		}
	case kindAsk:
		codec.Int(c, 4, &m.part)
	case kindDecision:
		codec.New(c, &m.entry).form(c)
		c.Check(m.entry.certified())
	case kindPart:
		codec.Int(c, 4, &m.part)
		c.Rest(&m.data)
		c.Check(len(m.data) <= partSize)
	default:
		c.Check(false)
	}
}
