package treasury_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestCanceledPayoutIsNeverPaid checks rule treasury-8: not even an older proposal with the same list can revive it.
func TestCanceledPayoutIsNeverPaid(t *testing.T) {
	w := newWorld(t, options{})
	l := list("a", 50_000)
	twin := w.Members[1].Open(treasury.Name, proposal(l))
	w.Members[1].Vote(twin, true)
	w.Members[2].Vote(twin, true)
	w.pay(l)
	w.cancel("a")
	w.Members[3].Vote(twin, true)
	w.fund(btc)
	w.mine(1)
	w.wantState("a", treasury.Canceled)
	w.wantUnpaid(l)
	w.wantRefusal(proposal(l), treasury.ErrCanceled)
	w.wantRefusal(must.Get(treasury.CancelProposal("a")), treasury.ErrTooLate)
	w.wantRefusal(must.Get(treasury.CancelProposal("b")), treasury.ErrUnknown)
}

// TestCancelIsLeftToOperators checks rule treasury-8: a validator that checks payees must not let one member cancel
// payouts.
func TestCancelIsLeftToOperators(t *testing.T) {
	w := newWorld(t, options{validate: always(policy.Approve)})
	w.pay(list("a", 50_000))
	if r := w.Members[3].Open(treasury.Name, must.Get(treasury.CancelProposal("a"))); !r.IsOpen() || len(r.Yes) > 0 {
		t.Errorf("Cancel has the outcome %q and the votes %v, want no vote without an operator", r.Outcome, r.Yes)
	}
}

// TestCancelRacesAPaymentAndSparesItsOtherPayouts checks rule treasury-8 for both outcomes of the race.
func TestCancelRacesAPaymentAndSparesItsOtherPayouts(t *testing.T) {
	for _, originalWins := range []bool{false, true} {
		w := newWorld(t, options{verifyScripts: true})
		canceled := w.pay(list("canceled", 50_000))
		kept := w.pay(list("kept", 60_000))
		w.fund(btc)

		w.cancel("canceled")
		w.wantWait("canceled", treasury.WaitReplaced, "")
		w.wantCancellation("canceled", wallet.CancellationPending)

		result := wallet.CancellationSucceeded
		if originalWins {
			result = wallet.CancellationFailed
			w.mineTx(w.payment("canceled").Attempts[0].Tx)
		}
		w.mine(1)
		w.wantPaid(kept)
		w.wantCancellation("canceled", result)

		w.mine(wallet.FinalDepth + 2)
		w.wantCancellation("canceled", result)
		w.wantState("kept", treasury.Paid)
		w.wantPaid(kept)
		if originalWins {
			w.wantState("canceled", treasury.Paid)
			w.wantPaid(canceled)
		} else {
			w.wantState("canceled", treasury.Canceled)
			w.wantUnpaid(canceled)
		}
	}
}

// TestCancelOfALargeListPaysOnlyTheConfirmedParts checks rule treasury-8.
func TestCancelOfALargeListPaysOnlyTheConfirmedParts(t *testing.T) {
	w := newWorld(t, options{})
	w.fund(btc)
	l := w.pay(list("a", repeat(10_000, 1000)...))
	w.mine(1)
	w.cancel("a")
	w.wantCancellation("a", wallet.CancellationPending) // even though the first part is in a block
	w.mine(1)
	w.wantCancellation("a", wallet.CancellationPartial)
	w.mine(wallet.FinalDepth)
	p := w.wantState("a", treasury.PartlyPaid)
	paid, unpaid := l, l
	paid.Payees, unpaid.Payees = l.Payees[:p.Parts[0].To], l.Payees[p.Parts[0].To:]
	w.wantPaid(paid)
	w.wantUnpaid(unpaid)
	if len(p.Parts) != 3 || p.Parts[0].State != treasury.Paid || p.Parts[2].State != treasury.Canceled {
		t.Errorf("parts = %+v, want one that is paid and two that are canceled", p.Parts)
	}
}

// TestCancelReachesAPartThatAReorganizationUnconfirms checks rule treasury-8.
func TestCancelReachesAPartThatAReorganizationUnconfirms(t *testing.T) {
	w := newWorld(t, options{})
	w.fund(btc)
	w.pay(list("single", 50_000))
	w.mine(1)
	w.wantRefusal(must.Get(treasury.CancelProposal("single")), treasury.ErrTooLate)

	l := w.pay(list("a", repeat(10_000, 700)...))
	w.mine(1)
	w.cancel("a")
	if err := w.market.Reorg(1); err != nil {
		t.Fatal(err)
	}
	w.sync()
	for _, p := range w.node().wallet.Unconfirmed(treasury.Name) {
		if p.State == wallet.Pending {
			w.mineTx(p.Newest().Tx)
		}
	}
	w.mine(wallet.FinalDepth)
	w.wantState("a", treasury.Canceled)
	w.wantUnpaid(l)
}

// TestCancelReachesAPaymentThatLostAnInput checks that a cancellation double-spends a broken payment, and that an
// earlier payment that can't be replaced yet doesn't hold it up (spec treasury-8).
func TestCancelReachesAPaymentThatLostAnInput(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	w.fund(btc)
	deposit := w.fund(3*btc, btc)
	orphaned := w.pay(list("orphaned", 2*btc))
	broken := w.pay(list("broken", 3*btc/2))
	must.Do(t, w.market.Reorg(wallet.DepositDepth))
	w.sync()
	if a, b := w.payment("orphaned").State, w.payment("broken").State; a != wallet.Orphaned || b != wallet.Broken {
		t.Fatalf("the payments are %v and %v after the reorg, want orphaned and broken", a, b)
	}

	w.cancel("orphaned")
	w.cancel("broken")
	if !w.payment("broken").Newest().Cancels {
		t.Error("the broken payment wasn't replaced")
	}

	w.Members[0].Restart()
	w.mineTx(deposit)
	w.mine(1)
	for _, l := range []bitcoin.PayoutList{orphaned, broken} {
		w.wantCancellation(l.PayoutID, wallet.CancellationSucceeded)
		w.wantUnpaid(l)
	}
}

// TestPayoutCannotBeCanceledByPaymentID checks that the wallet's Cancel proposal doesn't apply to payouts. Their rows
// would go back into the queue and be paid after all (spec treasury-8, wallet-16).
func TestPayoutCannotBeCanceledByPaymentID(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	w.fund(btc)
	w.pay(list("a", 50_000))

	err := w.Decide(wallet.Name, wallet.CancelProposal(w.payment("a").ID)).Err

	if !errors.Is(err, wallet.ErrCannotCancel) {
		t.Errorf("got %v, want %v", err, wallet.ErrCannotCancel)
	}
}

// TestCancellationPaysTheInputsBack checks rule treasury-8: the cancellation tracks the market rate and frees the
// funds.
func TestCancellationPaysTheInputsBack(t *testing.T) {
	w := newWorld(t, options{verifyScripts: true})
	w.fund(btc)
	mistake, waiting := w.pay(list("mistake", 50_000)), w.pay(list("waiting", 60_000))
	w.wantWait("waiting", treasury.WaitUTXOsBusy, `payout "mistake"`)

	w.cancel("mistake")
	w.setRate(10)
	w.stepUntilConfirmed("waiting", 5)
	w.wantPaid(waiting)
	w.wantWait("mistake", treasury.WaitReplaced, "final")
	w.mine(wallet.FinalDepth)
	w.wantState("mistake", treasury.Canceled)
	w.wantUnpaid(mistake)
	if entries := w.ledger(wallet.KindCancellation); len(entries) != 1 || entries[0].Out != 0 ||
		entries[0].Reference != "mistake" {
		t.Errorf("cancellations in the ledger = %+v, want one that only pays a fee", entries)
	}
}

func (w *world) wantCancellation(id string, want wallet.Cancellation) {
	w.t.Helper()
	if got := w.payout(id).Cancellation; got != want {
		w.t.Errorf("the cancellation of %q is %q, want %q", id, got, want)
	}
}

// TestCanceledSweepMovesOneUTXO checks rules treasury-11 and wallet-16, including the cancellation's fee bump.
func TestCanceledSweepMovesOneUTXO(t *testing.T) {
	w := newWorld(t, options{verifyScripts: true})
	old := w.script(bitcoin.Receive, 0)
	w.fundAt(old, btc, btc, btc)
	w.Rotate()
	w.MustDecide(wallet.Name, wallet.CancelProposal(1))
	w.setRate(20)
	w.step(3)
	if p, _ := w.node().wallet.Payment(1); p.Cancellation() != wallet.CancellationSucceeded || p.MinedIndex < 2 {
		t.Errorf("the cancellation is %q with attempt %d, want its bump in a block", p.Cancellation(), p.MinedIndex)
	}
	w.fundAt(old, 50_000) // Approving another sweep doesn't release anything else.
	w.Approve(w.Proposals(treasury.Name)[1])
	w.mine(wallet.FinalDepth)
	w.mine(1)
	if got := w.market.Balance(old); got != 2*btc {
		t.Errorf("the older key holds %v, want 2 BTC until the operators approve a sweep", got)
	}
}

// TestSweepWithATinyConflictInputCanBeCanceled checks that a cancellation adds an input if the sweep's oldest UTXO
// can't pay the fee. Otherwise an outsider's small payment could make a sweep impossible to cancel (spec treasury-11).
func TestSweepWithATinyConflictInputCanBeCanceled(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	old := w.script(bitcoin.Receive, 0)
	w.fund(1200)
	w.fund(repeat(btc, 10)...)
	w.Rotate()

	w.MustDecide(wallet.Name, wallet.CancelProposal(1))
	w.mine(1)

	if got := w.market.Balance(old); got != 9*btc {
		t.Errorf("the old key has %v, want %v", got, 9*btc)
	}
}

// A rejectingNode permanently rejects every transaction.
type rejectingNode struct{}

func (rejectingNode) Submit(*wire.MsgTx) error { return chain.Rejection("tokens-olga") }

// TestRejectedCancellationIsNotHiddenByAnOlderPayment checks rule wallet-20.
func TestRejectedCancellationIsNotHiddenByAnOlderPayment(t *testing.T) {
	w := newWorld(t, options{founders: 2, broadcaster: rejectingNode{}})
	w.fund(btc, btc)
	w.pay(list("older", 50_000))
	w.mine(1)
	w.pay(list("mistake", 60_000))
	w.mine(1)

	w.cancel("mistake")

	var waits []module.Wait
	m := w.Members[0]
	must.Do(t, m.Call(wallet.Name, func(local module.Local) (module.Effects, error) {
		waits = m.App.walletReactor.Waits(local)
		return module.Effects{}, nil
	}))
	if len(waits) != 1 || !strings.Contains(waits[0].Until, "original may") {
		t.Errorf("waits = %+v, want one that warns that the original may confirm", waits)
	}
}

// TestCancelingOnePayoutDoesNotLiftFeeMax checks rules wallet-13 and wallet-16.
func TestCancelingOnePayoutDoesNotLiftFeeMax(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	feeMax := w.node().chain.FeeMax()
	w.pay(list("mistake", btc/10))
	w.pay(list("kept", btc/10))
	w.setRate(int64(feeMax / bitcoin.PerVByte(2)))
	w.fund(btc)
	w.market.SetFeeRate(feeMax * 3 / 2)
	w.step(2)
	w.cancel("mistake")
	w.step(3)
	if a := w.payment("kept").Newest(); a.Fee() > feeMax.Fee(a.Weight()) {
		t.Errorf("the replacement pays %v, want at most %v", a.Fee(), feeMax.Fee(a.Weight()))
	}
}

// TestOrphanedSweepIsCanceledWhenItsInputReturns checks rule wallet-16.
func TestOrphanedSweepIsCanceledWhenItsInputReturns(t *testing.T) {
	w, old := rotatedWorld(t, options{})
	deposit := w.fundAt(old, btc, btc)
	if err := w.market.Reorg(w.market.Depth(deposit.TxHash())); err != nil {
		t.Fatal(err)
	}
	w.sync()
	w.MustDecide(wallet.Name, wallet.CancelProposal(1))
	p, _ := w.node().wallet.Payment(1)
	if p.State != wallet.Orphaned || p.Cancellation() != wallet.CancellationPending {
		t.Fatalf("the sweep is %v and its cancellation %q, want orphaned and pending", p.State, p.Cancellation())
	}
	w.Members[0].Restart()
	w.mineTx(deposit)
	w.mine(1)
	if p, _ = w.node().wallet.Payment(1); p.Cancellation() != wallet.CancellationSucceeded {
		t.Errorf("the cancellation is %q, want it in a block", p.Cancellation())
	}
}
