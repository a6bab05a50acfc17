package treasury_test

import (
	"fmt"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// These tests check that batching and the records of cold payouts don't slow down the payouts that don't use them.

func (w *world) orders(name string, count int) {
	for i := range count {
		w.pay(list(fmt.Sprint(name, " ", i), 50_000))
	}
}

// newLimitedWorld returns a world with validators, a daily limit of 1 BTC and the cold addresses "move 0" and "rest".
func newLimitedWorld(t *testing.T) *world {
	cold := map[string]bool{string(market.Script("move 0")): true, string(market.Script("rest")): true}
	w := newWorld(t, options{limits: policy.Limits{Daily: btc, Cold: cold}, validate: always(policy.Approve)})
	w.fund(repeat(10*btc, 8)...)
	return w
}

// propose opens a list and leaves it to the members' policies.
func (w *world) propose(l bitcoin.PayoutList) interface{ IsDecided() bool } {
	return w.Members[0].Open(treasury.Name, proposal(l))
}

// blocksUntilAccepted proposes a list, and returns how many blocks pass until the policies have approved it.
func (w *world) blocksUntilAccepted(l bitcoin.PayoutList) (blocks int) {
	for p := w.propose(l); !p.IsDecided() && blocks < 200; blocks++ {
		w.mine(1)
	}
	return blocks
}

func TestKeepsColdMoveImmediate(t *testing.T) {
	w := newLimitedWorld(t)
	w.orders("order", 3)
	w.pay(list("move", 5*btc))
	w.wantState("move", treasury.Paying)
}

func TestKeepsRestAtTwoBlocks(t *testing.T) {
	w := newLimitedWorld(t)
	w.orders("order", 4)
	w.pay(listWithRest("all"))
	if blocks := w.stepUntilConfirmed("all", 10); blocks > 2 {
		t.Errorf("the remaining balance took %d blocks, want 2", blocks)
	}
}

// TestKeepsASerialClientFast models a program that waits for each broadcast before it sends the next order.
func TestKeepsASerialClientFast(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	w.Unchecked = true
	w.fund(repeat(btc, 40)...)
	var blocks int
	for i := range 30 {
		for l := w.pay(list(fmt.Sprint(i), 50_000)); w.payout(l.PayoutID).State == treasury.Queued; blocks++ {
			w.mine(1)
		}
	}
	var payments int
	for range w.node().wallet.Payments() {
		payments++
	}
	if blocks > 0 {
		t.Errorf("30 orders waited for %d blocks, and took %d transactions", blocks, payments)
	}
}

// TestKeepsSmallOrderAheadOfAFeeRise checks rule treasury-2 for an order that was worth its fee when it was accepted.
func TestKeepsSmallOrderAheadOfAFeeRise(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	w.fund(repeat(btc, 8)...)
	w.setRate(4)
	w.orders("order", 3)
	w.pay(list("small", 2000))
	w.market.Mine(1)
	w.market.SetFeeRate(perVByte(9))
	w.sync()
	w.step(20)
	w.wantState("small", treasury.Confirmed)
}

// TestKeepsCancellationAheadOfAChild checks rule treasury-8 when the payee attaches a small child at the market rate.
func TestKeepsCancellationAheadOfAChild(t *testing.T) {
	for _, count := range []int{10, 100} {
		t.Run(fmt.Sprint(count, " orders"), func(t *testing.T) {
			w := newWorld(t, options{founders: 2})
			w.Unchecked = true
			w.fund(repeat(btc, count+10)...)
			w.setRate(9)
			w.orders("order", count)
			bad := w.pay(list("bad", 25_000))
			if w.payout("bad").State == treasury.Queued {
				w.mine(1)
			}

			original := w.payment("bad").Newest()
			for i, out := range original.Tx.TxOut {
				if out.Value == 25_000 {
					must.Do(t, w.market.Submit(w.market.Child(original.Tx, uint32(i), 200, 200*9)))
				}
			}
			w.cancel("bad")
			w.step(3)
			w.wantUnpaid(bad)
		})
	}
}

// TestKeepsOthersOutOfAPin checks that one payee's pin doesn't delay other orders, as the market rate doubles.
func TestKeepsOthersOutOfAPin(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	w.fund(repeat(btc, 20)...)
	w.setRate(4)
	w.orders("order", 13)
	w.market.MineEmpty(1)
	w.sync()
	tx := w.payment("order 3").Newest().Tx
	must.Do(t, w.market.Pin(wire.OutPoint{Hash: tx.TxHash()}, perVByte(4)))
	w.market.SetFeeRate(perVByte(8))
	if blocks := w.stepUntilConfirmed("order 12", 30); blocks > 4 {
		t.Errorf("another order took %d blocks", blocks)
	}
}

func TestKeepsMixedListsExempt(t *testing.T) {
	for _, l := range []bitcoin.PayoutList{list("move", 5*btc, 70_000), listWithRest("closing", 70_000)} {
		t.Run(l.PayoutID, func(t *testing.T) {
			w := newLimitedWorld(t)
			if p := w.Members[0].Open(treasury.Name, proposal(l)); !p.IsDecided() {
				t.Errorf("the list has the outcome %q", p.Outcome)
			}
		})
	}
}

// TestKeepsWithdrawalsAfterAMixedList covers a list that an earlier release accepted.
func TestKeepsWithdrawalsAfterAMixedList(t *testing.T) {
	cold := map[string]bool{string(market.Script("move 0")): true}
	w := newWorld(t, options{version: 2, limits: policy.Limits{Daily: btc, Cold: cold}})
	w.fund(repeat(10*btc, 8)...)
	w.pay(list("move", 5*btc, 70_000))
	w.mine(1)
	if used := w.node().policy.Used(); used > btc {
		t.Errorf("%v of the limit of %v is used", used, btc)
	}
}

// TestKeepsWorkingAfterACancellation checks rule wallet-19 after the operators canceled a payout in time.
func TestKeepsWorkingAfterACancellation(t *testing.T) {
	for _, next := range []bitcoin.PayoutList{list("withdrawal", 50_000), list("move", 5*btc)} {
		t.Run(next.PayoutID, func(t *testing.T) {
			w := newLimitedWorld(t)
			w.Unchecked = true
			stolen := list("stolen", btc-1000)
			if !w.propose(stolen).IsDecided() {
				t.Fatal("the payout wasn't accepted")
			}
			w.cancel("stolen")
			w.mine(1)
			w.wantUnpaid(stolen)
			if blocks := w.blocksUntilAccepted(next); blocks > wallet.DepositDepth {
				t.Errorf("the next payout waited for %d blocks", blocks)
			}
		})
	}
}

// TestKeepsCanceledColdMovesOutOfTheLimit checks rule policy-6. Only fees may ever count, and nothing may be freed.
func TestKeepsCanceledColdMovesOutOfTheLimit(t *testing.T) {
	for _, l := range []bitcoin.PayoutList{list("move", 5*btc), listWithRest("all")} {
		t.Run(l.PayoutID, func(t *testing.T) {
			w := newLimitedWorld(t)
			w.Unchecked = true
			w.pay(l)
			w.cancel(l.PayoutID)
			for block := range wallet.OutflowBlocks + 2 {
				if used := w.node().policy.Used(); used < 0 || used > 50_000 {
					t.Fatalf("after %d blocks, %v of the limit is used", block, used)
				}
				w.mine(1)
			}
		})
	}
}

// TestKeepsSweepsAfterACancellation checks that a new key still gets the funds after the operators canceled a mistake.
func TestKeepsSweepsAfterACancellation(t *testing.T) {
	w := newLimitedWorld(t)
	w.Unchecked = true
	w.pay(list("mistake", 2*btc))
	w.cancel("mistake")
	w.mine(1)
	w.Admit()

	var blocks int
	for ; len(w.ledger(treasury.KindSweep)) == 0 && blocks < 200; blocks++ {
		w.mine(1)
	}
	if blocks > wallet.DepositDepth+1 {
		t.Errorf("the sweep took %d blocks", blocks)
	}
}
