package treasury

import (
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/protocols/module"
)

// A sweep moves UTXOs into a single output at the current key. Sweeps move funds off older keys, which former members
// still have shares of, and consolidate small UTXOs. The module opens a sweep as a system proposal, which members
// normally approve automatically. Once a sweep is refused or canceled, the next ones need operator approval
// (spec treasury-11).

const (
	// ManyUTXOs is the UTXO count above which the smallest ones are consolidated.
	ManyUTXOs = 200

	// SweepFactor determines which UTXOs are worth sweeping: those worth at least this many times the fee to spend
	// them.
	SweepFactor = 10

	// sweepBudgetDivisor caps a sweep's fee at a quarter of the value it moves.
	sweepBudgetDivisor = 4

	// leftBehindDivisor allows automatic membership changes while at most a tenth of the treasury is at older keys.
	leftBehindDivisor = 10

	// negligibleValue is an amount that can stay at older keys without ever delaying membership changes. Without it, a
	// stranger's dust could exceed a tenth of a nearly empty treasury, such as a mining pool's.
	negligibleValue bitcoin.Sat = 100_000
)

// sweepState tracks the module's progress with sweeps (spec treasury-11).
type sweepState struct {
	// proposal is the ID of the open sweep proposal, or 0. utxos lists the UTXOs it would spend.
	proposal module.ProposalID
	utxos    []wire.OutPoint

	// isNeeded is set if the proposal was opened for a payout that needs too many inputs.
	isNeeded bool

	// needsApproval is set while sweeps need operator approval because one was refused or canceled (spec policy-4).
	needsApproval bool
}

func (s *sweepState) forgetProposal() {
	s.proposal = 0
	s.utxos = nil
	s.isNeeded = false
}

// CheckSweeps returns an error after an unrecognized spend, or while more than a tenth of the treasury is at older
// keys. That puts automatic membership changes on hold (spec membership-10). Departing members keep their shares of the
// older keys, so after enough changes they could spend whatever is still there. CheckSweeps only reads replicated
// state.
//
// Comparing balances catches every reason a sweep can stall. Looking at the sweeps themselves would let anyone keep a
// failed member in its seat by sending dust.
func (m *Module) CheckSweeps() error {
	if len(m.wallet.UnrecognizedSpends()) > 0 {
		return wallet.ErrUnrecognizedSpend
	}

	// Just after a handover, the current key is still the previous committee's, so its funds would look safe.
	key, ok := m.chain.NewestKey()
	if !ok {
		return nil
	}
	newest := bitcoin.PublicKey(key.Public)

	behind := m.valueAtOlderKeys(newest)
	_, arrived := m.chain.Total(Name, newest, 0)
	if behind > max((behind+arrived)/leftBehindDivisor, negligibleValue) {
		return errors.New("more than a tenth of the treasury is still at older keys")
	}
	return nil
}

// valueAtOlderKeys returns the value at keys other than newest, ignoring UTXOs that aren't worth sweeping. Retired keys
// don't count, because former members could cause a hold for free by paying one and taking the payment back.
func (m *Module) valueAtOlderKeys(newest bitcoin.PublicKey) bitcoin.Sat {
	rate := min(m.chain.FeeRate(), m.wallet.BaselineRate()) // A fee spike must not make real funds look like dust.

	var behind bitcoin.Sat
	for _, key := range m.chain.TreasuryKeys() {
		if key == newest || m.chain.IsRetired(key) {
			continue
		}
		count, sum := m.chain.Total(Name, key, SweepFactor*bitcoin.InputFee(rate))
		if isWithinSweepBudget(sum, rate.Fee(txWeight(count, changeWeight))) {
			behind += sum
		}
	}
	return behind
}

func isCanceledSweep(p wallet.Payment) bool {
	return p.Owner == Name && p.Cancellation() != wallet.NotCanceled && isSweep(p)
}

// prepareSweep validates a sweep proposal. Only the module itself may open one, because members may approve sweeps
// without asking their operators.
func (m *Module) prepareSweep(p module.Motion, outpoints []wire.OutPoint) (effect, error) {
	if p.Author != "" || p.ID == 0 || p.ID != m.sweep.proposal {
		return nil, fmt.Errorf("%w: only the module can propose a sweep", ErrMalformed)
	}
	utxos, err := m.sweepable(outpoints)
	if err != nil {
		return nil, err
	}

	return func(env module.Env) error {
		attempt, err := m.firstAttempt(note{isSweep: true, proposal: p.ID, approvers: p.Voters}, utxos)
		if err != nil {
			return err
		}
		if _, err := m.begin(env, attempt); err != nil {
			return err
		}

		m.sweep.forgetProposal()
		m.sweep.needsApproval = m.sweep.needsApproval && m.hasMoreToSweep()
		return nil
	}, nil
}

// hasMoreToSweep reports whether another sweep is due, or could become due once a canceled sweep ends.
func (m *Module) hasMoreToSweep() bool {
	for p := range m.wallet.Payments() {
		if isCanceledSweep(p) {
			return true
		}
	}
	return m.chooseSweep(&pass{}) != nil
}

// sweepable returns the UTXOs in outpoints that are free and worth more than the fee to spend them. It returns an error
// if sweeping them would cost too much of their value.
func (m *Module) sweepable(outpoints []wire.OutPoint) ([]chainstate.Output, error) {
	if err := m.checkCanBegin(); err != nil {
		return nil, err
	}

	var utxos []chainstate.Output
	rate := m.chain.FeeRate()
	for _, outpoint := range outpoints {
		utxo, ok := m.chain.Output(outpoint)
		if ok && m.wallet.IsFree(utxo) && utxo.Value > bitcoin.InputFee(rate) {
			utxos = append(utxos, utxo)
		}
	}
	if !isWorthSweeping(utxos, rate) || m.mixesRetiredKey(utxos) {
		return nil, ErrSweep
	}

	// A consolidation at the current key can wait for low fees, unless a payout needs it.
	canWait := !m.isSweepNeeded() && utxos[0].Key == m.conditions().key
	if canWait && rate > consolidationRate {
		return nil, ErrSweep
	}
	return utxos, nil
}

// isSweepNeeded reports whether a payout may be waiting for the proposed sweep.
func (m *Module) isSweepNeeded() bool { return m.sweep.isNeeded && len(m.payouts.queue()) > 0 }

func sweepFee(utxos []chainstate.Output, rate bitcoin.SatPerKWU) bitcoin.Sat {
	return rate.Fee(txWeight(len(utxos), changeWeight))
}

// isWorthwhile reports whether a UTXO is worth spending even though no payout needs it.
func isWorthwhile(utxo chainstate.Output, rate bitcoin.SatPerKWU) bool {
	return utxo.Value >= SweepFactor*bitcoin.InputFee(rate)
}

// isWorthSweeping reports whether a sweep of utxos can pay the market rate and stay within budget.
func isWorthSweeping(utxos []chainstate.Output, rate bitcoin.SatPerKWU) bool {
	return isWithinSweepBudget(value(utxos), sweepFee(utxos, rate))
}

func isWithinSweepBudget(moved, fee bitcoin.Sat) bool {
	return fee <= moved/sweepBudgetDivisor && moved-fee >= bitcoin.P2TR.Dust()
}

// noteRefusedSweep requires operator approval for later sweeps if the sweep proposal was rejected or expired. Otherwise
// the module would propose the same sweep again, and members would approve it automatically. A proposal that became
// impossible doesn't count, or former members could disable automatic sweeps by spending its UTXOs.
func (m *Module) noteRefusedSweep(view module.View) {
	if m.sweep.proposal == 0 || view.IsOpen(m.sweep.proposal) {
		return
	}
	if _, err := m.sweepable(m.sweep.utxos); err == nil {
		m.sweep.needsApproval = true
		m.entry.replan = true
	}
	m.sweep.forgetProposal()
}

// updateSweep withdraws the sweep proposal if it's no longer possible or is outweighed, and opens a new one if a sweep
// is due. ps is the pass that just processed the queue, or nil.
func (m *Module) updateSweep(env module.Env, ps *pass) {
	if m.sweep.proposal != 0 {
		if utxos, err := m.sweepable(m.sweep.utxos); err == nil && !m.isOutweighed(utxos, ps) {
			return
		}
		env.Withdraw(m.sweep.proposal)
		m.sweep.forgetProposal()
	}

	if ps == nil || m.checkCanBegin() != nil {
		return
	}
	utxos := m.chooseSweep(ps)
	if utxos == nil {
		return
	}

	proposal := Proposal{Action: Sweep}
	for _, utxo := range utxos {
		proposal.UTXOs = append(proposal.UTXOs, utxo.OutPoint)
	}
	m.sweep.proposal = env.OpenSystemProposal(codec.Write(proposal.layout))
	m.sweep.utxos = proposal.UTXOs
	m.sweep.isNeeded = ps.wantsSweep
}

// isOutweighed reports whether a sweep worth more than twice the proposed UTXOs is due. Only one sweep proposal can be
// open at a time, so an unapproved dust sweep has to make way. But withdrawing a proposal discards its votes, and
// without the factor of two, outsiders could restart the vote with every small payment.
func (m *Module) isOutweighed(proposed []chainstate.Output, ps *pass) bool {
	return ps != nil && value(m.chooseSweep(ps)) > 2*value(proposed)
}
