package treasury_test

import (
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/spiketest"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

// TestSweepPaysAtMostAQuarter checks rule treasury-11 while high fees last.
func TestSweepPaysAtMostAQuarter(t *testing.T) {
	const market = 100 * 111
	for value, want := range map[bitcoin.Sat]bool{50_000: true, 12_000: false} {
		w, old := rotatedWorld(t, options{})
		w.Unchecked = true
		w.fundAt(old, value)

		w.setRate(100)
		w.mine(wallet.SpikeBlocks)
		if sweep, _ := w.node().wallet.Payment(1); (sweep.Newest().Fee() >= market) != want {
			t.Errorf("the sweep of %v bid %v; want the market's fee: %t", value, sweep.Newest().Fee(), want)
		}
	}
}

// TestConsolidationFollowsTheMarketOnlyForAPayout checks rule treasury-11.
func TestConsolidationFollowsTheMarketOnlyForAPayout(t *testing.T) {
	level.Need(t, level.CI)
	w := newWorld(t, options{})
	w.Unchecked = true
	w.fund(repeat(300_000, treasury.ManyUTXOs+1)...)

	w.setRate(10)
	w.step(3)
	if open := w.node().wallet.Unconfirmed(treasury.Name); len(open) != 1 || len(open[0].Attempts) != 1 {
		t.Fatalf("%d payments are unconfirmed, want the consolidation with its first attempt", len(open))
	}

	w.pay(list("large", btc/2))
	w.stepUntilConfirmed("large", 5)
}

// TestLateApprovalConsolidatesNothingInASpike checks rule treasury-11.
func TestLateApprovalConsolidatesNothingInASpike(t *testing.T) {
	w := newWorld(t, options{validate: always(policy.RetryLater)})
	w.Unchecked = true
	w.fund(repeat(300_000, treasury.ManyUTXOs+1)...)
	sweep := w.Proposals(treasury.Name)[0]

	w.setRate(100)
	if sweep.IsOpen() {
		t.Error("the proposal of a consolidation is open at 100 sat/vB, want it withdrawn")
	}
}

// TestExpensiveConsolidationIsProposedOnlyForAPayout checks that a consolidation doesn't wait for low fees while a
// payout needs it, and is withdrawn if that payout is canceled (spec treasury-11).
func TestExpensiveConsolidationIsProposedOnlyForAPayout(t *testing.T) {
	w := newWorld(t, options{founders: 2, validate: always(policy.RetryLater)})
	w.setRate(5)
	w.fund(repeat(btc, treasury.MaxInputs+1)...)
	w.pay(list("large", treasury.MaxInputs*btc))
	sweep := w.SystemProposals(treasury.Name)[0]

	w.mine(1)
	if !sweep.IsOpen() {
		t.Fatalf("the proposal was %s while the payout still needed it", sweep.Outcome)
	}

	w.cancel("large")
	if sweep.IsOpen() {
		t.Error("the proposal is still open after the payout was canceled")
	}
}

// TestSweepProposalIsWithdrawnWhileItCostsOverAQuarter checks that rising fees postpone a sweep, and that this doesn't
// count as a refusal (spec treasury-11).
func TestSweepProposalIsWithdrawnWhileItCostsOverAQuarter(t *testing.T) {
	vote := policy.RetryLater
	w, old := rotatedWorld(t, options{validate: func(policy.Validate) policy.Vote { return vote }})
	w.fundAt(old, 4000)
	sweep := w.SystemProposals(treasury.Name)[0]

	w.setRate(10)
	if sweep.IsOpen() {
		t.Error("the proposal to sweep 4,000 sat is still open at 10 sat/vB")
	}

	vote = policy.Approve
	w.setRate(2)
	w.mine(1)
	w.wantAllAtCurrentKey(2)
}

// TestConsolidationIgnoresAPayoutThatWaitsForOtherChange checks rule treasury-11.
func TestConsolidationIgnoresAPayoutThatWaitsForOtherChange(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	w.Unchecked = true
	w.fund(append(repeat(30_000, treasury.ManyUTXOs), btc)...)
	w.pay(list("first", btc/10))
	w.pay(list("second", btc/10))

	w.setRate(10)
	w.stepUntilConfirmed("second", 5)
	if sweep, _ := w.node().wallet.Payment(1); len(sweep.Attempts) != 1 {
		t.Errorf("the consolidation bid %v, want its first fee of %v", sweep.Newest().Fee(), sweep.Attempts[0].Fee())
	}
}

// TestCanceledSweepKeepsItsValueAtHighFees checks rule treasury-11. No payout is waiting for the stuck cancellation.
func TestCanceledSweepKeepsItsValueAtHighFees(t *testing.T) {
	w, old := rotatedWorld(t, options{})
	w.fundAt(old, 12_000)
	w.setRate(100)
	w.mine(wallet.SpikeBlocks)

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

// TestShortSpikeCostsLittle checks rules wallet-13, treasury-4 and treasury-11.
func TestShortSpikeCostsLittle(t *testing.T) {
	level.Need(t, level.CI)
	withDust := append(repeat(1200, 10), btc)
	pay := func(l bitcoin.PayoutList) func(*world) func() {
		return func(w *world) func() {
			w.fund(withDust...)
			return func() { w.pay(l) }
		}
	}
	sweep := func(w *world) func() {
		w.fund(withDust...)
		w.Rotate()
		return func() { w.Approve(w.Proposals(treasury.Name)[0]) }
	}

	newFederation := func(t testing.TB) (*world, spiketest.Federation[*node]) {
		w := newWorld(t, options{founders: 2, validate: always(policy.RetryLater)})
		w.Unchecked = true
		return w, spiketest.Federation[*node]{
			Cluster: w.Cluster,
			Market:  w.market,
			Wallet:  w.node().wallet,
			Sync:    w.sync,
		}
	}

	payments := []spiketest.Payment[*world]{
		{Kind: treasury.KindPayout, Size: 200, Prepare: pay(list("a", btc/10))},
		{Kind: treasury.KindPayout, Variant: "of the rest", Size: 111, Prepare: pay(listWithRest("a"))},
		{Kind: treasury.KindSweep, Size: 111, Prepare: sweep},
		{
			Kind:    treasury.KindSweep,
			Variant: "of a retired key",
			IsRace:  true,
			Size:    111,
			Prepare: func(w *world) func() {
				begin := sweep(w)
				w.retire(1)
				return begin
			},
		},
		{
			Kind:    wallet.KindCancellation,
			Variant: "of a sweep",
			IsRace:  true,
			Size:    111,
			Prepare: func(w *world) func() {
				sweep(w)()
				return func() { w.MustDecide(wallet.Name, wallet.CancelProposal(1)) }
			},
		},
		{
			Kind:    wallet.KindCancellation,
			Variant: "of a payout",
			IsRace:  true,
			Size:    145, // also outbids a child
			Prepare: func(w *world) func() {
				w.fund(repeat(100_000, 12)...)
				w.pay(list("wrong", 1_000_000))
				return func() { w.cancel("wrong") }
			},
		},
		{
			Kind:    treasury.KindPayout,
			Variant: "beside a canceled one",
			IsRace:  true,
			Size:    270,
			Prepare: func(w *world) func() {
				w.pay(list("right", 150_000))
				w.pay(list("wrong", 1_000_000))
				w.fund(repeat(100_000, 12)...)
				return func() { w.cancel("wrong") }
			},
		},
		{
			Kind:    treasury.KindPayout,
			Variant: "beside a small canceled one",
			Size:    500,
			Prepare: func(w *world) func() {
				w.pay(list("right", repeat(100_000, 10)...))
				w.pay(list("wrong", 100_000))
				w.fund(btc)
				return func() { w.cancel("wrong") }
			},
		},
	}

	spiketest.Run(t, newFederation, payments)
}

// TestReplacementThatCannotFollowFeesKeepsItsChange checks rules treasury-4 and wallet-13: the canceled amount is not
// spent on a bid that can't confirm.
func TestReplacementThatCannotFollowFeesKeepsItsChange(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	right := w.pay(list("right", repeat(100_000, 10)...))
	wrong := w.pay(list("wrong", 100_000))
	w.fund(1_110_000)
	w.setRate(400)
	w.mine(wallet.SpikeBlocks)

	w.cancel("wrong")
	w.setRate(2)
	w.step(1)

	w.wantPaid(right)
	w.wantUnpaid(wrong)
	if fee := w.payment("right").Mined().Fee(); fee > 3000 {
		t.Errorf("the replacement pays %v, want at most 3000 sat", fee)
	}
}

// TestRestInASpikeLeavesNothingBehind checks rule treasury-3.
func TestRestInASpikeLeavesNothingBehind(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	w.fund(20_000, 1_000_000)
	w.setRate(400)

	w.pay(listWithRest("a"))
	w.setRate(2)
	w.step(4)
	if len(w.utxos()) > 0 {
		t.Errorf("%d UTXOs are left", len(w.utxos()))
	}
}

// TestCancellationInASpikeEmptiesARetiredKey checks rules treasury-4, wallet-2 and wallet-21, even if a reorg then
// confirms the original after the sweep has taken its input.
func TestCancellationInASpikeEmptiesARetiredKey(t *testing.T) {
	for winner, want := range []treasury.State{treasury.Paid, treasury.Canceled} {
		w := newWorld(t, options{founders: 2})
		old := w.script(bitcoin.Receive, 0)
		w.fundAt(old, btc, btc)
		w.pay(list("wrong", 3*btc/2))

		w.setRate(400)
		w.cancel("wrong")
		w.Rotate()
		w.retire(1)
		w.step(2)
		if w.market.Balance(old) != 0 {
			t.Fatalf("%v is still reserved at the retired key", w.market.Balance(old))
		}

		if err := w.market.Reorg(2, w.payment("wrong").Attempts[winner].Tx); err != nil {
			t.Fatal(err)
		}
		w.sync()
		w.mine(wallet.FinalDepth)
		w.step(2)

		w.wantState("wrong", want)
		if b := w.node().treasury.Balance(); b.Reserved > 0 {
			t.Errorf("attempt %d leaves %+v, want nothing reserved; waits: %v", winner, b, w.Members[0].Waits())
		}
		if got := w.market.Balance(old); got > 0 {
			t.Errorf("attempt %d leaves %v at the retired key, want nothing", winner, got)
		}
		if got := w.ledger(wallet.KindUnrecognizedSpend); len(got) > 0 {
			t.Errorf("attempt %d leads to the unrecognized spends %+v, want none", winner, got)
		}
	}
}
