package sim

import (
	"bytes"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// burst requests several small payouts at once. Most ask to be batched, and some repeat the one before under a new ID.
// Faulty members race some of them with a copy that has the opposite flag (spec treasury-3).
func (s *fundsScenario) burst() {
	c := &s.economy.clients
	isJammed := s.chance(3)
	if isJammed {
		s.Jam(3, bitcoin.PerVByte(10))
	}

	var orders []*Payout
	for i := range 3 + s.intN(4) {
		var p *Payout
		if i > 0 && s.chance(2) {
			p = c.newTwin(orders[i-1])
		} else {
			p = c.newPayout(1, BTC/100, everybody)
		}
		p.isBatched = c.Limits.Batch && !s.chance(5)
		p.isCopied = s.chance(3)
		if p.isCopied {
			p.proposeCopies()
			s.Run(s.draw(Range{0, 10 * s.cfg.Latency.Max})) // a head start
		}
		orders = append(orders, c.requirePayout(p))
	}

	if isJammed {
		s.Run(s.draw(Range{0, 3 * blockInterval}))
		s.Cancel(pick(s, orders))
	}
}

// newTwin returns a payout with its own ID that pays the same amount to the same address as one with a single row.
func (c *clients) newTwin(original *Payout) *Payout {
	p := &Payout{ID: c.nextID(), clients: c, payees: original.payees, approvers: everybody}
	r := c.rows[string(p.payees[0].Script)]
	r.twins = append(r.twins, p)
	c.payouts = append(c.payouts, p)
	return p
}

// isFlagged reports whether the client asks for batching. It doesn't while the treasury would refuse.
func (p *Payout) isFlagged() bool {
	return p.isBatched && p.clients.world.ledger.versions[treasury.Name] >= 3
}

// proposeCopies has the faulty members propose the payout with the opposite flag. The validators don't look at it.
func (p *Payout) proposeCopies() {
	body := must.Get(treasury.PayoutProposal(p.list(), nil, !p.isFlagged()))
	for _, n := range filter(p.clients.world.Members(), func(n *Node) bool { return !n.IsHonest() }) {
		n.try(func() (replica.Ticket, error) {
			return n.Core.Replica.Open(n.Now(), treasury.Name, body, replica.OpenOptions{})
		})
	}
}

// recordFlag checks that a payout only passes with the flag if the members and the version allow it (spec policy-1).
func (c *clients) recordFlag(p *Payout, isFlagged bool, author *Node) {
	w := c.world
	if isFlagged && (!c.Limits.Batch || w.ledger.versions[treasury.Name] < 3) {
		w.failf("policy-1: %q was accepted for batching, which isn't allowed", p.ID)
	}

	p.passedFlagged = isFlagged
	if !author.IsHonest() && isFlagged != p.isFlagged() {
		c.reached[reachedCopy]++
	}
}

// checkTwins checks that the attempts that can confirm together pay a row no more often than it was approved (S2, I1).
func (a *audit) checkTwins(t *attempt, r *row, out *wire.TxOut) {
	if !slices.Contains(r.attempts, t) {
		r.attempts = append(r.attempts, t)
	}

	isSame := func(other *wire.TxOut) bool { return bytes.Equal(other.PkScript, out.PkScript) }
	most := make(map[*payment]int) // Only one attempt of each payment can confirm.
	for _, other := range filter(r.attempts, func(other *attempt) bool { return !other.isLost() }) {
		most[other.payment] = max(most[other.payment], xslices.Count(other.tx.TxOut, isSame))
	}
	outputs := 0
	for _, count := range most {
		outputs += count
	}

	approved := xslices.Count(append([]*Payout{r.payout}, r.twins...), (*Payout).isApproved)
	if outputs > approved || !r.allows(bitcoin.Sat(out.Value)) {
		a.world.failf("I1: with attempt %v, the payee of %q can get %d outputs of %d sat for %d approved orders of %v",
			t.id, r.payout.ID, outputs, out.Value, approved, r.amount)
	}
}
