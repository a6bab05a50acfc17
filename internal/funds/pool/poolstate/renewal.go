package poolstate

import (
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// A fallback payout unlocks when its UTXO reaches a certain age, after which anyone can broadcast it. A healthy
// federation prevents this by renewing the UTXO in time. Spending it to the pool's current address invalidates the
// fallback payout and restarts the timelock (spec pool-13).

// isRenewalDue reports whether r's output is free and should be renewed (spec pool-13). hasRoot is false if the
// output has no fallback payout, or is too small for one with a root transaction.
func (m *Module) isRenewalDue(r record, hasRoot bool) bool {
	utxo, exists := m.chain.Output(r.outPoint)
	if !exists || r.state == pool.Batch || !m.wallet.IsFree(utxo) {
		return false
	}

	// In these three cases, the output's age doesn't matter.
	switch {
	case len(r.replaced) > 0:
		// The table was corrected, but a fallback payout signed for the old one is valid until the output is spent.
		return true
	case r.isLate:
		// The table arrived too late for this output to get a fallback payout. The renewed output will get one.
		return true
	case m.chain.IsRetired(r.key):
		// Former members may hold enough shares of this key to spend the output.
		return true
	}

	isAtOlderKey := r.key != m.keys[len(m.keys)-1].treasury
	return m.isOld(utxo) && (hasRoot || isAtOlderKey)
}

// isOld reports whether an output has reached renewal age.
func (m *Module) isOld(utxo chainstate.Output) bool {
	return m.chain.MaxHeight() >= utxo.Height+bitcoin.Height(m.params.RenewAfter)
}

// planRenewal builds the first attempt of a renewal, or returns an error explaining why it can't start.
//
// It assumes that every output with a balance table has a root transaction, even though some are too small for one. It
// may only read the replicated state, which doesn't include fallback payouts. Each member computes those in background
// jobs.
func (m *Module) planRenewal(op wire.OutPoint) (wallet.Attempt, error) {
	r, known := m.record(op)
	if !known || !m.isRenewalDue(r, r.table != noTable) {
		return wallet.Attempt{}, fmt.Errorf("%w: %v", ErrNotDue, op)
	}

	inputs := []wire.OutPoint{op}
	first, err := m.firstAttempt(note{kind: renew}, inputs)
	if err != nil {
		return first, err
	}

	// A renewal that can't confirm would only keep its UTXO out of the next payday.
	quote := m.withFallbackDeadline(must(m.wallet.Quote(op)), inputs)
	plan := must(m.plan(note{kind: renew}, inputs, nil))
	return first, quote.CheckMarket(first.Weight(), plan.Budget())
}

func (m *Module) decideRenewal(env module.Env, op wire.OutPoint) error {
	first, err := m.planRenewal(op)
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

// recordRenewal records a renewal's output with the same state and balances as its input, minus the fee.
func (m *Module) recordRenewal(a wallet.Attempt) {
	old, _ := m.record(a.Inputs[0].OutPoint) // The inputs of an open payment keep their records (see isNeeded).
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

	if old.state == pool.Carry {
		r.payday = old.payday // so that isHeldBack still works
	}
	if old.table != noTable {
		r.table = m.tables.put(afterRenewal(m.tables.get(old.table), a.Fee()))
	}
	if held, ok := m.reward(old.reward); ok {
		r.reward = old.reward
		r.fees = append(slices.Clip(old.fees), a.Fee())
		held.outputs = append(slices.Clip(held.outputs), r.outPoint)
		m.putReward(held)
	}
	m.putRecord(r)
}
