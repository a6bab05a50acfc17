package treasury

import (
	"cmp"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/modules/chainstate"
	"github.com/frostfed/frostfed/internal/modules/wallet"
)

// This file chooses the UTXOs of sweeps. Outsiders can cause a sweep by paying the treasury, so no sweep may delay a
// payout or a more valuable sweep (T11).

const (
	// consolidationRate is the highest fee rate at which small UTXOs are consolidated: 2 sat/vB.
	consolidationRate bitcoin.SatPerKWU = 500

	// manySweeps is the number of unconfirmed sweeps from which a further sweep must move more than all of them
	// together. Stuck sweeps therefore cannot use up wallet.MaxUnconfirmed.
	manySweeps = 32
)

// chooseSweep returns the UTXOs of the most urgent sweep that is worth its fee, or nil.
func (m *Module) chooseSweep(ps *pass) []chainstate.Output {
	rate, _ := m.chain.FeeRate() // Until members have reported a rate, fees count as 0 here.
	var candidates [][]chainstate.Output

	// In a spike, a payout may need UTXOs that are not worth their fee at present, and that a sweep would leave out.
	// So a sweep for a payout is considered only if the spendable UTXOs alone are too many for one transaction.
	if ps.wantsSweep && ps.funds.count > MaxInputs {
		candidates = append(candidates, ps.funds.largestFirst())
	}
	candidates = append(candidates, m.atOlderKeys()...)

	// A payout that waits for change will need the free UTXOs too, so a routine sweep leaves them alone.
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

// atOlderKeys returns a set of UTXOs for each older key that no waiting payout needs, the most valuable set first.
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

// worthMoving returns the largest free UTXOs at a key that are worth sweeping and fit into one sweep.
func (m *Module) worthMoving(key [33]byte) []chainstate.Output {
	var utxos []chainstate.Output
	rate, _ := m.chain.FeeRate() // Until members have reported a rate, fees count as 0 here.
	for utxo := range m.wallet.Free(Name, key, SweepFactor*bitcoin.InputFee(rate)) {
		utxos = append(utxos, utxo)
		if len(utxos) == MaxInputs {
			break
		}
	}
	return utxos
}

// consolidations returns the smallest UTXOs of each key that has too many. They include dust if a sweep of nothing but
// dust stays within its budget, so that the state shrinks again after a flood.
func (m *Module) consolidations(rate bitcoin.SatPerKWU) [][]chainstate.Output {
	least := SweepFactor * bitcoin.InputFee(rate)
	if rate.Fee(txWeight(MaxInputs, changeWeight)) <= MaxInputs*chainstate.DustLimit/sweepBudgetDivisor {
		least = chainstate.DustLimit
	}

	var sets [][]chainstate.Output
	for _, key := range m.chain.TreasuryKeys() {
		if utxos := slices.Collect(m.wallet.Free(Name, key, least)); len(utxos) > ManyUTXOs {
			sets = append(sets, utxos[len(utxos)-MaxInputs:])
		}
	}
	return sets
}

// hasRoomForSweep reports whether manySweeps allows a further sweep of the value moved.
func (m *Module) hasRoomForSweep(moved bitcoin.Sat) bool {
	var sweeps pendingChange
	for _, p := range m.wallet.Unconfirmed(Name) {
		if noteOf(p.Attempts[0]).isSweep {
			sweeps.add(p.ID, p.Newest())
		}
	}
	return sweeps.payments < manySweeps || moved > sweeps.value
}

// mixesRetiredKey reports whether utxos combine a retired key with another key. Former members could then tie up the
// other key's UTXOs for 100 blocks, by spending the conflict input.
func (m *Module) mixesRetiredKey(utxos []chainstate.Output) bool {
	return slices.ContainsFunc(utxos, func(utxo chainstate.Output) bool { return m.chain.IsRetired(utxo.Key) }) &&
		slices.ContainsFunc(utxos, func(utxo chainstate.Output) bool { return utxo.Key != utxos[0].Key })
}

// isUnreliableSweep reports whether p is a sweep that may never confirm, so that no payout waits for it: former members
// can replace it, or it pays less than the market's rate and is cancelled or no longer worth sweeping.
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

	rate, _ := m.chain.FeeRate() // There is a rate, or p could not have begun.
	weight := a.Weight()
	if a.Fee() >= rate.Fee(weight) {
		return false
	}
	feeAfterBump := (rate + bitcoin.PerVByte(1)).Fee(weight)
	return a.Cancels || feeAfterBump > moved/sweepBudgetDivisor
}
