package sim

import (
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/wiring"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// largeMove is more than a world's other spends add up to, so it stands out if a member counts it against its limit.
const largeMove = 100 * BTC

// A move is a payout whose first row pays a cold address (spec policy-6).
type move struct {
	*Payout

	// listedBy selects the nodes whose operators list the address, or did until isReplaced was set; see Node.approves.
	listedBy   byte
	isReplaced bool

	// mustStayExempt is true if all members listed the address for long enough that the state must have recorded it.
	mustStayExempt bool
}

func (m *move) address() []byte { return m.payees[0].Script }
func (m *move) isLarge() bool   { return m.payees[0].Amount == largeMove }

// moveToCold pays a new cold address, and sometimes an ordinary payee along with it. Either all members list the
// address and the amount is above any limit, or only some do and it's within the limits of the others.
func (s *fundsScenario) moveToCold() {
	c := &s.economy.clients
	m := &move{Payout: c.newPayout(1+s.intN(2), BTC/10, everybody), listedBy: byte(s.intN(everybody))}
	if !s.chance(3) {
		m.listedBy = everybody
		m.payees[0].Amount = largeMove
		c.rows[string(m.address())].amount = largeMove
		s.Deposit(s.Address(), largeMove)
		s.Mine(chainstate.SafeDepth)
	}

	s.logf("the nodes %08b list a cold address for %q", m.listedBy, m.ID)
	c.moves = append(c.moves, m)
	c.reloadLimits()
	c.requirePayout(m.Payout)
	if s.chance(2) {
		s.Run(s.draw(Range{0, 40 * s.cfg.Latency.Max}))
		s.replaceColdAddresses()
	}
}

// replaceColdAddresses has the operators remove the addresses that they've used, and restart one member. They let a
// large move go through first, because no one would approve it afterwards.
func (s *fundsScenario) replaceColdAddresses() {
	c := &s.economy.clients
	listed := filter(c.moves, func(m *move) bool { return !m.isReplaced })
	if len(listed) == 0 {
		return
	}

	if slices.ContainsFunc(listed, (*move).isLarge) {
		s.Settle()
		listed = filter(listed, func(m *move) bool { return m.State != 0 })
		isRecorded := s.ledger.versions[treasury.Name] >= 3
		s.Run(blockInterval) // for the members' observations
		s.Settle()
		for _, m := range filter(listed, (*move).isLarge) {
			wasPaidTooSoon := m.State == treasury.Paid && m.paidVersion < 3 // It counts in full after a restart.
			m.mustStayExempt = isRecorded && !wasPaidTooSoon
		}
	}

	for _, m := range listed {
		s.logf("the operators replace the cold address of %q", m.ID)
		m.isReplaced = true
	}
	c.reloadLimits()
	if n := s.Author(); n.process != nil {
		n.Stop()
		s.After(0, n.Start)
	}
}

// limits returns the limits in the node's configuration.
func (n *Node) limits() policy.Limits {
	c := &n.world.economy.clients
	limits := c.squeeze.apply(n, c.Limits)
	limits.Cold = make(map[string]bool)
	for _, m := range c.moves {
		if !m.isReplaced && n.approves([]byte{m.listedBy}) {
			limits.Cold[string(m.address())] = true
		}
	}
	return limits
}

// reloadLimits has every running process read its limits again.
func (c *clients) reloadLimits() {
	for _, n := range c.world.Nodes {
		n.call(policy.Name, func(module.Local) module.Effects {
			must.Do(c.world.t, wiring.Of(n.Core).Policy.SetLimits(n.limits()))
			return module.Effects{}
		})
	}
}

// exemptToday returns how much of what a payout has paid in the last day a node may leave out of its limit. That's a
// cold row, if the node has listed the address or t members may have said that they do.
func (c *clients) exemptToday(n *Node, p *Payout) bitcoin.Sat {
	m := xslices.Find(c.moves, func(m *move) bool { return m.Payout == p })
	if m == nil {
		return 0
	}

	w := c.world
	listers := filter(w.Nodes, func(n *Node) bool { return n.approves([]byte{m.listedBy}) })
	hasQuorum := func(committee module.Committee) bool { return w.haveQuorum(committee, listers) }
	if !slices.Contains(listers, n) && !slices.ContainsFunc(w.ledger.committees, hasQuorum) {
		return 0
	}
	return m.paidToday(m.address())
}

// checkExemptions checks that replacing a cold address or restarting doesn't make a node count a recorded move.
func (c *clients) checkExemptions(n *Node) {
	if slices.ContainsFunc(c.payouts, func(p *Payout) bool { return p.rest != nil }) {
		return // The remaining balance includes the funds of canceled moves.
	}

	exempt := filter(c.moves, func(m *move) bool { return m.mustStayExempt })
	others := xslices.Count(c.moves, (*move).isLarge) - len(exempt)
	if used := wiring.Of(n.Core).Policy.Used(); len(exempt) > 0 && used >= bitcoin.Sat(others+1)*largeMove {
		c.world.failf("policy-6: %v counts %v against its daily limit, which includes a recorded cold payout", n, used)
	}

	isRecent := func(m *move) bool { return m.paidToday(m.address()) > 0 }
	if slices.ContainsFunc(exempt, isRecent) {
		c.reached[reachedReplacedAddress]++
	}
}
