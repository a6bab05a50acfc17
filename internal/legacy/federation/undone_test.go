//go:build legacy

package federation

import (
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
)

// A reorganisation lets a payer take back its coin, from which a list was paid, and from the
// change another one. Both are paid from another coin once no reorganisation is expected to
// bring the first back, and not before.
func TestPaymentTakenBack(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("main")
	script := w.address(0, "main").Script
	coin := w.deposit(script, 1_000_000)
	fork := len(w.blocks)
	w.mine(nil, 0, coin)
	first, second := payouts(t, "week 1", 3, 10_000), payouts(t, "week 2", 3, 20_000)
	w.addList(first, 0, 1, 2, 3)
	w.mineSigned(0)
	w.wantState(w.addList(second, 0, 1, 2, 3), StateSigned)

	for len(w.blocks) > fork {
		w.unmine()
	}
	taken := wire.NewMsgTx(2)
	taken.AddTxIn(coin.TxIn[0])
	taken.AddTxOut(wire.NewTxOut(1, []byte{0x51}))
	w.mine(nil, 0, taken, w.deposit(script, 2_000_000))
	w.bury(treasury.Final - 2)
	for i := range w.cores { // what they remember is on disk
		w.kill(i)
		w.start(i)
	}
	w.run()
	if live := w.cores[2].acting.log.state.Live(); len(live) != 2 {
		t.Fatalf("%d transactions, though the first two could still confirm", len(live))
	}
	w.bury(1)
	w.mineSigned(3)
	w.mineSigned(3)
	if w.paid(first) != 1 || w.paid(second) != 1 {
		t.Errorf("paid %d and %d times", w.paid(first), w.paid(second))
	}
}
