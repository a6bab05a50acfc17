package membership

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
)

// Kinds of decisions. The numbers are part of the encoding.
const (
	valueBatch   byte = 1 // begin a key generation for these proposals
	valueSeal    byte = 2 // the key is there: this is the transition
	valueDrop    byte = 3 // no key: begin anew without who is to blame
	valueAbandon byte = 4 // the sealed transition can never confirm
)

// tagCeremony is the hash tag for IDs of key generations. An ID commits to the epoch before, to the decision and to its
// time.
const tagCeremony = "frostfed/v1/membership/ceremony"

// value is a decision. It follows from the log and from the chain up to a block: every member
// gets the same one, and votes for no other.
type value struct {
	kind      byte
	height    bitcoin.Height  // of that block
	proposals []ID            // of valueBatch: what the next epoch is about, ascending
	exited    [][32]byte      // of valueBatch: bond keys of members whose bonds are gone, ascending
	seal      *epoch.Proposal // of valueSeal
	blamed    [][32]byte      // of valueDrop: bond keys, ascending
}

// encode is canonical, integers big-endian:
//
//	1 | height u32 | p u8 | p * proposal [32] | x u8 | x * bond [32]
//	2 | height u32 | epoch.Proposal
//	3 | height u32 | b u8 | b * bond [32]
//	4 | height u32
func (v *value) encode() []byte { return codec.Write(v.form) } // at most MaxMembers of everything

// decodeValue reads what encode wrote, and that only.
func decodeValue(raw []byte) (*value, error) {
	v := new(value)
	if !codec.Read(raw, v.form) {
		return nil, fmt.Errorf("%w: damaged decision", ErrProposal)
	}
	return v, nil
}

func (v *value) form(c *codec.Codec) {
	codec.Int(c, 1, &v.kind)
	codec.Int(c, 4, &v.height)
	switch v.kind {
	case valueBatch:
		formKeys(c, &v.proposals)
		formKeys(c, &v.exited)
	case valueSeal:
		formSeal(c, &v.seal)
	case valueDrop:
		formKeys(c, &v.blamed)
	default:
		c.Check(v.kind == valueAbandon)
	}
}

// formSeal takes all that is left.
func formSeal(c *codec.Codec, p **epoch.Proposal) {
	var raw []byte
	if !c.Reading() {
		raw = (*p).Bytes()
	}
	if c.Rest(&raw); c.Reading() {
		var err error
		*p, err = epoch.DecodeProposal(raw)
		c.Check(err == nil)
	}
}

// formKeys wants them ascending.
func formKeys[K ~[32]byte](c *codec.Codec, keys *[]K) {
	codec.List(c, 1, keys, func(k *K) { c.Fixed((*k)[:]) })
	for i := 1; i < len(*keys); i++ {
		c.Check(bytes.Compare((*keys)[i-1][:], (*keys)[i][:]) < 0)
	}
}

func sortKeys[K ~[32]byte](keys []K) {
	slices.SortFunc(keys, func(a, b K) int { return bytes.Compare(a[:], b[:]) })
}
