package sim

import (
	"cmp"
	"maps"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols/module"
)

// A squeeze is a time during which some operators have lowered a limit (spec policy-1).
type squeeze struct {
	limits policy.Limits // the amounts that aren't 0 replace the usual ones
	nodes  []*Node

	// approvals is a copy of clients.approvals from just before. The new limit doesn't apply to those (spec policy-2).
	approvals map[module.ProposalID][]*Node
}

// squeeze lowers a limit while payouts are open, requests more of them, and raises it again a few blocks later. That's
// soon enough for all of them to meet their usual deadlines.
func (s *fundsScenario) squeeze() {
	c := &s.economy.clients
	if c.squeeze != nil {
		return
	}

	s.Pay(pick(s, []int{1, 4}), BTC/40)
	s.Run(s.draw(Range{0, 10*s.cfg.Latency.Max + s.cfg.Validators.Max/2}))

	// The daily limit has room for either payout, but not always for both.
	limits := pick(s, []policy.Limits{{Payee: BTC / 50}, {Spend: BTC / 50}, {Daily: BTC / 10}})
	c.tighten(limits, filter(s.Nodes, func(*Node) bool { return !s.chance(4) }))
	s.Pay(1, BTC/11)
	s.After(s.draw(Range{0, 4 * blockInterval}), c.loosen)
}

func (c *clients) tighten(limits policy.Limits, nodes []*Node) {
	c.world.logf("the operators of %v lower a limit: %+v", nodes, limits)
	c.squeeze = &squeeze{limits: limits, nodes: nodes, approvals: maps.Clone(c.approvals)}
	c.reloadLimits()

	for _, open := range c.openPayouts() {
		isUndecided := func(n *Node) bool { return n.IsMember() && !slices.Contains(c.approvals[open.ID], n) }
		c.count(reachedTightened, slices.ContainsFunc(nodes, isUndecided))
	}
}

func (c *clients) loosen() {
	c.world.logf("the operators go back to their usual limits")
	c.squeeze = nil
	c.reloadLimits()
	c.openWhenLoosened = c.openPayouts()
}

// openPayouts returns the honest members' open proposals for payouts.
func (c *clients) openPayouts() []replica.Proposal {
	return filter(c.world.ledger.open, func(r replica.Proposal) bool {
		return r.Module == treasury.Name && c.payout(r.Key) != nil
	})
}

// apply returns a node's limits during the squeeze, which may be nil.
func (s *squeeze) apply(n *Node, limits policy.Limits) policy.Limits {
	if s != nil && slices.Contains(s.nodes, n) {
		limits.Payee = cmp.Or(s.limits.Payee, limits.Payee)
		limits.Spend = cmp.Or(s.limits.Spend, limits.Spend)
		limits.Daily = cmp.Or(s.limits.Daily, limits.Daily)
	}
	return limits
}

// checkLimits checks that a payout that has passed is within the limits of each honest member that voted for it. A
// lowered limit counts unless the member's validator had already approved the proposal (spec policy-1, policy-2).
func (c *clients) checkLimits(p *Payout, proposal module.ProposalID, voters []*Node) {
	var largest, total bitcoin.Sat
	for _, payee := range p.payees {
		isCold := slices.ContainsFunc(c.moves, func(m *move) bool { return slices.Equal(m.address(), payee.Script) })
		if !isCold { // checkDailyLimit knows who has listed the address.
			largest = max(largest, payee.Amount)
			total += payee.Amount
		}
	}
	if p.rest != nil {
		largest, total = bitcoin.MaxMoney, bitcoin.MaxMoney
	}

	exceeds := func(amount, limit bitcoin.Sat) bool { return limit > 0 && amount > limit }
	for _, n := range filter(voters, (*Node).IsHonest) {
		l := c.Limits
		if c.squeeze != nil && !slices.Contains(c.squeeze.approvals[proposal], n) {
			l = c.squeeze.apply(n, l)
		}
		if exceeds(largest, l.Payee) || exceeds(total, l.Spend) || exceeds(total, l.Daily) {
			c.world.failf("policy-1: %v voted for %q, which pays %v, despite its limits %+v", n, p.ID, total, l)
		}
	}

	wasOpen := slices.ContainsFunc(c.openWhenLoosened, func(r replica.Proposal) bool { return r.ID == proposal })
	c.count(reachedLoosened, wasOpen)
}
