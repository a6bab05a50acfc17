package ledger

import (
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/protocols"
)

// question identifies the last request for outputs by the tip at that time, and their number.
type question struct {
	tip   BlockID
	count int
}

// Watch follows outputs of others too. Some may be older than the blocks that were read.
func (l *Ledger) Watch(ops ...wire.OutPoint) {
	tip, _ := l.Tip()
	for _, op := range ops {
		e := l.outputs[op]
		if e == nil {
			e = &entry{changed: tip.Height}
			e.OutPoint = op
			l.outputs[op] = e
		}
		e.watched = true
	}
}

// Unwatch ends all that Watch began.
func (l *Ledger) Unwatch() {
	for _, e := range l.outputs {
		e.watched = false
	}
}

// Unknown returns the watched outputs of which the chain has told nothing yet, in the
// order of outpoints.
func (l *Ledger) Unknown() []wire.OutPoint {
	var out []wire.OutPoint
	for op, e := range l.outputs {
		if e.watched && !e.known {
			out = append(out, op)
		}
	}
	slices.SortFunc(out, bitcoin.CompareOutPoints)
	return out
}

// Ask returns the Unknown outputs for the driver to look up in the chain up to the tip:
// once at each tip, and again when their number has changed or an answer was for another tip.
func (l *Ledger) Ask() []wire.OutPoint {
	tip, ok := l.Tip()
	unknown := l.Unknown()
	now := question{tip.BlockID, len(unknown)}
	if !ok || len(unknown) == 0 || now == l.asked {
		return nil
	}
	l.asked = now
	return unknown
}

// Found takes the answer: what the chain up to a block says of outputs. Height is 0 for
// one that it does not hold. An answer from another chain, or from before the last block
// that mattered to an output, is ignored; Ask asks again.
func (l *Ledger) Found(at BlockID, outputs []Output) (records []protocols.Record) {
	if tip, _ := l.Tip(); tip.BlockID != at {
		l.asked = question{} // drivers answer one question at a time, so that of this tip may be lost
	}
	if v, ok := l.At(at.Height); !ok || v.BlockID != at {
		return nil
	}
	for _, o := range outputs {
		e := l.outputs[o.OutPoint]
		if e == nil || e.known || at.Height < e.changed || o.Height > at.Height || o.SpentAt > at.Height {
			continue
		}
		e.known, e.Amount, e.Height, e.Script, e.SpentAt, e.SpentBy = true, o.Amount, o.Height, clip(o.Script), o.SpentAt, o.SpentBy
		records = append(records, e.record())
	}
	return records
}
