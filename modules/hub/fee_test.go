package hub_test

import (
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/wallet"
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
