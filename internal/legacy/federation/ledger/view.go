package ledger

import (
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// View is the chain up to one block, as if no later block existed. It is valid until the
// ledger changes.
type View struct {
	BlockID
	l *Ledger
}

// Tip returns the whole chain. It returns an empty one and false before the first block.
func (l *Ledger) Tip() (View, bool) {
	if len(l.blocks) == 0 {
		return View{l: l}, false
	}
	return View{l.blocks[len(l.blocks)-1], l}, true
}

// At returns the chain up to the block at a height, or false if that is not one of the
// remembered blocks.
func (l *Ledger) At(height bitcoin.Height) (View, bool) {
	if len(l.blocks) == 0 || height < l.blocks[0].Height || height > l.blocks[len(l.blocks)-1].Height {
		return View{l: l}, false
	}
	return View{l.blocks[height-l.blocks[0].Height], l}, true
}

// Has reports whether a remembered block with that hash is on the chain.
func (v View) Has(hash chainhash.Hash) bool {
	return slices.ContainsFunc(v.l.blocks, func(b BlockID) bool { return b.Hash == hash && b.Height <= v.Height })
}

// Output returns an output, spent or not. It returns false if the chain does not hold it,
// or the table does not.
func (v View) Output(o wire.OutPoint) (Output, bool) {
	e := v.l.outputs[o]
	if e == nil || !e.known || e.Height == 0 && e.SpentAt == 0 || e.Height > v.Height {
		return Output{}, false
	}
	out := e.Output
	if out.SpentAt == 0 || out.SpentAt > v.Height {
		out.SpentAt, out.SpentBy = 0, chainhash.Hash{}
	}
	if key, path, ours := v.l.owner(wire.NewTxOut(int64(out.Amount), out.Script)); ours {
		out.Key, out.Path = key, path
	}
	return out, true
}

// Outputs returns all outputs in the table, spent or not, in order of outpoints.
func (v View) Outputs() []Output { return v.filter(func(*Output) bool { return true }) }

// Coins returns the unspent outputs of the federation's keys, in order of outpoints.
func (v View) Coins() []Output {
	return v.filter(func(o *Output) bool { return o.Own() && !o.Spent() })
}

func (v View) filter(keep func(*Output) bool) []Output {
	var out []Output
	for op := range v.l.outputs {
		if o, ok := v.Output(op); ok && keep(&o) {
			out = append(out, o)
		}
	}
	slices.SortFunc(out, func(a, b Output) int { return bitcoin.CompareOutPoints(a.OutPoint, b.OutPoint) })
	return out
}

// Lost returns the height of the block that makes it impossible that an output ever
// exists again, or 0. A reorganisation undid the transaction that made it, and that block
// spends otherwise what the transaction spent, or what one before it did.
func (v View) Lost(o wire.OutPoint) bitcoin.Height {
	if at := v.l.lostAt(o.Hash); at <= v.Height {
		return at
	}
	return 0
}
