package sim

import (
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
)

// streak mines several rewards in a row, which then mature in time for the same payday. They're small, so that a daily
// limit doesn't spread them over weeks.
func (s *fundsScenario) streak() {
	for range 2 + s.intN(2) {
		s.mineReward(BTC / 5)
	}
}

// checkProposedPayday checks that a payday doesn't leave out a mature reward that's still in its coinbase, has a table
// and is free to spend (spec pool-8).
func (p *miningPool) checkProposedPayday(payday poolstate.Payday) {
	if !p.audit.isAtTip() {
		return // The chain doesn't say what was mature and unspent at the state's tip.
	}

	for _, r := range filter(p.rewards, func(r *reward) bool { return r.hasTable && p.isUnspent(r.outpoint) }) {
		isMature := p.market.Depth(r.outpoint.Hash) >= chainstate.FinalDepth
		isRetired := p.outsiders.retiredIn[p.keyOf(r.outpoint)] > 0
		wasReserved := slices.ContainsFunc(p.audit.payments, func(other *payment) bool {
			return spends(other.attempts[0].tx, r.outpoint)
		})
		if isMature && !isRetired && !wasReserved && !slices.Contains(payday.Inputs, r.outpoint) {
			p.world.failf("pool-8: payday %d leaves out the reward %v", payday.Proposal, r.outpoint)
		}
	}
}

// rewardsOf returns the rewards that a payday spends.
func (p *miningPool) rewardsOf(payday poolstate.Payday) []*reward {
	return xslices.Map(filter(payday.Inputs, func(in wire.OutPoint) bool { return p.rewardIn(in) != nil }), p.rewardIn)
}
