package sim

import (
	"slices"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/protocols/replica"
)

// This file checks what the log makes of the operators' disputes (spec pool-6).

// checkAbstentions checks that no one voted for a payday that was proposed while it disputed one of its rewards.
func (p *miningPool) checkAbstentions(payday poolstate.Payday, voters []*Node) {
	for _, r := range filter(p.rewardsOf(payday), func(r *reward) bool { return r.dispute != nil }) {
		d := r.dispute
		if d.stage == withdrawn && slices.ContainsFunc(d.votes, func(v *disputeVote) bool { return v.isLogged }) {
			p.clients.reached[reachedWithdrawnDispute]++
		}
		for _, v := range d.votesBefore(payday) {
			if slices.Contains(voters, v.node) {
				p.world.failf("pool-6: %v voted for payday %d while it disputed the reward %v",
					v.node, payday.Proposal, r.outpoint)
			}
		}
	}
}

// votesBefore returns the votes that were cast before a payday was proposed, and still stand.
func (d *dispute) votesBefore(payday poolstate.Payday) []*disputeVote {
	if d.stage == withdrawn || d.correctedIn > 0 || d.reward.wasInPayday {
		return nil
	}
	openedIn := d.pool.clients.openedIn[payday.Proposal]
	return filter(d.votes, func(v *disputeVote) bool { return 0 < v.castIn && v.castIn < openedIn })
}

// recordProposal counts the standing votes that a new payday proposal puts to the test.
func (p *miningPool) recordProposal(payday poolstate.Payday) {
	for _, r := range filter(p.rewardsOf(payday), func(r *reward) bool { return r.dispute != nil }) {
		for _, v := range filter(r.dispute.votes, func(v *disputeVote) bool { return v.castIn > 0 }) {
			if r.dispute.stage == standing && !r.wasInPayday {
				p.clients.count(reachedDisputedPayday, true)
				p.clients.count(reachedRestartedDispute, v.wasRestarted)
				p.clients.count(reachedRestoredDispute, v.wasRestored)
			}
		}
	}
}

// recordPayday processes the end of a payday's proposal, which follows PaydayDecided if it passed.
func (p *miningPool) recordPayday(ended replica.Ended) {
	if ended.ID != p.decided.Proposal {
		return
	}

	p.checkAbstentions(p.decided, p.world.nodes(ended.Yes))
	rewards := p.rewardsOf(p.decided)
	for _, r := range rewards {
		r.wasInPayday = true
	}
	p.clients.count(reachedSeveralRewards, len(rewards) > 1)
}

// correct checks that t members have voted for the correction that the log has just decided (I7).
func (d *dispute) correct() {
	w := d.pool.world
	voters := xslices.Map(d.votes, func(v *disputeVote) *Node { return v.node })
	if !w.haveQuorum(w.Committee(), voters) || d.reward.wasInPayday {
		w.failf("I7: %v was corrected after its payday, or with only the votes of %v", d.reward.outpoint, voters)
	}

	d.reward.weights = d.claimed
	d.correctedIn = w.Entries()
	d.pool.clients.reached[reachedCorrection]++
}

// isAmbiguous reports whether a fallback payout has spent a corrected reward before its renewal. It may then follow
// either table (spec pool-16).
func (d *dispute) isAmbiguous() bool {
	if d == nil || d.correctedIn == 0 {
		return false
	}

	utxo, _ := d.pool.market.TXO(d.reward.outpoint) // An output that a reorg has removed isn't spent.
	for utxo.SpentAt != 0 {
		spender := d.pool.audit.attempts[utxo.SpentBy]
		if spender == nil || spender.entry > d.correctedIn {
			return spender == nil
		}
		utxo, _ = d.pool.market.TXO(outPoint(spender.id, 0))
	}
	return false
}
