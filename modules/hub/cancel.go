package hub

import (
	"fmt"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/pool"
)

var _ wallet.Canceller = owner{}

// Purpose describes a fan-out. A page is owed to its miners, and a renewal protects them, so neither can be cancelled.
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
	return m.attempt(note{kind: cancel, payday: noteOf(p.Newest()).payday}, []wire.OutPoint{p.Conflict}, quote)
}

// cancelledIn returns the payment whose confirmed cancellation is an ancestor of the output of r and is not final yet.
// Such an output still has the table that the operators objected to, even after a renewal, so no payday may spend it.
func (m *Module) cancelledIn(r record) (wallet.Payment, bool) {
	for known := true; known; r, known = m.record(r.parent) {
		if p, ok := m.wallet.ReservedBy(r.parent); ok && p.Cancellation() == wallet.CancellationSucceeded {
			return p, true
		}
	}
	return wallet.Payment{}, false
}

// reopen returns the inputs of a cancelled payday to the operators, once its fan-out can never confirm. A reward loses
// its table. The balances of a carry are final, so the next payday waits for the operators instead (P21).
func (m *Module) reopen(p wallet.Payment) {
	for _, in := range p.Attempts[0].Inputs {
		r, _ := m.record(in.OutPoint)
		if w, ok := m.reward(r.reward); ok {
			w.cancelled = w.table
			m.setTable(w, noTable)
		} else {
			m.cancelledAt = m.chain.MaxHeight()
		}
	}
}

// followsCancellation reports whether a draft may spend the carry of a cancelled payday.
func (m *Module) followsCancellation(draft payday) bool {
	return m.cancelledAt != 0 && draft.height >= m.cancelledAt
}

// CancelledTable returns a copy of the table that a cancellation has taken from a reward. It is empty if there is none,
// or if another table has been decided since.
func (m *Module) CancelledTable(reward wire.OutPoint) pool.Table {
	w, _ := m.reward(reward)
	return m.tables.get(w.cancelled)
}
