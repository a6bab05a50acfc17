package bonds_test

import (
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/sim/market"
)

// TestDustDoesNotMakeBlocksCostMore checks rule chain-8 for a deposit address. Allocations stand in for time.
func TestDustDoesNotMakeBlocksCostMore(t *testing.T) {
	const count = 500
	w := newBonded(t, 2)
	w.Unchecked = true
	cost := func() float64 { return testing.AllocsPerRun(3, func() { w.mine(1) }) }
	before := cost()
	for _, value := range []bitcoin.Sat{330, 1000} { // ignored, and not worth its return
		w.market.PayMany(slices.Repeat([]*wire.TxOut{market.Output(w.address(w.Members[0]).Script, value)}, count)...)
		w.mine(6)
		if after := cost(); after > before+count {
			t.Errorf("%d outputs of %v take a block from %v to %v allocations", count, value, before, after)
		}
	}
}
