package bonds_test

import (
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/bonds"
)

// TestShortSpikeDoesNotEmptyTheFeeReserve checks rules B9 and W13: a renewal that has time to spare waits, whether or
// not the reserve could pay the market's fee.
func TestShortSpikeDoesNotEmptyTheFeeReserve(t *testing.T) {
	w := newBonded(t, 4, func(p *bonds.Params) { p.Delay = 100 })
	before := w.app().bonds.Reserve()
	w.mine(int(before.RenewalHeight - w.market.Height()))
	w.pending()
	for _, rate := range []int64{450, 450, 100, 100, 2, 2, 2} {
		w.market.SetFeeRate(bitcoin.PerVByte(rate))
		w.mine(1)
	}
	if fee := before.Value - w.app().bonds.Reserve().Value; fee == 0 || fee > 2*before.RenewalFee {
		t.Errorf("the renewal took %v of %v, want about %v", fee, before.Value, before.RenewalFee)
	}
}
