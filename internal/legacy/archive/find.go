package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
)

// ErrNothing means that the chain holds no unspent output of that kind for that key.
var ErrNothing = errors.New("nothing is locked")

// What of an epoch somebody locks money in.
type What uint8

// Bond is a member's, Deposit an applicant's, Refund what a transition pays back to a member that
// is gone.
const (
	Bond What = iota
	Deposit
	Refund
)

func (w What) String() string {
	return [...]string{Bond: "bond", Deposit: "deposit", Refund: "refund"}[w]
}

// Lock is an unspent output that its owner can take alone when it is old enough.
type Lock struct {
	What       What
	Descriptor *epoch.Descriptor
	Output     epoch.Output
	OutPoint   wire.OutPoint
	Value      bitcoin.Sat
	Height     bitcoin.Height // of the block that holds it
	Tip        chain.BlockID
}

// Opens is the height of the first block that may hold its exit (BIP 68).
func (l *Lock) Opens() bitcoin.Height { return l.Height + bitcoin.Height(l.Output.Delay) }

// Open reports whether an exit can be sent now: nodes take it when the next block may
// hold it.
func (l *Lock) Open() bool { return bitcoin.Height(l.Tip.Height)+1 >= l.Opens() }

// Exit takes it, to a scriptPubKey. If that is nil, a bond or refund goes to the address that its
// owner fixed at joining.
func (l *Lock) Exit(to []byte, rate bitcoin.SatPerKWU) (*epoch.Exit, error) {
	if to == nil && l.What != Deposit {
		to = l.Descriptor.Members[l.Descriptor.Member(l.Output.Owner)].Refund
	}
	return epoch.NewExit(l.Output, l.OutPoint, l.Value, to, rate)
}

// Find looks for what the owner of a bond key has locked under any of the epochs, from
// the block at height first on; the newest comes first. It needs no proof of the
// epochs: an output that pays to the script is the owner's whatever else is true.
// Errors are ErrNothing and those of the backend.
func Find(ctx context.Context, backend chain.Backend, epochs []*epoch.Descriptor, what What, bond [32]byte, first bitcoin.Height) ([]*Lock, error) {
	candidates := make(map[string]*Lock)
	var scripts [][]byte
	for _, d := range epochs {
		l, err := candidate(d, what, bond)
		if err != nil {
			return nil, err
		}
		if l != nil && candidates[string(l.Output.Script)] == nil { // refunds of all epochs are alike
			candidates[string(l.Output.Script)] = l
			scripts = append(scripts, l.Output.Script)
		}
	}
	if len(candidates) == 0 {
		return nil, fmt.Errorf("%w: %x is no member of these epochs", ErrNothing, bond[:8])
	}
	found := make(map[wire.OutPoint]*Lock)
	tip, err := chain.Scan(ctx, backend, int32(first), scripts, func(id chain.BlockID, block *wire.MsgBlock) error {
		for _, tx := range block.Transactions {
			for _, in := range tx.TxIn {
				delete(found, in.PreviousOutPoint)
			}
			txid := tx.TxHash()
			for i, out := range tx.TxOut {
				if c := candidates[string(out.PkScript)]; c != nil {
					l := *c
					l.OutPoint = wire.OutPoint{Hash: txid, Index: uint32(i)}
					l.Value, l.Height = bitcoin.Sat(out.Value), bitcoin.Height(id.Height)
					found[l.OutPoint] = &l
				}
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	var out []*Lock
	for _, l := range found {
		l.Tip = tip
		out = append(out, l)
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("%w: no unspent %v of %x since block %d", ErrNothing, what, bond[:8], first)
	}
	slices.SortFunc(out, func(a, b *Lock) int {
		if a.Height != b.Height {
			return int(b.Height) - int(a.Height)
		}
		return int(a.OutPoint.Index) - int(b.OutPoint.Index)
	})
	return out, nil
}

// candidate is what to look for, nil if the epoch holds nothing of that key.
func candidate(d *epoch.Descriptor, what What, bond [32]byte) (*Lock, error) {
	e, err := epoch.New(*d)
	if err != nil {
		return nil, err
	}
	l := &Lock{What: what, Descriptor: d}
	if what == Deposit {
		l.Output = e.Deposit(bond)
		return l, nil
	}
	i := d.Member(bond)
	if i < 0 {
		return nil, nil
	}
	if what == Refund {
		l.Output = epoch.Refund(d.Network, bond)
	} else {
		l.Output = e.Bond(i)
	}
	return l, nil
}

// Proved finds the bond in the transaction that the proof of its epoch points to,
// without a look at later blocks. It returns ErrNothing if it is not there, or spent.
func Proved(ctx context.Context, backend chain.Backend, p *epoch.Proof, bond [32]byte) (*Lock, error) {
	l, err := candidate(p.Descriptor, Bond, bond)
	if err != nil {
		return nil, err
	}
	if l == nil {
		return nil, fmt.Errorf("%w: %x is no member of epoch %d", ErrNothing, bond[:8], p.Descriptor.Number)
	}
	gone := fmt.Errorf("%w: the bond of epoch %d is no longer there", ErrNothing, p.Descriptor.Number)
	hash, err := backend.BlockHashAt(ctx, int32(p.Inclusion.Height))
	if errors.Is(err, chain.ErrNotFound) {
		return nil, gone
	}
	if err != nil {
		return nil, err
	}
	block, err := backend.Block(ctx, hash)
	if err != nil {
		return nil, err
	}
	if err := chain.CheckBlock(hash, block); err != nil {
		return nil, err
	}
	i := p.Descriptor.Member(bond) + 1 // after the thread
	if int(p.Inclusion.Index) >= len(block.Transactions) {
		return nil, gone
	}
	tx := block.Transactions[p.Inclusion.Index]
	if i >= len(tx.TxOut) || string(tx.TxOut[i].PkScript) != string(l.Output.Script) {
		return nil, gone
	}
	l.OutPoint = wire.OutPoint{Hash: tx.TxHash(), Index: uint32(i)}
	l.Value, l.Height = bitcoin.Sat(tx.TxOut[i].Value), p.Inclusion.Height
	left, err := unspent(ctx, backend, l.Height, map[wire.OutPoint][]byte{l.OutPoint: l.Output.Script})
	if err != nil {
		return nil, err
	}
	if !left[l.OutPoint] {
		return nil, gone
	}
	l.Tip, err = backend.Tip(ctx)
	return l, err
}
