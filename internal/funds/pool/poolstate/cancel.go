package poolstate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/pool"
)

var _ wallet.Canceler = owner{}

// Purpose describes a payday's fan-out transaction. It returns "" for the pool's other payments, which can't be
// canceled: they either pay miners what an earlier payday assigned to them, or move a UTXO before its fallback payout's
// timelock expires.
func (m owner) Purpose(p wallet.Payment) string {
	n := noteOf(p.Attempts[0])
	if n.kind != fanOut {
		return ""
	}
	decided, _ := m.payday(n.payday) // A payday is kept while its payment is open.
	// The CLI finds a payday by this prefix.
	return fmt.Sprintf("payday %d: %v to %d miners", n.payday, decided.amount, decided.count)
}

// Cancel double-spends one input of a payday's fan-out back to the pool. Every version of the fan-out spends
// p.Conflict, so none of them can confirm once the cancellation has. The other inputs are left alone, because merging
// block rewards would mix their balance tables and make them impossible to correct (spec pool-21).
func (m owner) Cancel(p wallet.Payment, quote wallet.Quote) (wallet.Attempt, error) {
	n := note{kind: cancel, payday: noteOf(p.Newest()).payday, outbidFee: p.Newest().Fee()}
	return m.attempt(n, []wire.OutPoint{p.Conflict}, quote)
}

// Canceled prevents the next payday from automatically repeating the canceled one (spec pool-21). Block rewards among
// the inputs lose their balance tables, so the operators have to supply them again. If an input carries unpaid balances
// over from an earlier payday, its table can't be changed, so later paydays require operator approval instead.
//
// If the canceled transaction confirms anyway, there's nothing to undo, since its outputs have their own tables.
func (m owner) Canceled(p wallet.Payment) {
	for _, in := range p.Attempts[0].Inputs {
		r, _ := m.record(in.OutPoint) // The inputs of an open payment keep their records (see isNeeded).
		if held, ok := m.reward(r.reward); ok {
			// After a reorg, two paydays can spend the same reward, so its table may already be gone.
			held.canceled = cmp.Or(held.table, held.canceled)
			m.setTable(held, noTable)
		} else {
			m.needsApproval = true
		}
	}
}

// omitsDisputedInput reports whether a proposed payday leaves out a UTXO that a refused or canceled payday might have
// spent. If so, approving it says nothing about that UTXO's balance table, and later paydays still require operator
// approval (spec pool-8).
func (m *Module) omitsDisputedInput(proposed payday) bool {
	inputFee := bitcoin.InputFee(m.wallet.BaselineRate())
	return slices.ContainsFunc(m.listing(), func(l listedOutput) bool {
		utxo, _ := m.chain.Output(l.outPoint)           // Only unconfirmed, non-coinbase outputs can be missing.
		matureAt := utxo.Height + wallet.FinalDepth - 1 // the height at which a coinbase has 100 confirmations
		wasImmature := utxo.Coinbase && proposed.height < matureAt
		couldBeInput := awaitsPayday(l.state) && l.value > inputFee && !wasImmature
		return couldBeInput && !slices.Contains(proposed.inputs, l.outPoint)
	})
}

// CanceledBalanceTable returns a copy of the table that a cancellation removed from a reward. The result is empty if
// there isn't one, or if another table has been decided since.
func (m *Module) CanceledBalanceTable(reward wire.OutPoint) pool.BalanceTable {
	stored, _ := m.reward(reward) // An unknown reward yields the empty table.
	return m.tables.get(stored.canceled)
}
