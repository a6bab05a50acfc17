package treasury

import (
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/modules/chainstate"
	"github.com/frostfed/frostfed/internal/modules/wallet"
	"github.com/frostfed/frostfed/protocols/module"
)

// A sweep moves UTXOs to one output at the current key. It takes funds away from older keys, of which former members
// still have shares, and it consolidates small UTXOs. The module opens the proposal itself, as a draft, and members
// normally approve it automatically. After a sweep was refused or cancelled, the next ones need the operators (T11).

const (
	// ManyUTXOs is the number of UTXOs above which the smallest UTXOs are consolidated.
	ManyUTXOs = 200

	// SweepFactor determines which UTXOs are worth sweeping: their value is at least this many times the fee for
	// spending them.
	SweepFactor = 10

	// sweepBudgetDivisor limits the fee of a sweep to a quarter of what the sweep moves.
	sweepBudgetDivisor = 4
)

// sweepState is the module's progress with sweeps (T11).
type sweepState struct {
	// draft is the ID of the open sweep proposal, or 0. utxos holds the UTXOs that this proposal would spend.
	draft module.ProposalID
	utxos []wire.OutPoint

	// isNeeded is true if the draft was opened for a payout that needs too many inputs.
	isNeeded bool

	// needsApproval is true while drafts need the operators, because a sweep was refused or cancelled (V4).
	needsApproval bool
}

func (s *sweepState) forgetDraft() {
	s.draft = 0
	s.utxos = nil
	s.isNeeded = false
}

// CheckSweeps returns an error if funds are not moving from older keys to the current key. Automatic changes of members
// wait while it does (M10): each member that leaves keeps its shares of the older keys, so after enough changes, former
// members could spend what is still there. It reads only replicated state.
func (m *Module) CheckSweeps() error {
	if len(m.wallet.UnknownSpends()) > 0 {
		return wallet.ErrUnknownSpend
	}

	// An open sweep proposal counts at once, and not only when it expires. Each member measures the expiry from when it
	// first saw the proposal, so if the members changed fast enough, it would stay open without ever expiring.
	if m.sweep.draft != 0 {
		return fmt.Errorf("the sweep in proposal %d lacks votes", m.sweep.draft)
	}

	// A refused or expired proposal is normally replaced at once, and the check above catches the new one. But none may
	// be opened while a payout waits for change (see atOlderKeys), although the funds have not moved.
	if m.sweep.needsApproval && m.hasOlderKeyToSweep() {
		return errors.New("a sweep was refused, and the next one waits for unconfirmed payments")
	}

	// A cancellation leaves most inputs of a sweep where they were. They stay reserved until it is 100 blocks deep, so
	// no new sweep is proposed for them, and the checks above miss them.
	for p := range m.wallet.Payments() {
		if isCancelledSweep(p) && p.Cancellation() != wallet.CancellationFailed {
			return fmt.Errorf("the cancellation of the sweep in payment %d has fewer than %d confirmations",
				p.ID, wallet.FinalDepth)
		}
	}

	if m.isMostlyAtOlderKeys() {
		return errors.New("most of the treasury is still at older keys")
	}
	return nil
}

// isMostlyAtOlderKeys reports whether the UTXOs worth sweeping at older keys hold more than the current key does.
// Comparing balances catches any cause of a delay, such as a sweep that is approved but never signed. To block changes
// of members this way, an outsider would have to give an old address more than the current key holds. Retired keys do
// not count, because former members could do that for free, by taking the payment back afterwards.
func (m *Module) isMostlyAtOlderKeys() bool {
	rate, _ := m.chain.FeeRate() // Until members have reported a rate, fees count as 0 here.
	current := m.conditions().key

	var behind bitcoin.Sat
	for _, key := range m.chain.TreasuryKeys() {
		if key == current || m.chain.IsRetired(key) {
			continue
		}
		count, sum := m.chain.Total(Name, key, SweepFactor*bitcoin.InputFee(rate))
		if isWithinSweepBudget(sum, rate.Fee(txWeight(count, changeWeight))) {
			behind += sum
		}
	}

	_, arrived := m.chain.Total(Name, current, 0)
	return behind > arrived
}

// hasOlderKeyToSweep reports whether the free UTXOs of an older key are worth a sweep, even if none can be drafted now.
func (m *Module) hasOlderKeyToSweep() bool {
	rate, _ := m.chain.FeeRate() // Until members have reported a rate, fees count as 0 here.
	current := m.conditions().key
	return slices.ContainsFunc(m.chain.TreasuryKeys(), func(key [33]byte) bool {
		return key != current && isWorthSweeping(m.worthMoving(key), rate)
	})
}

func isCancelledSweep(p wallet.Payment) bool {
	return p.Owner == Name && p.Cancellation() != wallet.NotCancelled && isSweep(p)
}

// prepareSweep checks a sweep proposal. Only the module itself may open such a proposal, because members may approve
// sweeps without asking their operators.
func (m *Module) prepareSweep(p module.Motion, named []wire.OutPoint) (effect, error) {
	if p.Author != "" || p.ID == 0 || p.ID != m.sweep.draft {
		return nil, fmt.Errorf("%w: only the module drafts a sweep", ErrMalformed)
	}
	utxos, err := m.sweepable(named)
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

		m.sweep.forgetDraft()
		m.sweep.needsApproval = m.sweep.needsApproval && m.hasMoreToSweep()
		return nil
	}, nil
}

// hasMoreToSweep reports whether a further sweep is due, or can become due when a cancelled sweep has ended.
func (m *Module) hasMoreToSweep() bool {
	for p := range m.wallet.Payments() {
		if isCancelledSweep(p) {
			return true
		}
	}
	return m.chooseSweep(&pass{}) != nil
}

// sweepable returns the UTXOs in named that are free and worth more than the fee for spending them. It returns an error
// if sweeping these UTXOs would cost too much of their value.
func (m *Module) sweepable(named []wire.OutPoint) ([]chainstate.Output, error) {
	if err := m.checkCanBegin(); err != nil {
		return nil, err
	}

	var utxos []chainstate.Output
	rate, _ := m.chain.FeeRate() // Until members have reported a rate, fees count as 0 here.
	for _, outpoint := range named {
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

// isSweepNeeded reports whether a payout may be waiting for the draft.
func (m *Module) isSweepNeeded() bool { return m.sweep.isNeeded && len(m.book.queue()) > 0 }

func sweepFee(utxos []chainstate.Output, rate bitcoin.SatPerKWU) bitcoin.Sat {
	return rate.Fee(txWeight(len(utxos), changeWeight))
}

// isWorthwhile reports whether a UTXO is worth spending although no payout needs it.
func isWorthwhile(utxo chainstate.Output, rate bitcoin.SatPerKWU) bool {
	return utxo.Value >= SweepFactor*bitcoin.InputFee(rate)
}

// isWorthSweeping reports whether a sweep of UTXOs can pay the market's rate within its budget.
func isWorthSweeping(utxos []chainstate.Output, rate bitcoin.SatPerKWU) bool {
	return isWithinSweepBudget(value(utxos), sweepFee(utxos, rate))
}

func isWithinSweepBudget(moved, fee bitcoin.Sat) bool {
	return fee <= moved/sweepBudgetDivisor && moved-fee >= bitcoin.P2TR.Dust()
}

// noteRefusedSweep makes later sweeps need the operators' approval if the sweep proposal was rejected or has expired.
// Otherwise the module would propose the same sweep again, and members would approve it automatically. A proposal that
// had become impossible does not count, or former members could stop automatic sweeps by spending its UTXOs.
func (m *Module) noteRefusedSweep(view module.View) {
	if m.sweep.draft == 0 || view.IsOpen(m.sweep.draft) {
		return
	}
	if _, err := m.sweepable(m.sweep.utxos); err == nil {
		m.sweep.needsApproval = true
		m.entry.replan = true
	}
	m.sweep.forgetDraft()
}

// updateSweep withdraws a sweep proposal that can no longer be carried out or is outweighed, and opens a new one if
// a sweep is due. s is the pass that has just processed the queue, or nil.
func (m *Module) updateSweep(env module.Env, s *pass) {
	if m.sweep.draft != 0 {
		if utxos, err := m.sweepable(m.sweep.utxos); err == nil && !m.isOutweighed(utxos, s) {
			return
		}
		env.Withdraw(m.sweep.draft)
		m.sweep.forgetDraft()
	}

	if s == nil || m.checkCanBegin() != nil {
		return
	}
	utxos := m.chooseSweep(s)
	if utxos == nil {
		return
	}

	proposal := Proposal{Action: Sweep}
	for _, utxo := range utxos {
		proposal.UTXOs = append(proposal.UTXOs, utxo.OutPoint)
	}
	m.sweep.draft = env.Draft(codec.Write(proposal.layout))
	m.sweep.utxos = proposal.UTXOs
	m.sweep.isNeeded = s.wantsSweep
}

// isOutweighed reports whether a sweep of more than twice the value of the drafted UTXOs is due. Only one sweep
// proposal is open at a time, so one for dust that nobody approves must make way for it. But withdrawing a proposal
// discards its votes. Without the factor of two, outsiders could restart the vote with each small payment.
func (m *Module) isOutweighed(drafted []chainstate.Output, s *pass) bool {
	return s != nil && value(m.chooseSweep(s)) > 2*value(drafted)
}
