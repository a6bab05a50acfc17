package poolstate

import (
	"cmp"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// Each member has its own spending limits and won't vote for a payday that exceeds them. Members therefore announce
// their limits in the log, and the module proposes paydays that are small enough for a quorum. If proposals fail
// anyway, it backs off by halving their size until one passes, then doubles it again (spec pool-9).

// A limitOp announces the largest payday that its author's limits allow (spec pool-9).
type limitOp pool.Limit

func (s *limitOp) layout(c *codec.Codec) {
	c.Const(opLimit)
	codec.Int(c, 8, &s.Total, &s.Payee)
	c.Check(min(s.Total, s.Payee) >= 0 && max(s.Total, s.Payee) <= bitcoin.MaxMoney)
}

type memberLimit struct {
	member module.MemberID
	limit  limitOp
}

func (l *memberLimit) layout(c *codec.Codec) {
	codec.Bytes(c, 1, &l.member)
	l.limit.layout(c)
}

// limitOf returns the limit that member last announced, or the zero value, which means no limit.
func (s *state) limitOf(member module.MemberID) limitOp {
	for _, l := range s.limits {
		if l.member == member {
			return l.limit
		}
	}
	return limitOp{}
}

func (s *state) setLimit(member module.MemberID, limit limitOp) {
	if i := slices.IndexFunc(s.limits, func(l memberLimit) bool { return l.member == member }); i >= 0 {
		s.limits[i].limit = limit
	} else {
		s.limits = append(s.limits, memberLimit{member, limit})
	}
}

// paydayLimit returns the most that the next payday may pay, both in total and per payee. A payday needs t votes (the
// threshold), so each bound is the t-th highest one announced. The two are chosen independently. Since at least t
// members are honest, faulty members can't push either bound below the lowest honest limit.
//
// Backoff lowers the bounds further, but not below the lowest announced limit, which every member already accepts.
func (s *state) paydayLimit(committee module.Committee) pool.Limit {
	var totals, payees []bitcoin.Sat
	for _, member := range committee.Members {
		l := s.limitOf(member)
		totals = append(totals, cmp.Or(l.Total, bitcoin.MaxMoney))
		payees = append(payees, cmp.Or(l.Payee, bitcoin.MaxMoney))
	}

	choose := func(limits []bitcoin.Sat, backoff bitcoin.Sat) bitcoin.Sat {
		slices.Sort(limits)
		allowedByAll := limits[0]
		allowedByThreshold := limits[len(limits)-committee.Threshold()]
		backoff = cmp.Or(backoff, bitcoin.MaxMoney)
		return max(allowedByAll, min(allowedByThreshold, backoff))
	}
	return pool.Limit{Total: choose(totals, s.backoff.Total), Payee: choose(payees, s.backoff.Payee)}
}

// backOff limits the next payday proposal to half the amounts in p, which was refused or expired. A faulty member could
// announce a high limit and then never vote. Proposals would be sized for a quorum that includes it, and could only
// pass after shrinking enough to suit a member with a lower limit.
//
// The per-payee bound stays high enough for each payee's output to be worth its fee. Otherwise, that payee would be
// left out instead of receiving a partial payment.
func (m *Module) backOff(p payday) {
	if !m.proposalFailed { // Ignore the first failure, which could be due to a pause or an outage.
		m.proposalFailed = true
		return
	}

	rate := m.chain.FeeRate()
	m.backoff = pool.Limit{Total: p.amount / 2}
	for _, a := range m.tables.get(p.payees) {
		threshold, _ := pool.Threshold(a.ID, rate) // Every payee has one.
		m.backoff.Payee = max(m.backoff.Payee, a.Amount/2, threshold)
	}
}

// relaxBackoff doubles the bounds set by backOff after a payday is approved, since the member whose vote was missing
// may be back. If that payday didn't hold anything back, it removes the bounds entirely.
func (s *state) relaxBackoff() {
	if s.skipped != skipLimit { // The payday covers everything that's due.
		s.proposalFailed = false
		s.backoff = pool.Limit{}
		return
	}
	s.backoff.Total = min(2*s.backoff.Total, bitcoin.MaxMoney)
	s.backoff.Payee = min(2*s.backoff.Payee, bitcoin.MaxMoney)
}

// Queued returns what to add to the wallet's outflow so that each approved payday counts once against the daily limit.
// It can be negative. A canceled or rebuilt payday counts while a shallow reorg could still pay it (spec policy-3).
func (m *Module) Queued() bitcoin.Sat {
	total := m.queued
	for p := range m.wallet.Payments() {
		switch {
		case p.Owner != Name:
		case p.State != wallet.Confirmed && m.isDetachedBatch(p):
			total -= p.Newest().Inputs[0].Value
		case p.State == wallet.Confirmed && m.wallet.CountsOriginal(p):
			total += m.droppedAmount(p)
		}
	}
	return total
}

// droppedAmount returns the most that p's first attempt pays on top of the confirmed one. An input that a fallback
// payout took already counts as that payout's batch outputs.
func (m *Module) droppedAmount(p wallet.Payment) (dropped bitcoin.Sat) {
	for _, in := range p.Attempts[0].Inputs {
		if utxo, _ := m.chain.Output(in.OutPoint); p.Mined().Cancels || !utxo.IsSpent() {
			dropped += in.Value
		}
	}
	decided, _ := m.payday(noteOf(p.Mined()).payday) // A payday is kept while its payment is open.
	return min(dropped, decided.amount)
}

// isDetachedBatch reports whether p spends a batch output that a reorg removed, of a payday that's already accounted
// for by the state of its fan-out.
func (m *Module) isDetachedBatch(p wallet.Payment) bool {
	n := noteOf(p.Newest())
	decided, _ := m.payday(n.payday) // An unknown payday has no payment.
	parent, isOpen := m.wallet.Payment(decided.payment)
	isAttached := parent.State == wallet.Confirmed && parent.Mined().TxID == p.Conflict.Hash
	isAccountedFor := parent.State != wallet.Conflicted || m.version >= version2 // see payBatches
	return n.kind == batch && isOpen && !isAttached && isAccountedFor
}

// limitOps returns a direct operation announcing this member's limit, unless the state already has it.
func (r *Reactor) limitOps(self module.MemberID) [][]byte {
	m := r.state
	total, payee := r.cfg.Policy.Allowance(func() bitcoin.Sat { return m.wallet.OutflowOf(Name) + m.Queued() })
	own := limitOp{Total: total, Payee: payee}
	if own != m.limitOf(self) {
		return [][]byte{encode(&own)}
	}
	return nil
}
