package sim

import (
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// blocksPerDay is the period of the daily limit.
const blocksPerDay = 144

// A decision is a payout, payday or sweep that the members have approved.
type decision struct {
	payout *Payout          // only for a payout
	fanOut wallet.PaymentID // only for a payday

	// openedIn and decidedIn are the log's length when the proposal was opened and when it passed.
	openedIn, decidedIn int
	voters              []*Node
}

// recordDecision processes an event from the latest entry. PaydayDecided precedes the end of its proposal.
func (c *clients) recordDecision(event module.Event) {
	switch event := event.(type) {
	case poolstate.PaydayDecided:
		c.fanOut = event.Payment
	case replica.Ended:
		if event.Outcome != replica.Approved || event.Err != nil || !isSpend(event.Proposal) {
			return
		}

		d := &decision{openedIn: c.openedIn[event.ID], decidedIn: c.world.Entries(), voters: c.world.nodes(event.Yes)}
		if event.Module == treasury.Name {
			proposal := must.Get(treasury.ParseProposal(event.Body))
			d.payout = c.payout(proposal.PayoutID)
			if d.payout != nil {
				c.recordFlag(d.payout, proposal.Batch, c.world.byID[event.Author])
				c.checkLimits(d.payout, event.ID, d.voters)
			}
		} else {
			d.fanOut = c.fanOut
		}
		c.decisions = append(c.decisions, d)
	}
}

// checkDailyLimit checks what payees have received in the last day against each honest member's limit (spec policy-3).
// A member answers for the spends that it voted for, and for those that had passed before one of them was opened.
func (c *clients) checkDailyLimit() {
	if c.Limits.Daily == 0 {
		return
	}

	paid := make(map[*decision]bitcoin.Sat)
	for _, d := range c.decisions {
		paid[d] = c.paidToday(d)
	}
	today := filter(c.decisions, func(d *decision) bool { return paid[d] > 0 })

	for _, n := range filter(c.world.Nodes, (*Node).IsHonest) {
		lastOpened := 0
		for _, d := range today {
			if slices.Contains(d.voters, n) {
				lastOpened = max(lastOpened, d.openedIn)
			}
		}

		var sum bitcoin.Sat
		for _, d := range today {
			if slices.Contains(d.voters, n) || d.decidedIn < lastOpened {
				sum += paid[d] - c.exemptToday(n, d.payout)
			}
		}
		if sum > c.Limits.Daily {
			c.world.failf("policy-3: %v let %v leave in one day, but its limit is %v", n, sum, c.Limits.Daily)
		}
	}
}

// paidToday returns what a decision's payees have received in the last day's blocks.
func (c *clients) paidToday(d *decision) bitcoin.Sat {
	var sum bitcoin.Sat
	if p := d.payout; p != nil {
		for _, payee := range p.payees {
			sum += p.paidToday(payee.Script)
		}
		if p.rest != nil {
			sum += p.paidToday(p.rest)
		}
		return sum
	}

	isFor := func(t *attempt, out *wire.TxOut) bool {
		if c.rows[string(out.PkScript)] != nil {
			return false
		}
		parent := c.audit.attempts[t.tx.TxIn[0].PreviousOutPoint.Hash]
		return parent != nil && parent.payment.id == d.fanOut && slices.Contains(t.payees, string(out.PkScript))
	}
	for _, p := range c.audit.payments {
		if t := p.mined(); t != nil && c.market.Depth(t.id) <= blocksPerDay {
			for _, out := range t.tx.TxOut {
				if isFor(t, out) {
					sum += bitcoin.Sat(out.Value)
				}
			}
		}
	}
	return sum
}

// paidToday returns what one of the payout's rows has received in the last day's blocks.
func (p *Payout) paidToday(script []byte) bitcoin.Sat {
	if output, ok := p.outputTo(script); ok && p.clients.market.Depth(output.OutPoint.Hash) <= blocksPerDay {
		return output.Value
	}
	return 0
}
