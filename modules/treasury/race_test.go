package treasury_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/test/sim/market"
)

// spendOnwards lets the first payee of a payout spend its unconfirmed output.
func (w *world) spendOnwards(l bitcoin.PayoutList, fee bitcoin.Sat) {
	w.t.Helper()
	a, payee := w.payment(l.PayoutID).Newest(), l.Payees[0]
	index := slices.IndexFunc(a.Tx.TxOut, func(out *wire.TxOut) bool { return bytes.Equal(out.PkScript, payee.Script) })
	child := w.market.Spend([]wire.OutPoint{{Hash: a.TxID, Index: uint32(index)}},
		market.Output(market.Script("onwards"), payee.Amount-fee))
	child.Version = a.Tx.Version
	if err := w.market.Submit(w.market.Trust(child)); err != nil {
		w.t.Fatal(err)
	}
}

// TestCancellationOutbidsAnOrdinaryChild checks rule W16: the cancellation wins the very next block.
func TestCancellationOutbidsAnOrdinaryChild(t *testing.T) {
	const childSize = 154 // one input and two outputs
	for _, c := range []struct {
		rate      float64
		childRate bitcoin.Sat
	}{{0.1, 5}, {2, 10}, {100, 120}} {
		for _, isBatched := range []bool{false, true} {
			t.Run(fmt.Sprintf("%v sat/vB, batched: %t", c.rate, isBatched), func(t *testing.T) {
				w := calmAt(t, perVByte(c.rate), options{}, 1000)
				var right bitcoin.PayoutList
				if isBatched {
					right = w.pay(list("right", btc/10))
				}
				wrong := w.pay(list("wrong", btc/5))
				w.fund(btc)
				w.spendOnwards(wrong, childSize*c.childRate)
				w.cancel("wrong")
				w.step(1)
				w.wantCancellation("wrong", wallet.CancellationSucceeded)
				w.wantUnpaid(wrong)
				w.wantPaid(right)
			})
		}
	}
}

// TestCancellationDropsInputsOnlyIfFeesHaveRisen checks rule T4, after a pause that has outlasted SpikeBlocks.
func TestCancellationDropsInputsOnlyIfFeesHaveRisen(t *testing.T) {
	for rate, want := range map[int64]int{30: 6, 400: 1} {
		w := calmAt(t, perVByte(20), options{}, repeat(btc, 6)...)
		w.pay(list("wrong", 5*btc))
		for _, m := range w.Members {
			m.Pause("incident")
		}
		w.setRate(rate)
		w.mine(wallet.SpikeBlocks)
		w.cancel("wrong")
		if got := len(w.payment("wrong").Newest().Inputs); got != want {
			t.Errorf("at %d sat/vB the cancellation has %d inputs, want %d", rate, got, want)
		}
	}
}
