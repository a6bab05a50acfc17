package epoch

import (
	"fmt"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
)

const (
	version = 1

	outPointSize = 32 + 4
	maxScript    = 34 // P2WSH and P2TR are the longest that bitcoin.TypeOf takes
	memberSize   = 33 + 1 + MaxPeer + 32 + 1 + maxScript + 8
	changeSize   = 32 + 1 + 1 + 32
	termsSize    = 3*2 + 3*8 + 2*int(classes-1) + 32

	// MaxDescriptor bounds what Decode reads, in bytes.
	MaxDescriptor = 1 + 1 + 32 + 4 + 32 + outPointSize + 32 + 33 + 1 + termsSize +
		1 + MaxMembers*memberSize + 2 + MaxChanges*changeSize
)

// Tags of BIP 340 hashes.
var (
	tagDescriptor = []byte("frostfed/v1/epoch")
	tagChainCode  = []byte("frostfed/v1/epoch/chain code")
)

// Hash names the epoch: the tagged hash of Bytes.
func (d *Descriptor) Hash() [32]byte {
	return *chainhash.TaggedHash(tagDescriptor, d.Bytes())
}

// Bytes is the canonical encoding, integers big-endian:
//
//	version u8=1 | network u8 | federation [32] | number u32 | previous [32] |
//	previous thread [36] | handover [32] | key [33] | threshold u8 | terms |
//	n u8 | n * (host [33] | peer u8+bytes | bond [32] | refund u8+bytes | value u64) |
//	c u16 | c * (bond [32] | kind u8 | class u8 | evidence [32])
//
//	terms: delay u16 | deposit delay u16 | depth u16 | min bond u64 | entry fee u64 |
//	max fee rate u64 | 3 * penalty u16 | recovery [32]
//
// An outpoint is the 32 bytes of the txid in the order that transactions use, and
// the output number, u32.
func (d *Descriptor) Bytes() []byte { return codec.Write(d.form) } // Check bounds what has a length in front

// Decode reads what Bytes wrote and checks it. Errors are ErrDescriptor.
func Decode(raw []byte) (*Descriptor, error) {
	if len(raw) > MaxDescriptor {
		return nil, bad("%d bytes, at most %d", len(raw), MaxDescriptor)
	}
	d := new(Descriptor)
	if err := codec.Parse(raw, d.form); err != nil {
		return nil, bad("%v", err)
	}
	return d, d.Check()
}

func (d *Descriptor) form(c *codec.Codec) {
	c.Const(version)
	codec.Int(c, 1, &d.Network)
	c.Fixed(d.Federation[:])
	codec.Int(c, 4, &d.Number)
	c.Fixed(d.Previous[:])
	bitcoin.FormOutPoint(c, &d.PreviousThread)
	c.Fixed(d.Handover[:], d.Key[:])
	codec.Int(c, 1, &d.Threshold)
	d.Terms.form(c)
	codec.List(c, 1, &d.Members, func(m *Member) {
		c.Fixed(m.Host[:])
		codec.Bytes(c, 1, &m.Peer)
		c.Fixed(m.Bond[:])
		codec.Bytes(c, 1, &m.Refund)
		codec.Int(c, 8, &m.Value)
	})
	codec.List(c, 2, &d.Changes, func(change *Change) {
		c.Fixed(change.Bond[:])
		codec.Int(c, 1, &change.Kind)
		codec.Int(c, 1, &change.Class)
		c.Fixed(change.Evidence[:])
	})
}

// form leaves ranges to Check: an amount that does not fit an int64 becomes negative.
func (t *Terms) form(c *codec.Codec) {
	codec.Int(c, 2, &t.Delay, &t.DepositDelay, &t.Depth)
	codec.Int(c, 8, &t.MinBond, &t.EntryFee)
	codec.Int(c, 8, &t.MaxFeeRate)
	codec.Int(c, 2, &t.Penalties[0], &t.Penalties[1], &t.Penalties[2])
	c.Fixed(t.Recovery[:])
}

// hashString shortens a hash for error texts.
func hashString(h [32]byte) string { return fmt.Sprintf("%.4x", h) }
