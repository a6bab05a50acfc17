package poolstate_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/randomchain"
)

// TestRandomChainsOfPaydaysSurviveReorgs checks rule wallet-9 for reorgs that remove paydays, but not the rewards that
// fund them. Nothing can be abandoned, and the miner is paid once.
func TestRandomChainsOfPaydaysSurviveReorgs(t *testing.T) {
	params := testParams
	params.RenewAfter = 1000
	params.Terms.FallbackDelay = 2000

	for seed := range level.Seeds(level.Pick(4, 40, 300)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			w := newWorld(t, setup{founders: 2, params: params, unchecked: true})
			w.reward(btc, weights{"alice": 1})
			w.reward(btc, weights{"alice": 1})
			w.skip(99)

			driver := randomchain.New(t, randomchain.Config{
				Random:   rand.New(rand.NewPCG(seed, 9)),
				Market:   w.market,
				Wallet:   func() *wallet.Module { return w.Running()[0].App.wallet },
				Decide:   w.Decide,
				Sync:     w.sync,
				MaxDepth: 25,
			})
			bump := func() {
				driver.Bump(80)
				w.sync() // the replacement isn't signed until its fallback payouts are published
			}
			driver.Run(20, []randomchain.Action{
				{Name: "mine one block", Weight: 3, Do: func() { w.mine(1) }},
				{Name: "mine ten blocks", Weight: 1, Do: func() { w.skip(10) }},
				{Name: "reorg", Weight: 3, Do: driver.Reorg},
				{Name: "bump", Weight: 1, Do: bump},
				{Name: "mine any attempt", Weight: 2, Do: driver.MineAnyAttempt},
			})

			w.mine(3)
			w.wantAllPaid(2 * btc)
		})
	}
}
