package poolstate_test

import (
	"testing"
	"time"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/history"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
)

// wantNextPayday checks the verdict of a member that knows of no pauses, and returns it.
func (w *world) wantNextPayday(state history.Timing, reason history.Reason) history.NextPayday {
	w.t.Helper()
	got := w.view().NextPayday(time.Time{})
	if got.State != state || got.Reason != reason {
		w.t.Fatalf("at block %d, the next payday is %+v, want %q and %q", w.market.Height(), got, state, reason)
	}
	return got
}

// wantProposalAsScheduled checks that the next payday is proposed at exactly the announced height.
func (w *world) wantProposalAsScheduled(reason history.Reason) {
	w.t.Helper()
	height := w.wantNextPayday(history.Scheduled, reason).Height
	before := count[poolstate.PaydayProposed](w)
	w.skipTo(height - 1)
	if count[poolstate.PaydayProposed](w) != before {
		w.t.Fatalf("a payday was proposed before block %d", height)
	}
	w.skipTo(height)
	if count[poolstate.PaydayProposed](w) == before {
		w.t.Fatalf("no payday was proposed at block %d", height)
	}
}

var period = bitcoin.Height(testParams.PaydayEvery)

// TestPaydaysAreProposedAsScheduled checks rule pool-22.
func TestPaydaysAreProposedAsScheduled(t *testing.T) {
	w := newWorld(t, setup{founders: 2, unchecked: true})
	w.wantNextPayday(history.NotScheduled, "")

	// First the reward's maturity decides, then the period, and then maturity again.
	for _, gap := range []int{0, 1, int(period) - 10} {
		w.skip(gap)
		w.reward(btc, weights{"alice": 1})
		w.wantProposalAsScheduled("")
		w.wantNextPayday(history.Due, history.ReasonConfirming)
		w.mine(2)
		w.wantNextPayday(history.NotScheduled, "")
	}
}

func TestPaydayIsOverdueTwoPeriodsAfterARewardMatures(t *testing.T) {
	w := newWorld(t, setup{founders: 2, unchecked: true})
	w.reward(btc, weights{"alice": 1})
	overdueAt := w.market.Height() + 99 + 2*period
	w.pause(0, 1)

	// Proposals keep expiring, and the reward may be renewed, but neither resets the clock.
	w.skipTo(overdueAt - 1)
	if got := w.view().NextPayday(time.Time{}); got.State == history.Overdue {
		t.Fatalf("one block early, the next payday is %+v", got)
	}
	w.skipTo(overdueAt)
	if got := w.view().NextPayday(time.Time{}); got.State != history.Overdue || got.OverdueBlocks != 1 {
		t.Fatalf("the next payday is %+v, want it to be overdue by one block", got)
	}
}

func TestSmallBalancesAreNeverOverdue(t *testing.T) {
	w := newWorld(t, setup{founders: 2, unchecked: true})
	w.reward(btc, weights{"alice": 99_999, "tiny": 1})
	w.skip(99)
	w.mine(2)
	w.wantProgress(poolstate.StatePaid, history.Paid)

	w.wantNextPayday(history.NotScheduled, history.ReasonFees)
	w.skip(int(3 * period))
	w.wantNextPayday(history.NotScheduled, history.ReasonFees)

	// They don't bring the date forward either.
	w.reward(btc, weights{"alice": 1})
	if got, want := w.wantNextPayday(history.Scheduled, "").Height, w.market.Height()+99; got != want {
		t.Errorf("the next payday is at block %d, want %d, when the reward matures", got, want)
	}
}

func TestOnlyTheRewardsThatALimitHoldsBackArePartlyPaid(t *testing.T) {
	w := newWorld(t, setup{founders: 2, unchecked: true, limits: policy.Limits{Spend: btc}})
	w.reward(btc/2, weights{"alice": 99_999, "tiny": 1})
	w.skip(99)
	w.mine(2)
	w.reward(3*btc/2, weights{"alice": 1, "bob": 1})
	w.skip(99)
	w.mine(2)
	w.wantProgress(poolstate.StatePaid, history.PartlyPaid, history.Paid)

	// The next proposal is within the limit, but nothing changes until it has been paid.
	w.pause(0, 1)
	w.wantProposalAsScheduled(history.ReasonLimit)
	w.wantProgress(poolstate.StateProposed, history.PartlyPaid, history.Paid)
	if got, want := w.view().Schedule.OverdueAt, w.market.Height()+period+1; got != want {
		t.Errorf("the held balances are overdue at block %d, want %d", got, want)
	}

	w.unpause()
	w.sync()
	w.mine(2)
	w.wantProgress(poolstate.StatePaid, history.Paid, history.Paid)
}

func TestHeldBackRewardStaysPartlyPaidAfterACancellation(t *testing.T) {
	w := newWorld(t, setup{founders: 2, unchecked: true, limits: policy.Limits{Spend: btc}})
	w.reward(3*btc, weights{"alice": 1})
	w.skip(99)
	w.mine(2)
	w.wantProposalAsScheduled(history.ReasonLimit)

	w.MustDecide(wallet.Name, wallet.CancelProposal(w.payments()[0].ID))
	w.sync()
	w.mine(1)
	w.wantProgress(poolstate.StateCanceled, history.PartlyPaid)
	w.skip(2 * wallet.FinalDepth)
	if got := w.view().PastRewards()[0].State; got != history.PartlyPaid {
		t.Errorf("once the cancellation is final, the reward is %s", got)
	}
}

func TestCanceledPaydayExplainsItsReservedRewards(t *testing.T) {
	w := newWorld(t, setup{founders: 2, unchecked: true})
	w.reward(2*btc, weights{"alice": 1})
	smaller := w.reward(btc, weights{"alice": 1})
	w.skip(100)
	w.MustDecide(wallet.Name, wallet.CancelProposal(w.payments()[0].ID))
	w.sync()
	w.mine(1)
	w.correct(smaller, w.credited[smaller], 0, 1)

	got := w.wantNextPayday(history.Scheduled, history.ReasonReserved).Height
	if want := w.market.Height() + 99; got != want {
		t.Errorf("the next payday is at block %d, want %d", got, want)
	}
}

func TestUndecidedRewardIsOnlyOverdueIfNothingElseIsBeingPaid(t *testing.T) {
	w := newWorld(t, setup{founders: 2, unchecked: true})
	w.mineReward(btc)
	w.skip(99)
	w.wantNextPayday(history.Held, history.ReasonUndecided)
	w.skip(int(2 * period))
	w.wantNextPayday(history.Overdue, history.ReasonUndecided)

	w.reward(btc, weights{"alice": 1})
	w.wantProposalAsScheduled(history.ReasonUndecided)
}

// wantCredit checks an account's only credit.
func (w *world) wantCredit(name string, amount bitcoin.Sat, unknown history.Unknown) {
	w.t.Helper()
	got := activity(w.view(), account(name), history.KindCredit)
	if len(got) != 1 || got[0].Amount != amount || got[0].Unknown != unknown {
		w.t.Fatalf("%s's credits are %+v, want one of %d sat (%q)", name, got, amount, unknown)
	}
}

func TestCreditFollowsTheTableThatWasPaid(t *testing.T) {
	for _, originalWins := range []bool{false, true} {
		w := newWorld(t, setup{founders: 2, unchecked: true})
		reward := w.reward(btc, weights{"alice": 1, "bob": 1})
		w.wantCredit("alice", btc/2, "")
		w.skip(99)
		original := w.market.Mempool()[0]

		w.MustDecide(wallet.Name, wallet.CancelProposal(w.payments()[0].ID))
		w.sync()
		w.wantCredit("alice", 0, history.Undecided)
		w.mine(1)
		w.correct(reward, weights{"alice": 25e6, "bob": 75e6}.table(), 0, 1)
		w.wantCredit("alice", btc/4, "")

		want := btc / 4
		if originalWins {
			want = btc / 2
			w.reorg(1, original)
		} else {
			w.skip(int(period))
		}
		w.mine(4)
		w.wantCredit("alice", want, "")
		w.wantPaid("alice", want, 1)

		w.skip(2 * wallet.FinalDepth)
		if _, ok := w.view().Splits[reward]; ok {
			t.Fatal("the state still has the reward")
		}
		w.wantCredit("alice", want, "")
	}
}
