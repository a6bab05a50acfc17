package hub

import (
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/modules/chainstate"
	"github.com/frostfed/frostfed/internal/modules/wallet"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// A last will becomes valid when its UTXO reaches a certain age, and then anybody can broadcast it. A working
// federation prevents that by renewing the UTXO in time: it spends the UTXO to the pool's current address, which
// invalidates the will and restarts the time lock (P13).

// isRenewalDue reports whether the output of r is free and should be renewed (P13). hasWill is false if the output is
// too small for a last will.
func (m *Module) isRenewalDue(r record, hasWill bool) bool {
	utxo, exists := m.chain.Output(r.outPoint)
	if !exists || r.state == pool.Batch || !m.wallet.IsFree(utxo) {
		return false
	}

	// These cases do not wait for the output to age: the will of a replaced table is still valid, a late table has no
	// will until the output moves, and no funds should stay at a retired key.
	if len(r.replaced) > 0 || r.isLate || m.chain.IsRetired(r.key) {
		return true
	}

	isAtOlderKey := r.key != m.keys[len(m.keys)-1].treasury
	return m.isOld(utxo) && (hasWill || isAtOlderKey)
}

// isOld reports whether an output has reached the age for a renewal.
func (m *Module) isOld(utxo chainstate.Output) bool {
	return m.chain.MaxHeight() >= utxo.Height+bitcoin.Height(m.params.RenewAfter)
}

// checkRenewal returns the first attempt of a renewal. It assumes that every output with a table has a last will,
// because only the modules' reactors compute wills.
func (m *Module) checkRenewal(op wire.OutPoint) (wallet.Attempt, error) {
	r, known := m.record(op)
	if !known || !m.isRenewalDue(r, r.table != noTable) {
		return wallet.Attempt{}, fmt.Errorf("%w: %v", ErrNotDue, op)
	}

	inputs := []wire.OutPoint{op}
	first, err := m.firstAttempt(note{kind: renew}, inputs)
	if err != nil {
		return first, err
	}

	// A renewal that cannot confirm would only keep its UTXO from the next payday.
	quote := m.withWillDeadline(must(m.wallet.Quote(op)), inputs)
	plan := must(m.plan(note{kind: renew}, inputs, nil))
	return first, quote.CheckMarket(first.Weight(), plan.Budget())
}

func (m *Module) decideRenewal(env module.Env, op wire.OutPoint) error {
	first, err := m.checkRenewal(op)
	if err != nil {
		return err
	}

	id, err := m.begin(env, first)
	if err != nil {
		return err
	}
	env.Emit(RenewalBegun{UTXO: op, Payment: id})
	return nil
}

// recordRenewal gives the output of a renewal the state and the owners of its input, less the fee.
func (m *Module) recordRenewal(a wallet.Attempt) {
	old, _ := m.record(a.Inputs[0].OutPoint)
	r := record{
		outPoint: wire.OutPoint{Hash: a.TxID},
		value:    old.value - a.Fee(),
		key:      a.Change[0].Key,
		script:   a.Change[0].Script,
		state:    old.state,
		parent:   old.outPoint,
	}
	if _, known := m.record(r.outPoint); known {
		return
	}

	if old.table != noTable {
		r.table = m.tables.put(afterRenewal(m.tables.get(old.table), a.Fee()))
	}
	if w, ok := m.reward(old.reward); ok {
		r.reward = old.reward
		r.fees = append(slices.Clip(old.fees), a.Fee())
		w.outputs = append(slices.Clip(w.outputs), r.outPoint)
		m.putReward(w)
	}
	m.putRecord(r)
}
