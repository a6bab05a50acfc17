package treasury

import (
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
)

// MaxEntry bounds an entry, in bytes.
const MaxEntry = 256 << 10

// Block names a block of a chain. The zero Block is none.
type Block struct {
	Height bitcoin.Height
	Hash   chainhash.Hash
}

// Fact is a final statement of the chain about a live attempt.
type Fact struct {
	TxID chainhash.Hash
	// Height is of the block that holds it, Final deep; 0 says that it can never confirm.
	Height bitcoin.Height
}

// Entry is what the log decides in one slot.
//
//	struct {
//	    uint8    version = 1;
//	    opaque   parent[32];       // hash of the State before
//	    uint32   height; opaque block[32];  // anchor
//	    Fact     facts<0..2^16-1>;          // opaque txid[32]; uint32 height;
//	    opaque   signed<0..2^16-1>;         // txids [32] of attempts with complete signatures
//	    Command  commands<0..2^24-1>;
//	    Attempt  attempts<0..2^24-1>;
//	    opaque   change<0..2^24-1>;         // what is decided about the membership
//	    opaque   ended<0..2^16-1>;          // outpoints [36] of the pool's coins that are gone
//	    opaque   state[32];        // hash of the State after
//	} Entry;
type Entry struct {
	Parent   [32]byte
	Anchor   Block
	Facts    []Fact
	Signed   []chainhash.Hash
	Commands []*Command
	Attempts []*Attempt
	Change   []byte          // nil in most entries; one with a change makes no attempts
	Ended    []wire.OutPoint // coins of the pool that are gone for ever, of which no Fact tells
	State    [32]byte
}

// ErrEntry reports bytes that are no entry.
var ErrEntry = errors.New("malformed log entry")

func (e *Entry) empty() bool {
	return len(e.Facts)+len(e.Ended)+len(e.Signed)+len(e.Commands)+len(e.Attempts)+len(e.Change) == 0
}

func (e *Entry) form(c *codec.Codec) {
	c.Const(1)
	c.Fixed(e.Parent[:])
	codec.Int(c, 4, &e.Anchor.Height)
	c.Fixed(e.Anchor.Hash[:])
	c.Sized(2, func() {
		codec.Items(c, &e.Facts, func(f *Fact) {
			c.Fixed(f.TxID[:])
			codec.Int(c, 4, &f.Height)
		})
	})
	c.Sized(2, func() { codec.Items(c, &e.Signed, func(id *chainhash.Hash) { c.Fixed(id[:]) }) })
	c.Sized(3, func() { codec.Items(c, &e.Commands, func(x **Command) { codec.New(c, x).form(c) }) })
	c.Sized(3, func() { codec.Items(c, &e.Attempts, func(a **Attempt) { codec.New(c, a).form(c) }) })
	c.Large(3, &e.Change)
	c.Sized(2, func() { codec.Items(c, &e.Ended, func(o *wire.OutPoint) { bitcoin.FormOutPoint(c, o) }) })
	c.Fixed(e.State[:])
}

func (e *Entry) encode() []byte { return codec.Write(e.form) } // bounded by maxPart

// DecodeEntry reads an entry. Errors are ErrEntry.
func DecodeEntry(raw []byte) (*Entry, error) {
	if len(raw) > MaxEntry {
		return nil, fmt.Errorf("%w: %d bytes", ErrEntry, len(raw))
	}
	e := new(Entry)
	if !codec.Read(raw, e.form) {
		return nil, ErrEntry
	}
	return e, nil
}

// form is what an entry says of an attempt; the fold adds the rest.
func (a *Attempt) form(c *codec.Codec) {
	c.Fixed(a.Debt[:], a.Payload[:], a.Key[:])
	codec.Int(c, 8, &a.Rate)
	codec.Int(c, 4, &a.Change)
	c.Fixed(a.TxID[:])
	codec.Int(c, 8, &a.Fee, &a.Paid)
	codec.Int(c, 4, &a.Weight)
	c.Sized(2, func() {
		codec.Items(c, &a.Own, func(o *Output) {
			codec.Int(c, 4, &o.Index)
			codec.Int(c, 8, &o.Amount)
			codec.Int(c, 4, &o.Path.Branch)
			codec.Int(c, 4, &o.Path.Index)
			c.Check(o.Amount.Valid())
		})
	})
	c.Sized(3, func() { codec.Items(c, &a.Inputs, func(o *wire.OutPoint) { bitcoin.FormOutPoint(c, o) }) })
	a.Title.form(c)
	optional(c, &a.Left)
	optional(c, &a.Began)
	c.Check(len(a.Inputs) > 0 && a.Fee >= 0 && a.Fee <= bitcoin.MaxMoney && a.Paid >= 0 && a.Paid <= bitcoin.MaxMoney &&
		a.Rate >= 0 && a.Rate <= bitcoin.MaxFeeRate && a.Weight <= bitcoin.MaxStandardWeight)
}

// optional is a hash that most messages lack: its size, and its bytes unless it is zero.
func optional[H ~[32]byte](c *codec.Codec, hash *H) {
	c.Sized(1, func() {
		if c.More(*hash != H{}) {
			c.Fixed((*hash)[:])
			c.Check(*hash != H{})
		}
	})
}

func (t *Title) form(c *codec.Codec) {
	codec.Int(c, 2, &t.Payees)
	codec.Bytes(c, 1, &t.Reference)
	c.Check(len(t.Reference) <= bitcoin.MaxReference)
}
