package treasury_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestLimitCoversWhatLeft checks rules policy-3 and policy-6 against the market, through random payouts,
// cancellations, bumps, reorganizations and restarts. Nobody may count less than the hot payees received within the
// window, or any cold amount.
func TestLimitCoversWhatLeft(t *testing.T) {
	const hot, cold = btc / 100, 5 * btc
	for seed := range uint64(40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			vault := bitcoin.Payee{Script: market.Script("vault"), Amount: cold}
			w := newWorld(t, options{limits: policy.Limits{Cold: map[string]bool{string(vault.Script): true}}})
			w.Unchecked = true
			w.fund(repeat(40*btc, 2+random.IntN(8))...)
			w.mine(10)

			var ids []string
			var scripts [][]byte
			for step := range 60 {
				switch action := random.IntN(12); {
				case action < 5:
					id := fmt.Sprint(step)
					rows := [][]bitcoin.Payee{{vault}, payees(id, hot), append(payees(id, hot), vault)}[random.IntN(3)]
					ids, scripts = append(ids, id), append(scripts, payees(id, hot)[0].Script)
					w.pay(must.Get(bitcoin.NewPayoutList(bitcoin.Regtest, id, rows)))
				case action < 7 && len(ids) > 0:
					w.Decide(treasury.Name, must.Get(treasury.CancelProposal(ids[max(0, len(ids)-1-random.IntN(3))])))
				case action == 7:
					w.market.MineEmpty(1 + random.IntN(2))
				case action == 8:
					for p := range w.node().wallet.Payments() {
						if p.State == wallet.Confirmed && p.MinedIndex > 0 && p.Height+3 > w.market.Height() {
							_ = w.market.Reorg(int(w.market.Height()-p.Height)+1, w.market.Trust(p.Attempts[0].Tx))
							break
						}
					}
				case action == 9:
					w.Members[random.IntN(4)].Restart()
				default:
					w.market.Mine([]int{1, 1, 1, 7, 60}[random.IntN(5)])
				}
				w.sync()

				var left bitcoin.Sat
				for _, script := range scripts {
					for _, txo := range w.market.Received(script) {
						if txo.Height+wallet.OutflowBlocks > w.market.Height() {
							left += txo.Value
						}
					}
				}
				for _, m := range w.Members {
					if used := m.App.policy.Used(); used < left || used >= cold {
						t.Fatalf("step %d: %v counts %v, and %v left", step, m, used, left)
					}
				}
			}
		})
	}
}
