package treasury_test

import (
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/approval"
	"github.com/frostfed/frostfed/modules/treasury"
	"github.com/frostfed/frostfed/modules/wallet"
)

// TestSweepOfAnOlderKeyKeepsItsValueInASpike checks rules T11 and W13: the sweep follows the market at once only if
// that is cheap, and never for more than a quarter of its value.
func TestSweepOfAnOlderKeyKeepsItsValueInASpike(t *testing.T) {
	const market = 100 * 111
	for value, want := range map[bitcoin.Sat][2]bool{btc: {true, true}, 50_000: {false, true}, 12_000: {}} {
		w, old := rotatedWorld(t, options{})
		w.Unchecked = true
		w.fundAt(old, value)
		w.setRate(100)
		for i, blocks := range []int{4, wallet.SpikeBlocks} {
			w.mine(blocks)
			if sweep, _ := w.node().wallet.Payment(1); (sweep.Newest().Fee() >= market) != want[i] {
				t.Errorf("after %d blocks the sweep of %v bids %v; want the market's fee: %t",
					blocks, value, sweep.Newest().Fee(), want[i])
			}
		}
	}
}

// TestConsolidationFollowsASpikeOnlyForAPayout checks rule T11.
func TestConsolidationFollowsASpikeOnlyForAPayout(t *testing.T) {
	w := newWorld(t, options{})
	w.Unchecked = true
	w.fund(repeat(300_000, treasury.ManyUTXOs+1)...)
	w.setRate(100)
	w.step(3)
	if open := w.node().wallet.Unconfirmed(treasury.Name); len(open) != 1 || len(open[0].Attempts) != 1 {
		t.Fatalf("%d payments are unconfirmed, want the consolidation with its first attempt", len(open))
	}
	w.pay(list("large", btc/2))
	w.stepUntilConfirmed("large", 5)
}

// TestSweepAboveTheFeeLimitIsReported checks rules V2 and T12.
func TestSweepAboveTheFeeLimitIsReported(t *testing.T) {
	w := newWorld(t, options{limits: approval.Limits{Fee: 1}})
	w.fund(btc)
	w.Rotate()
	if waits := w.Members[0].Waits(); len(waits) != 1 || waits[0].Reason != approval.WaitRefused {
		t.Errorf("waits = %v, want the refused sweep", waits)
	}
}

// TestLateApprovalConsolidatesNothingInASpike checks rule T11.
func TestLateApprovalConsolidatesNothingInASpike(t *testing.T) {
	w := newWorld(t, options{validate: always(approval.Later)})
	w.Unchecked = true
	w.fund(repeat(300_000, treasury.ManyUTXOs+1)...)
	draft := w.Proposals(treasury.Name)[0]
	if w.setRate(100); draft.IsOpen() {
		t.Error("the draft of a consolidation is open at 100 sat/vB, want it withdrawn")
	}
}

// TestConsolidationIgnoresAPayoutThatWaitsForOtherChange checks rule T11.
func TestConsolidationIgnoresAPayoutThatWaitsForOtherChange(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	w.Unchecked = true
	w.fund(append(repeat(30_000, treasury.ManyUTXOs), btc)...)
	w.pay(list("first", btc/10))
	w.pay(list("second", btc/10))
	w.setRate(80)
	w.stepUntilConfirmed("second", 5)
	if sweep, _ := w.node().wallet.Payment(1); len(sweep.Attempts) != 1 {
		t.Errorf("the consolidation bids %v, want its first fee of %v", sweep.Newest().Fee(), sweep.Attempts[0].Fee())
	}
}

// TestLateVoteDoesNotSweepInASpike checks rules T11 and W13: the member with the deciding vote chooses the moment.
func TestLateVoteDoesNotSweepInASpike(t *testing.T) {
	w, old := rotatedWorld(t, options{validate: always(approval.Later)})
	w.fundAt(old, repeat(30_000, 10)...)
	w.setRate(100)
	w.Approve(w.Proposals(treasury.Name)[0])
	w.mine(4)
	w.setRate(2)
	w.step(2)
	if sweeps := w.ledger(treasury.KindSweep); len(sweeps) != 1 || sweeps[0].Fee > 3000 {
		t.Errorf("sweeps = %+v, want one that costs at most 1 %%", sweeps)
	}
}

// TestCancelledSweepKeepsItsValueInASpike checks rule T11. No payout waits for the stuck cancellation.
func TestCancelledSweepKeepsItsValueInASpike(t *testing.T) {
	w, old := rotatedWorld(t, options{})
	w.fundAt(old, 12_000)
	w.setRate(100)
	w.MustDecide(wallet.Name, wallet.CancelProposal(1))
	w.pay(listWithRest("all"))
	w.step(4)
	w.wantState("all", treasury.Confirmed)
	w.setRate(2)
	w.step(1)
	if got := w.ledger(wallet.KindCancellation); len(got) != 1 || got[0].Fee > 3000 {
		t.Errorf("cancellations = %+v, want one that costs at most a quarter", got)
	}
}
