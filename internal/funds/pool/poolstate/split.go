package poolstate

import (
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// A Split is how a reward is divided among miners. The module has one for each reward until its spend is final.
type Split struct {
	// Block is the block containing the coinbase, or zero for an imported reward.
	Block chainhash.Hash

	// State is the state of the reward's UTXO, or 0 once SpentBy has spent it. A renewal doesn't count as a spend.
	State   pool.State
	SpentBy chainhash.Hash

	// Table identifies the balance table, and Rows contains its chunks, which share memory with the module. Both are
	// zero if the reward is undecided, or if there's no telling which of its tables SpentBy followed.
	Table module.Hash
	Rows  []pool.BalanceTable

	// Redistributed is the work that the table leaves out. It's nil unless this member has computed that very table
	// from its pool node's weights since it started.
	Redistributed *pool.Redistribution
}

// splitOf returns a reward's split, or false if the reward isn't in the chain.
func (m *Module) splitOf(w reward) (Split, bool) {
	// Each renewal adds a fee, so the output with the most fees is the last.
	var last record
	var isConfirmed bool
	for _, r := range m.recordsOf(w) {
		if _, exists := m.chain.Output(r.outPoint); exists && len(r.fees) >= len(last.fees) {
			last = r
			isConfirmed = true
		}
	}
	if !isConfirmed {
		return Split{}, false
	}

	s := Split{Block: w.block, State: last.state, Table: w.table}
	if output, _ := m.chain.Output(last.outPoint); output.IsSpent() {
		s = Split{Block: w.block, SpentBy: output.SpentBy, Table: m.spentTable(w, last, output.SpentBy)}
	}
	s.Rows = m.tables.rowsByChunk(s.Table)
	return s, true
}

// spentTable returns the table that a transaction followed when it spent r, which is the reward's last output. That may
// not be the reward's current table, because a canceled payday or a superseded fallback payout can still confirm.
func (m *Module) spentTable(w reward, r record, txid chainhash.Hash) module.Hash {
	created, _ := m.record(wire.OutPoint{Hash: txid}) // If txid isn't a fan-out, we won't find a payday.
	p, _ := m.payday(created.payday)
	i := slices.Index(p.inputs, r.outPoint)
	wasReplaced := slices.ContainsFunc(r.replaced, func(table module.Hash) bool { return table != r.table })

	switch {
	case !wasReplaced, i >= 0 && p.tables[i] == r.table:
		return w.table
	case i >= 0 && len(r.fees) == 0: // After a renewal, the payday's table wouldn't add up to the reward.
		return p.tables[i]
	default:
		return noTable
	}
}
