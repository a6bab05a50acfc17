package poolstate

import (
	"cmp"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/pool"
)

// overduePeriods is how many payday periods funds can wait before they're overdue. One period is normal.
const overduePeriods = 2

// A Schedule is what the replicated state says about the next payday (spec pool-22). Pauses and the Bitcoin node's
// height aren't part of it, so use history.View.NextPayday for the verdict.
type Schedule struct {
	// Next is the earliest height of the next payday's proposal. It's 0 if no funds are worth paying.
	Next bitcoin.Height

	// OverdueAt is the height at which the funds that have waited longest become overdue, or 0 if none can.
	OverdueAt bitcoin.Height

	// HeldBack is the value of the carry outputs in which a spending limit left part of a payee's balance.
	HeldBack bitcoin.Sat

	IsProposed bool // a payday is waiting for votes
	IsPaying   bool // an approved payday hasn't finished confirming

	// These are the reasons for a delay. Several can apply at once.
	IsTheftSuspected bool // spending is paused after an unrecognized spend
	IsBlocked        bool // the wallet is refusing payments, or the last payday couldn't be planned
	NeedsApproval    bool // members wait for their operators, because a payday was refused or canceled
	IsReserved       bool // a payday that didn't go through reserves funds until that outcome is final
	IsLimited        bool // a spending limit reduced the last payday or prevented it
	IsTooSmall       bool // the funds weren't worth the fees
	HasUndecided     bool // a mature reward has no balance table
}

// earlier returns the lower of two heights, where 0 means never.
func earlier(a, b bitcoin.Height) bitcoin.Height { return min(cmp.Or(a, b), cmp.Or(b, a)) }

func (m *Module) schedule() Schedule {
	s := Schedule{
		IsTheftSuspected: m.wallet.CheckUnrecognizedSpends() != nil,
		IsBlocked:        m.isWalletBlocked || m.skipped == skipInvalid,
		NeedsApproval:    m.needsApproval,
	}

	var hasSmallBalances bool
	for _, l := range m.listing() {
		payment, _ := m.wallet.ReservedBy(l.outPoint) // If there isn't one, its state is zero.
		isPaydayInput := payment.State.IsUnconfirmed() && noteOf(payment.Newest()).kind == fanOut
		isPaydayBatch := l.state == pool.Batch && l.payday != 0 && l.height != 0
		s.IsPaying = s.IsPaying || isPaydayInput || isPaydayBatch
		if m.isHeldBack(l.record) {
			s.IsLimited = true
			if l.height != 0 {
				s.HeldBack += l.value
			}
		}

		switch {
		case !awaitsPayday(l.state) || payment.State.IsUnconfirmed():
			// The listing also has the payment's outputs, which stand in for its inputs.
		case !m.isWorthPaying(l.record):
			hasSmallBalances = true
		default:
			s.Next = earlier(s.Next, max(m.nextPayday, m.spendableAt(l, payment)))
			s.IsReserved = s.IsReserved || payment.ID != 0
		}
	}
	if p, ok := m.payday(m.openProposal); ok {
		s.IsProposed = true
		s.Next = p.height
	}

	// The last try only explains a delay if the funds that are waiting now were ready for it.
	decided, undecided := m.waitingSince()
	lastTry := m.nextPayday - bitcoin.Height(m.params.PaydayEvery)
	wasSkipped := decided != 0 && decided <= lastTry
	s.IsLimited = s.IsLimited || (wasSkipped && m.skipped == skipLimit)
	s.IsTooSmall = (wasSkipped && m.isTooSmall()) || (hasSmallBalances && s.Next == 0)

	tip, _ := m.chain.Tip()
	s.HasUndecided = undecided != 0 && undecided <= tip

	// Anyone who mines a block can give the pool a reward that's never divided. That mustn't make the paydays for the
	// real rewards look late.
	if since := cmp.Or(decided, undecided); since != 0 {
		s.OverdueAt = since + overduePeriods*bitcoin.Height(m.params.PaydayEvery)
	}
	return s
}

// isWorthPaying reports whether an output could lead to a payday by itself, at the current fee rate. Most carry outputs
// can't, because they only hold small balances that are meant to wait until they've grown.
func (m *Module) isWorthPaying(r record) bool {
	rate := m.chain.FeeRate()
	switch {
	case r.value <= bitcoin.InputFee(rate):
		return false
	case r.reward != noOutPoint:
		return true
	case m.isTooSmall():
		return false
	}

	largest := m.largestOwner(r)
	threshold, isPayable := pool.Threshold(largest.ID, rate)
	return m.closing || (isPayable && largest.Amount >= threshold)
}

func (m *Module) largestOwner(r record) (largest pool.Account) {
	for _, c := range m.tables.chunks(r.table) {
		for _, a := range c.rows {
			if a.Amount > largest.Amount {
				largest = a
			}
		}
	}
	return largest
}

// spendableAt returns the earliest height at which a payday can spend an output, or the current height if it already
// can. reservedBy is the finished payment that still reserves the output, if any.
func (m *Module) spendableAt(l listedOutput, reservedBy wallet.Payment) bitcoin.Height {
	tip, _ := m.chain.Tip()
	utxo, exists := m.unspent(l.outPoint)
	if !exists {
		return tip + 1
	}

	height := tip + bitcoin.Height(m.wallet.MissingConfirmations(utxo))
	if reservedBy.ID != 0 && !m.wallet.IsFree(utxo) {
		height = max(height, reservedBy.Height+wallet.FinalDepth-1)
	}
	return height
}

// waitingSince returns the earliest height from which any decided funds, and any undecided ones, could have been paid.
// A height is 0 if there are no such funds, and may be in the future.
func (m *Module) waitingSince() (decided, undecided bitcoin.Height) {
	inputFee := bitcoin.InputFee(m.wallet.BaselineRate())
	for _, r := range m.records.All() {
		utxo, exists := m.unspent(r.outPoint)
		if !exists || r.value <= inputFee {
			continue
		}

		// Use the coinbase's height, since a renewal or a cancellation doesn't end the miners' wait.
		w, isReward := m.reward(r.reward)
		maturesAt := w.height + chainstate.FinalDepth - 1
		switch {
		case r.state == pool.Undecided:
			undecided = earlier(undecided, maturesAt)
		case isReward:
			decided = earlier(decided, maturesAt)
		case r.state == pool.Batch && r.payday != 0, r.state == pool.Carry && m.isCarryLate(r):
			decided = earlier(decided, utxo.Height)
		}
	}
	return decided, undecided
}

// isCarryLate reports whether a carry output is waiting for something other than its balances to grow. One that has
// only just become worth paying, because fees fell, isn't late however old it is.
func (m *Module) isCarryLate(r record) bool {
	return (m.proposalFailed || m.isHeldBack(r)) && m.isWorthPaying(r)
}

// isHeldBack reports whether r is the carry of a payday that a spending limit reduced. The state doesn't record that,
// but a limit caps the largest balances (spec pool-9), so it leaves a payee as the carry's largest owner. The only
// other thing that's withheld from a payee is enough to keep the carry above the dust limit.
func (m *Module) isHeldBack(r record) bool {
	p, ok := m.payday(r.payday)
	dust, _ := bitcoin.DustLimit(r.script) // The pool's own scripts are standard.
	if !ok || r.state != pool.Carry || r.value <= dust {
		return false
	}

	largest := m.largestOwner(r)
	for _, c := range m.tables.chunks(p.payees) {
		if c.rows.Find(largest.ID).Amount > 0 {
			return true
		}
	}
	return false
}
