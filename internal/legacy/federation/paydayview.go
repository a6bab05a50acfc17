package federation

import (
	"cmp"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/pool"
)

// Paydays lists all transactions that pay miners what they own of the pool's coins: first the one that no block holds yet,
// then the newest.
func (c *Core) Paydays() (out []RequestView) {
	for _, id := range slices.Backward(c.debts(KindPayday)) { // the newest of one block first
		if v := c.debtView(id); v.Title.Payees > 0 { // others move coins to the next epoch
			out = append(out, v)
		}
	}
	slices.SortStableFunc(out, func(a, b RequestView) int {
		if a.Height == 0 || b.Height == 0 {
			return cmp.Compare(a.Height, b.Height)
		}
		return cmp.Compare(b.Height, a.Height)
	})
	return out
}

// PaydayPlan is what the next payday would be if the members' fee rate stayed as it is, and no coin came before.
type PaydayPlan struct {
	Height bitcoin.Height    // from which blocks can hold it; 0: there is no coin for it
	Rate   bitcoin.SatPerKWU // that all payments of the members pay now
	Miners int               // 0: nobody's part is worth the fee
	Amount bitcoin.Sat       // that they get, after fees
	Fee    bitcoin.Sat
}

// plannedPayday is the last plan: with many miners it takes long, and anybody may ask.
type plannedPayday struct {
	PaydayPlan
	owners []treasury.PayloadID // of its coins
}

// PlanPayday returns the next payday for what Pool returned. A member that left has no part in it, and gets none.
func (c *Core) PlanPayday(v PoolView) PaydayPlan {
	if c.acting.log == nil {
		return PaydayPlan{}
	}
	state := c.acting.log.state
	plan := plannedPayday{PaydayPlan: PaydayPlan{Rate: state.FeeRate()}}
	coins := slices.DeleteFunc(slices.Clone(v.Coins), func(coin PoolCoin) bool { return coin.State != PoolCredited || state.Reward(coin.OutPoint) == nil })
	if len(coins) == 0 {
		return plan.PaydayPlan
	}
	first := slices.MinFunc(coins, func(a, b PoolCoin) int { return cmp.Compare(a.Ripe(), b.Ripe()) })
	plan.Height = max(v.Payday, first.Ripe())
	var tables []pool.Table
	for _, coin := range coins {
		if owners, ok := c.owners(coin.Owners); ok && coin.Ripe() <= plan.Height {
			tables, plan.owners = append(tables, owners), append(plan.owners, coin.Owners)
		}
	}
	if last := c.planned; last.Height == plan.Height && last.Rate == plan.Rate && slices.Equal(last.owners, plan.owners) {
		return last.PaydayPlan
	}
	p := pool.Payday(tables, plan.Rate, plan.Height)
	plan.Miners, plan.Amount, plan.Fee = len(p.Paid), p.Paid.Sum(), p.Fee
	c.planned = plan
	return plan.PaydayPlan
}
