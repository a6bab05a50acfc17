package poolstate_test

import (
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/spiketest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestBatchDoesNotBidItsBudgetInVain checks rules pool-11 and wallet-13: a batch output's payment only bids a budget
// below the market fee when its fallback payout is about to unlock.
func TestBatchDoesNotBidItsBudgetInVain(t *testing.T) {
	for _, isLong := range []bool{false, true} {
		w := newWorld(t, setup{unchecked: true})
		w.reward(50*8000, equalMiners(50))
		w.skip(99)
		w.mine(1) // the fan-out
		w.market.SetFeeRate(bitcoin.PerVByte(80))
		w.mine(4)
		w.wantWait(0, wallet.WaitAtLimit)
		if isLong {
			w.skip(int(testParams.Terms.FallbackDelay) * 3 / 4)
			if a := w.payments()[0].Newest(); a.Fee() != a.Inputs[0].Value/4 {
				t.Errorf("shortly before its fallback payout opens, the payment bids %v, want its budget", a.Fee())
			}
			continue
		}
		w.market.SetFeeRate(bitcoin.PerVByte(2))
		w.mine(2)
		w.wantPaid("miner0", 8000, 2)
	}
}

// TestShortSpikeCostsLittle checks rules wallet-13, pool-11 and pool-13. Each world has a reward that matures in two
// blocks.
func TestShortSpikeCostsLittle(t *testing.T) {
	level.Need(t, level.CI)
	idle := func(w *world, blocks int) {
		w.market.MineEmpty(blocks)
		w.sync()
	}
	twoBlocks := func(w *world) func() {
		return func() { idle(w, 2) }
	}
	renewalAt := func(age int) func(*world) func() {
		return func(w *world) func() {
			w.pause(0, 1)
			idle(w, age-99)
			return twoBlocks(w)
		}
	}

	setUp := func(t testing.TB) (*world, spiketest.Federation[*app]) {
		params := testParams
		params.RenewAfter = 105 // long before the fallback payout opens
		w := newWorld(t, setup{founders: 2, params: params, unchecked: true})
		w.reward(btc, equalMiners(2))
		w.skip(97)
		return w, spiketest.Federation[*app]{
			Cluster: w.Cluster,
			Market:  w.market,
			Wallet:  w.Members[0].App.wallet,
			Sync:    w.sync,
		}
	}

	payments := []spiketest.Payment[*world]{
		{Kind: poolstate.KindPreparation, Size: 111, Prepare: twoBlocks},
		{Kind: poolstate.KindBatch, Size: 160, Prepare: func(w *world) func() {
			w.skip(2)
			fanOut := w.market.Mempool()
			return func() {
				must.Get(w.market.MineBlock(market.Template{Txs: fanOut, IgnoreMempool: true}))
				w.sync()
			}
		}},
		{Kind: poolstate.KindRenewal, Size: 111, Prepare: renewalAt(105)},
		{Kind: poolstate.KindRenewal, Variant: "before the fallback", IsRace: true, Size: 111, Prepare: renewalAt(150)},
		{Kind: poolstate.KindRenewal, Variant: "of a retired key", IsRace: true, Size: 111,
			Prepare: func(w *world) func() {
				w.Rotate()
				w.MustDecide(keys.Name, keys.RetireProposal(keys.TreasuryPrefix+"1"))
				return twoBlocks(w)
			}},
		{Kind: wallet.KindCancellation, IsRace: true, Size: 111, Prepare: func(w *world) func() {
			w.skip(2)
			return func() {
				w.MustDecide(wallet.Name, wallet.CancelProposal(1))
				w.sync()
			}
		}},
	}

	spiketest.Run(t, setUp, payments)
}
