//go:build legacy

package federation

import (
	"testing"

	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// A stranger sends many coins to the federation that are worth less than it costs to spend them,
// or hardly more. The next transition is paid all the same, at the highest fee of the terms, and
// nobody proposes to move the rest at a loss.
func TestDustEndsNoEpoch(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	rate := w.charter.Terms.MaxFeeRate
	for _, p := range w.people {
		w.settle(p, p.core.FeeRate(w.Now, rate))
	}
	script := w.address(w.people[0], "epoch-0").Script
	var paid []wire.OutPoint
	for _, value := range []int64{330, int64(bitcoin.InputFee(rate)) + 1} {
		tx := wire.NewMsgTx(2)
		tx.AddTxIn(&wire.TxIn{PreviousOutPoint: w.purse[0], Sequence: wire.MaxTxInSequenceNum, Witness: wire.TxWitness{{txscript.OP_TRUE}}})
		w.purse = w.purse[1:]
		for range 40 {
			tx.AddTxOut(wire.NewTxOut(value, script))
		}
		tx.AddTxOut(wire.NewTxOut(1_000_000-40*value-20_000, anyone))
		w.must(w.chain.Submit(t.Context(), tx))
		paid = append(paid, wire.OutPoint{Hash: tx.TxHash()})
	}
	w.mine(1)
	w.do(w.people[1], func(c *Core) (Effects, error) { return c.Renew(w.Now) })
	w.until("epoch 1 acts", 20, func() bool { return w.acts(1) })
	w.until("the old shares are gone", 20, func() bool { return w.forgotten(0) })
	if at := w.output(paid[0], w.height()).SpentAt; at != 0 {
		t.Errorf("dust was taken along at a loss in block %d", at)
	}
	if at := w.output(paid[1], w.height()).SpentAt; at == 0 {
		t.Error("coins that pay for themselves were left behind")
	}
}
