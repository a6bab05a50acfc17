package hub_test

import (
	"errors"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/modules/approval"
	"github.com/frostfed/frostfed/modules/hub"
	"github.com/frostfed/frostfed/modules/keys"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/test/testutil/level"
)

func (w *world) wantCancellation(id wallet.PaymentID, want wallet.Cancellation) {
	w.t.Helper()
	if p, _ := w.Members[0].App.wallet.Payment(id); p.Cancellation() != want {
		w.t.Fatalf("the cancellation is %q, want %q; waits: %v", p.Cancellation(), want, w.Members[0].Waits())
	}
}

// TestCancelledPaydayCanBeCorrected checks rule P21: neither the payday, nor a will, nor the next payday pays by the
// wrong tables.
func TestCancelledPaydayCanBeCorrected(t *testing.T) {
	params := testParams
	params.RenewAfter, params.Terms.WillDelay = 250, 300
	w := newWorld(t, setup{params: params})
	rewards := []wire.OutPoint{w.reward(btc, weights{"thief": 1}), w.reward(btc, weights{"thief": 1})}
	w.pause(0, 1)
	w.skip(100)
	w.skip(int(params.PaydayEvery)) // the next draft has both rewards
	w.unpause()
	w.sync()
	k, fanOut := w.newKeeper(), w.payments()[0]
	if k.poll(); len(fanOut.Newest().Inputs) != 2 || !w.market.InMempool(fanOut.Newest().TxID) {
		t.Fatal("the mempool has no fan-out with two inputs")
	}
	w.pause(0, 1, 2, 3)
	w.MustDecide(wallet.Name, wallet.CancelProposal(fanOut.ID))
	w.sync()
	w.wantCancellation(fanOut.ID, wallet.CancellationPending)
	w.mine(1)
	w.wantCancellation(fanOut.ID, wallet.CancellationSucceeded)

	w.unpause()
	w.skip(wallet.FinalDepth - 2)
	right := weights{"alice": uint64(btc)}.table()
	if err := w.Members[0].App.reactor.Correct(rewards[0], right); !errors.Is(err, hub.ErrFinal) {
		t.Fatalf("a correction while the fan-out could still confirm: %v, want %v", err, hub.ErrFinal)
	}
	w.mine(2)
	for _, reward := range rewards {
		w.correct(reward, right, 0, 1, 2)
		w.credited[reward] = right
	}
	for range 6 {
		w.skip(int(params.PaydayEvery))
		k.send(w.market)
	}
	w.wantUnpaid("thief")
	w.wantPaid("alice", 2*btc, 1)
	w.wantExactAccounts()
}

// TestCancellationCanLoseToTheFanOut checks rule P21: the payday then runs its course, and its page cannot be stopped.
func TestCancellationCanLoseToTheFanOut(t *testing.T) {
	w := newWorld(t, setup{})
	w.reward(btc, weights{"alice": 1})
	w.skip(99)
	id, original := w.payments()[0].ID, w.market.Mempool()[0]
	w.MustDecide(wallet.Name, wallet.CancelProposal(id))
	w.sync()
	w.mine(1)
	w.reorg(1, original)
	w.wantCancellation(id, wallet.CancellationFailed)
	page := wallet.CancelProposal(w.payments()[0].ID)
	if err := w.Decide(wallet.Name, page).Err; !errors.Is(err, wallet.ErrCannotCancel) {
		t.Errorf("cancelling a page: %v, want %v", err, wallet.ErrCannotCancel)
	}
	w.mine(1)
	w.wantPaid("alice", btc, 1)
	w.wantExactAccounts()
}

// cancelledWorld returns a pool whose only payday has just been cancelled in a block, and its next reward.
func cancelledWorld(t *testing.T) (*world, wire.OutPoint) {
	params := testParams
	params.RenewAfter, params.Terms.WillDelay = 250, 300
	w := newWorld(t, setup{params: params, unchecked: true})
	w.reward(btc, weights{"thief": 1})
	w.skip(10)
	next := w.reward(btc, weights{"alice": 1})
	w.skip(88)
	w.MustDecide(wallet.Name, wallet.CancelProposal(w.payments()[0].ID))
	w.sync()
	w.mine(1)
	return w, next
}

// TestRenewalDoesNotUndoACancellation checks rule P21, when the retirement of a key moves the cancellation's output.
func TestRenewalDoesNotUndoACancellation(t *testing.T) {
	w, _ := cancelledWorld(t)
	w.Rotate()
	w.MustDecide(keys.Name, keys.RetireProposal(w.Members[0].Keys.Keys()[0].Name))
	w.mine(2)
	for range 2 {
		w.skip(int(testParams.PaydayEvery))
		w.mine(2)
	}
	w.wantPaid("alice", btc, 1)
	w.wantUnpaid("thief")
}

// TestVoidDraftDoesNotShortenTheDayForCorrections checks rule P21.
func TestVoidDraftDoesNotShortenTheDayForCorrections(t *testing.T) {
	w, next := cancelledWorld(t)
	w.pause(0, 1)
	w.skip(wallet.FinalDepth - 5)
	w.skip(5)
	w.correct(next, weights{"bob": uint64(btc)}.table(), 0, 1, 2)
	w.unpause()
	w.sync()
	w.mine(3)
	w.wantUnpaid("thief")
}

// TestClosingDoesNotShortenTheDayForCorrections checks rule P21.
func TestClosingDoesNotShortenTheDayForCorrections(t *testing.T) {
	w, _ := cancelledWorld(t)
	w.skip(wallet.FinalDepth)
	w.MustDecide(hub.Name, hub.CloseProposal())
	w.mine(3)
	w.wantUnpaid("thief")
}

// TestOrphanedPaydayCanBeCancelled checks rule W16, for a payday of the carry of a fan-out that leaves its block. That
// fan-out either returns or is replaced.
func TestOrphanedPaydayCanBeCancelled(t *testing.T) {
	level.Need(t, level.CI)
	for _, returns := range []bool{true, false} {
		w := newWorld(t, setup{unchecked: true, limits: approval.Limits{Spend: btc}})
		w.reward(2*btc, weights{"alice": 1})
		w.skip(99)
		first, parent := w.payments()[0].ID, w.market.Mempool()[0]
		w.mine(2)
		w.skipTo(w.hub().NextPayday())
		second := w.payments()[0].ID
		w.reorg(w.market.Depth(parent.TxHash()))
		w.MustDecide(wallet.Name, wallet.CancelProposal(second))
		w.wantCancellation(second, wallet.CancellationPending)
		if returns {
			w.reorg(1, parent)
		} else {
			w.market.Evict(parent.TxHash())
			w.MustDecide(wallet.Name, wallet.CancelProposal(first))
			w.sync()
		}
		w.mine(2)
		w.wantCancellation(second, wallet.CancellationSucceeded)
	}
}
