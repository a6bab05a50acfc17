package treasury

import (
	"cmp"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
)

// This file selects UTXOs for sweeps. Outsiders can trigger a sweep by paying the treasury, so a sweep must never delay
// a payout or a more valuable sweep (spec treasury-11).

const (
	// consolidationRate is the highest fee rate at which small UTXOs are consolidated: 2 sat/vB.
	consolidationRate bitcoin.SatPerKWU = 500

	// Once manySweeps sweeps are unconfirmed, a new one must move more than all of them combined. Each additional sweep
	// then doubles the total, so stuck sweeps can't reach wallet.MaxUnconfirmed and block payouts, but a valuable sweep
	// can still start.
	manySweeps = 32
)

// chooseSweep returns the UTXOs for the most urgent sweep that's worth its fee, or nil.
func (m *Module) chooseSweep(ps *pass) []chainstate.Output {
	rate := m.chain.FeeRate()
	var candidates [][]chainstate.Output

	// wantsSweep means that a payout needs more inputs than fit in one transaction. During a fee spike, though, a
	// payout of the whole balance also counts small UTXOs that won't be worth spending until the spike ends (see
	// restFunds). A sweep would skip those and pay a high fee for nothing, so we also require that there are too many
	// UTXOs worth spending right now.
	if ps.wantsSweep && ps.funds.count > MaxInputs {
		candidates = append(candidates, ps.funds.largestFirst())
	}
	candidates = append(candidates, m.atOlderKeys()...)

	// A payout that's waiting for change will need the free UTXOs too, so routine sweeps leave them alone.
	if m.blocker == 0 && rate <= consolidationRate {
		candidates = append(candidates, m.consolidations(rate)...)
	}

	for _, utxos := range candidates {
		utxos = firstInputs(utxos)
		if isWorthSweeping(utxos, rate) && m.hasRoomForSweep(value(utxos)) {
			return utxos
		}
	}
	return nil
}

// atOlderKeys returns a set of UTXOs to sweep for each older key, most valuable set first. A payout that's waiting for
// change may need those UTXOs too. In that case only retired keys are included, since new payouts never spend from
// them.
func (m *Module) atOlderKeys() [][]chainstate.Output {
	var sets [][]chainstate.Output
	current := m.conditions().key
	for _, key := range m.chain.TreasuryKeys() {
		if key != current && (m.blocker == 0 || m.chain.IsRetired(key)) {
			sets = append(sets, m.worthMoving(key))
		}
	}
	slices.SortStableFunc(sets, func(a, b []chainstate.Output) int { return cmp.Compare(value(b), value(a)) })
	return sets
}

// worthMoving returns the largest free UTXOs at key that are worth sweeping, up to as many as fit in one sweep.
func (m *Module) worthMoving(key bitcoin.PublicKey) []chainstate.Output {
	var utxos []chainstate.Output
	rate := m.chain.FeeRate()
	for utxo := range m.wallet.Free(Name, key, SweepFactor*bitcoin.InputFee(rate)) {
		utxos = append(utxos, utxo)
		if len(utxos) == MaxInputs {
			break
		}
	}
	return utxos
}

// consolidations returns the smallest UTXOs of each key that has too many. Dust is included if a dust-only sweep would
// stay within budget, so that the state shrinks again after a flood.
func (m *Module) consolidations(rate bitcoin.SatPerKWU) [][]chainstate.Output {
	minValue := SweepFactor * bitcoin.InputFee(rate)
	if rate.Fee(txWeight(MaxInputs, changeWeight)) <= MaxInputs*chainstate.DustLimit/sweepBudgetDivisor {
		minValue = chainstate.DustLimit
	}

	var sets [][]chainstate.Output
	for _, key := range m.chain.TreasuryKeys() {
		if utxos := slices.Collect(m.wallet.Free(Name, key, minValue)); len(utxos) > ManyUTXOs {
			sets = append(sets, utxos[len(utxos)-MaxInputs:])
		}
	}
	return sets
}

// hasRoomForSweep reports whether the manySweeps rule allows another sweep of the given value.
func (m *Module) hasRoomForSweep(moved bitcoin.Sat) bool {
	var sweeps pendingChange
	for _, p := range m.wallet.Unconfirmed(Name) {
		if noteOf(p.Attempts[0]).isSweep {
			sweeps.add(p.ID, p.Newest())
		}
	}
	return sweeps.payments < manySweeps || moved > sweeps.value
}

// mixesRetiredKey reports whether utxos span a retired key and some other key. If so, the sweep's conflict input could
// end up at the retired key. Former members could then double-spend it, so that no attempt could confirm and the other
// key's UTXOs would stay reserved until that spend is 100 blocks deep.
func (m *Module) mixesRetiredKey(utxos []chainstate.Output) bool {
	return slices.ContainsFunc(utxos, func(utxo chainstate.Output) bool { return m.chain.IsRetired(utxo.Key) }) &&
		slices.ContainsFunc(utxos, func(utxo chainstate.Output) bool { return utxo.Key != utxos[0].Key })
}

// isUnreliableSweep reports whether p is a sweep that may never confirm, so payouts shouldn't wait for its output.
// There are two cases:
//
//   - It spends from a retired key, so former members can double-spend it.
//   - It pays less than the market rate and can't be bumped to it, either because it's canceled or because the fee
//     would exceed a quarter of its inputs.
func (m *Module) isUnreliableSweep(p wallet.Payment) bool {
	if !noteOf(p.Attempts[0]).isSweep {
		return false
	}

	a := p.Newest()
	var moved bitcoin.Sat
	for _, in := range a.Inputs {
		moved += in.Value
		if m.chain.IsRetired(in.Key) {
			return true
		}
	}

	rate := m.chain.FeeRate()
	weight := a.Weight()
	if a.Fee() >= rate.Fee(weight) {
		return false
	}
	feeAfterBump := (rate + bitcoin.PerVByte(1)).Fee(weight)
	return a.Cancels || feeAfterBump > moved/sweepBudgetDivisor
}
