package hub

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/modules/wallet"
	"github.com/frostfed/frostfed/pool"
)

var _ wallet.Canceller = owner{}

// Purpose describes a fan-out. It returns "" for the other payments, which cannot be cancelled: a batch output is owed
// to its miners, and a renewal protects them.
func (m owner) Purpose(p wallet.Payment) string {
	n := noteOf(p.Attempts[0])
	if n.kind != fanOut {
		return ""
	}
	decided, _ := m.payday(n.payday)
	return fmt.Sprintf("payday %d: %v to %d miners", n.payday, decided.amount, decided.count)
}

// Cancel returns the renewal of a fan-out's conflict input. Merging the inputs would mix the tables of their rewards,
// which could then never be corrected (P21).
func (m owner) Cancel(p wallet.Payment, quote wallet.Quote) (wallet.Attempt, error) {
	n := note{kind: cancel, payday: noteOf(p.Newest()).payday, outbidFee: p.Newest().Fee()}
	return m.attempt(n, []wire.OutPoint{p.Conflict}, quote)
}

// Cancelled keeps the next payday from automatically repeating the cancelled one (P21). Each reward among its inputs
// loses its table, so the operators must supply one again. The table of a carry output cannot be changed, so if there
// is such an input, later paydays need the operators' approval. The fan-out's outputs have tables of their own, so
// nothing needs to be undone if it confirms after all.
func (m owner) Cancelled(p wallet.Payment) {
	for _, in := range p.Attempts[0].Inputs {
		r, _ := m.record(in.OutPoint)
		if w, ok := m.reward(r.reward); ok {
			w.cancelled = cmp.Or(w.table, w.cancelled) // After a reorganisation, two paydays can hold one reward.
			m.setTable(w, noTable)
		} else {
			m.hasObjection = true
		}
	}
}

// omitsDisputedInput reports whether a draft lacks an output that a refused or cancelled payday may have had (P8).
// Approving such a draft says nothing about that output, so later drafts must still wait for the operators.
func (m *Module) omitsDisputedInput(draft payday) bool {
	inputFee := bitcoin.InputFee(m.wallet.CalmRate())
	return slices.ContainsFunc(m.listing(), func(l listedOutput) bool {
		utxo, _ := m.chain.Output(l.outPoint)
		wasImmature := utxo.Coinbase && draft.height < utxo.Height+wallet.FinalDepth-1
		couldBeInput := awaitsPayday(l.state) && l.value > inputFee && !wasImmature
		return couldBeInput && !slices.Contains(draft.inputs, l.outPoint)
	})
}

// CancelledTable returns a copy of the table that a cancellation has taken from a reward. It is empty if there is none,
// or if another table has been decided since.
func (m *Module) CancelledTable(reward wire.OutPoint) pool.Table {
	w, _ := m.reward(reward)
	return m.tables.get(w.cancelled)
}
