package hub_test

import (
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/test/sim/market"
)

// TestPageDoesNotBidItsBudgetInVain checks rules P11 and W13: only the approach of its will makes a page bid a budget
// that is below the market's fee.
func TestPageDoesNotBidItsBudgetInVain(t *testing.T) {
	for _, isLong := range []bool{false, true} {
		w := newWorld(t, setup{unchecked: true})
		w.reward(50*8000, equalMiners(50))
		w.skip(99)
		w.mine(1) // the fan-out
		w.market.SetFeeRate(bitcoin.PerVByte(80))
		w.mine(4)
		w.wantWait(0, wallet.WaitAtLimit)
		if isLong {
			w.skip(int(testParams.Terms.WillDelay) * 3 / 4)
			if a := w.payments()[0].Newest(); a.Fee() != a.Inputs[0].Value/4 {
				t.Errorf("shortly before its will opens, a page bids %v, want its budget", a.Fee())
			}
			continue
		}
		w.market.SetFeeRate(bitcoin.PerVByte(2))
		w.mine(2)
		w.wantPaid("miner0", 8000, 2)
	}
}

// TestPageWaitsOutAShortSpike checks rules P11 and W13, for a page that begins in a spike which its budget could pay.
func TestPageWaitsOutAShortSpike(t *testing.T) {
	spike := bitcoin.PerVByte(40)
	for name, c := range map[string]struct {
		next        func(*world)
		least, most bitcoin.Sat
	}{
		"the spike ends":  {func(w *world) { w.market.SetFeeRate(bitcoin.PerVByte(2)) }, 7840, 8000},
		"the spike lasts": {func(w *world) { w.skip(wallet.SpikeBlocks) }, 6000, 7000},
		"operators bump": {func(w *world) {
			w.MustDecide(wallet.Name, wallet.BumpProposal(w.payments()[0].ID, spike))
		}, 6000, 7000},
	} {
		w := newWorld(t, setup{unchecked: true})
		w.reward(50*8000, equalMiners(50))
		w.skip(99)
		w.market.Mine(1) // the fan-out
		w.market.SetFeeRate(spike)
		w.mine(4)
		w.wantUnpaid("miner0")
		w.wantWait(0, wallet.WaitAtLimit)
		c.next(w)
		w.mine(3)
		if got := w.market.Balance(market.Script("miner0")); got < c.least || got > c.most {
			t.Errorf("%s: the miner has %v, want %v to %v", name, got, c.least, c.most)
		}
	}
}
