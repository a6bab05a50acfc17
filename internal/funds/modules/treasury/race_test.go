package treasury_test

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// spendOnwards lets the first payee of a payout spend its unconfirmed output.
func (w *world) spendOnwards(l bitcoin.PayoutList, fee bitcoin.Sat) {
	w.t.Helper()
	a := w.payment(l.PayoutID).Newest()
	payee := l.Payees[0]
	index := slices.IndexFunc(a.Tx.TxOut, func(out *wire.TxOut) bool { return bytes.Equal(out.PkScript, payee.Script) })
	child := w.market.Spend([]wire.OutPoint{{Hash: a.TxID, Index: uint32(index)}},
		market.Output(market.Script("onwards"), payee.Amount-fee))
	child.Version = a.Tx.Version
	if err := w.market.Submit(w.market.Trust(child)); err != nil {
		w.t.Fatal(err)
	}
}

// TestCancellationOutbidsAnOrdinaryChild checks rule wallet-16: the cancellation wins the very next block.
func TestCancellationOutbidsAnOrdinaryChild(t *testing.T) {
	const childSize = 154 // one input and two outputs
	for _, c := range []struct {
		rate      float64
		childRate bitcoin.Sat
	}{{0.1, 5}, {2, 10}, {100, 120}} {
		for _, isBatched := range []bool{false, true} {
			t.Run(fmt.Sprintf("%v sat/vB, batched: %t", c.rate, isBatched), func(t *testing.T) {
				w := steadyAt(t, perVByte(c.rate), options{}, 1000)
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

// TestRefusedCancellationAdvisesABumpThatWins checks rules wallet-5 and wallet-20, during a pause. The cancellation of
// the large payout has a rate above fee_max from the start, because it must outbid the payout's whole fee.
func TestRefusedCancellationAdvisesABumpThatWins(t *testing.T) {
	advice := regexp.MustCompile(`bump payment 1 to (\d+) sat/vB`)
	for _, rows := range []int{1, 200} {
		w := steadyAt(t, perVByte(10), options{}, btc)
		wrong := w.pay(list("wrong", repeat(100_000, rows)...))
		w.spendOnwards(wrong, 30_000)

		for _, m := range w.Members {
			m.Pause("incident")
		}
		w.cancel("wrong")
		w.wantWait("wrong", wallet.WaitRefused, "bump payment 1 to")

		rate := must.Get(strconv.ParseInt(advice.FindStringSubmatch(w.waits("wrong")[0].Until)[1], 10, 64))
		p := w.payment("wrong")
		outbid := int64(p.Attempts[0].Fee()) / p.Newest().Weight().VBytes()
		tooHigh := w.node().chain.FeeMax() + bitcoin.PerVByte(outbid+1)
		if err := w.Decide(wallet.Name, wallet.BumpProposal(1, tooHigh)).Err; !errors.Is(err, wallet.ErrRate) {
			t.Errorf("a bump to %v: %v, want %v", tooHigh, err, wallet.ErrRate)
		}

		w.MustDecide(wallet.Name, wallet.BumpProposal(1, bitcoin.PerVByte(rate)))
		w.wantWait("wrong", treasury.WaitReplaced, "")
		w.step(1)
		w.wantCancellation("wrong", wallet.CancellationSucceeded)
	}
}

// TestPartlyCanceledPayoutWaitsForItsLastBlock checks rule treasury-12 for a payout that is still paying although it
// has nothing left to confirm: its first rows won the race, and the cancellation removed the others from the queue.
func TestPartlyCanceledPayoutWaitsForItsLastBlock(t *testing.T) {
	w := steadyAt(t, perVByte(2), options{}, btc)
	w.pay(list("wrong", repeat(10_000, 300)...))
	original := w.payment("wrong").Newest()
	w.cancel("wrong")
	w.mineTx(original.Tx)

	last := w.market.Height() + wallet.FinalDepth - 1
	w.wantState("wrong", treasury.Paying)
	w.wantWait("wrong", treasury.WaitReplaced, fmt.Sprintf("block %d finalizes %v", last, original.TxID))

	w.mine(wallet.FinalDepth - 2)
	w.wantState("wrong", treasury.Paying)
	w.mine(1)
	w.wantState("wrong", treasury.PartlyPaid)
	if waits := w.waits("wrong"); len(waits) > 0 {
		t.Errorf("the final payout waits for %v", waits)
	}
}

// TestOperatorsCanBumpAPaymentPinnedByItsOwnChild checks the limit of the ceiling in rule wallet-13. A reorganization
// returns a payment to the mempool together with the large payment that spends its change, and neither pays enough.
func TestOperatorsCanBumpAPaymentPinnedByItsOwnChild(t *testing.T) {
	w := steadyAt(t, perVByte(1), options{}, btc)
	parent := w.pay(list("parent", 100_000))
	w.mine(1)
	child := w.pay(list("child", repeat(10_000, 200)...))

	w.market.SetFeeRate(perVByte(2))
	must.Do(t, w.market.Reorg(1))
	w.step(30)
	w.wantWait("parent", wallet.WaitAtLimit, "insufficient fee")
	w.wantWait("parent", wallet.WaitAtLimit, "the ceiling")
	w.wantWait("child", wallet.WaitReorganized, "")

	w.MustDecide(wallet.Name, wallet.BumpProposal(w.payment("parent").ID, perVByte(100)))
	w.step(1)
	w.wantPaid(parent)

	w.mine(wallet.FinalDepth - 2)
	w.wantWait("child", wallet.WaitReorganized, "finalizes the conflict")
	w.step(2)
	w.wantPaid(child)
}

// TestCancellationDropsInputsOnlyIfFeesHaveRisen checks rule treasury-4, after a pause longer than SpikeBlocks.
func TestCancellationDropsInputsOnlyIfFeesHaveRisen(t *testing.T) {
	for rate, want := range map[int64]int{30: 6, 400: 1} {
		w := steadyAt(t, perVByte(20), options{}, repeat(btc, 6)...)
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
