package epoch

import (
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
)

// ErrProof means that a proof of an epoch proves nothing.
var ErrProof = errors.New("bad proof of an epoch")

// MaxProof bounds what DecodeProof reads: a federation whose exits fill more than
// a few blocks has ceased to exist.
const MaxProof = 16 << 20

// Proof shows an outsider that an epoch began. It holds no transaction: the
// verifier builds that from the rest.
type Proof struct {
	Descriptor *Descriptor
	Pot        bitcoin.Sat
	TopUp      bitcoin.Sat
	Deposits   []wire.OutPoint // one for each who joins, in order of members
	Sweep      []bitcoin.Coin  // by outpoint; Height is not used
	Signatures [][64]byte      // by input
	Inclusion  Inclusion
	Exits      []*ExitProof // one for each change of kind Exited, in order of changes
}

// NewProof finds t, signed, in block at height.
func NewProof(t *Transition, block *wire.MsgBlock, height bitcoin.Height, exits []*ExitProof) (*Proof, error) {
	txid := t.Spend.TxID()
	inclusion, err := NewInclusion(block, height, txid)
	if err != nil {
		return nil, err
	}
	p := &Proof{
		Descriptor: &t.Next.Descriptor,
		Pot:        bitcoin.Sat(t.Spend.Tx.TxOut[0].Value),
		TopUp:      t.topUp,
		Inclusion:  *inclusion,
		Exits:      exits,
	}
	for i, in := range block.Transactions[inclusion.Index].TxIn {
		if len(in.Witness) != 1 || len(in.Witness[0]) != 64 {
			return nil, fmt.Errorf("%w: input %d is no key-path spend", ErrProof, i)
		}
		p.Signatures = append(p.Signatures, [64]byte(in.Witness[0]))
	}
	for _, in := range t.Spend.Inputs {
		switch in.Coin.Path.Branch {
		case bitcoin.Deposit:
			p.Deposits = append(p.Deposits, in.Coin.OutPoint)
		case bitcoin.Receive, bitcoin.Change:
			p.Sweep = append(p.Sweep, in.Coin)
		default: // the proof lists no other inputs
		}
	}
	return p, nil
}

// Bytes is the canonical encoding, integers big-endian:
//
//	version u8=1 | descriptor u24+bytes | pot u64 | top-up u64 |
//	d u8 | d * deposit [36] |
//	s u16 | s * (outpoint [36] | amount u64 | branch u8 | index u32) |
//	i u16 | i * signature [64] | inclusion |
//	e u8 | e * (tx u24+bytes | inclusion | k u8 | k * witness branch [32] | reserved [32])
//
//	inclusion: height u32 | index u32 | k u8 | k * branch [32] | k * coinbase branch [32] |
//	coinbase u24+bytes
func (p *Proof) Bytes() []byte {
	descriptor := p.Descriptor.Bytes()
	return codec.Write(func(c *codec.Codec) { p.form(c, &descriptor) }) // what NewProof and DecodeProof return fits
}

// DecodeProof reads what Bytes wrote. Errors are ErrProof and ErrDescriptor.
func DecodeProof(raw []byte) (*Proof, error) {
	p := new(Proof)
	var descriptor []byte
	if len(raw) > MaxProof {
		return nil, fmt.Errorf("%w: more than %d bytes", ErrProof, MaxProof)
	}
	err := codec.Parse(raw, func(c *codec.Codec) {
		p.form(c, &descriptor)
		c.Check(max(len(p.Deposits), len(p.Exits)) <= MaxMembers)
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrProof, err)
	}
	p.Descriptor, err = Decode(descriptor)
	return p, err
}

func (p *Proof) form(c *codec.Codec, descriptor *[]byte) {
	c.Const(version)
	codec.Bytes(c, 3, descriptor)
	codec.Int(c, 8, &p.Pot, &p.TopUp)
	codec.List(c, 1, &p.Deposits, func(op *wire.OutPoint) { bitcoin.FormOutPoint(c, op) })
	formSweep(c, &p.Sweep)
	codec.List(c, 2, &p.Signatures, func(sig *[64]byte) { c.Fixed(sig[:]) })
	p.Inclusion.form(c)
	codec.List(c, 1, &p.Exits, func(x **ExitProof) { codec.New(c, x).form(c) })
}
