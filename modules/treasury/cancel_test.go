package treasury_test

import (
	"testing"

	"github.com/frostfed/frostfed/modules/approval"
	"github.com/frostfed/frostfed/modules/treasury"
	"github.com/frostfed/frostfed/modules/wallet"
)

// TestCancelledPayoutIsNeverPaid checks rule T8: not even an older proposal with the same list brings it back.
func TestCancelledPayoutIsNeverPaid(t *testing.T) {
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
	w.wantState("a", treasury.Cancelled)
	w.wantUnpaid(l)
	w.wantRefusal(proposal(l), treasury.ErrPayoutIDUsed)
	w.wantRefusal(must(treasury.CancelProposal("a")), treasury.ErrTooLate)
	w.wantRefusal(must(treasury.CancelProposal("b")), treasury.ErrUnknown)
}

// TestCancelIsLeftToOperators checks rule T8: a validator that checks payees must not let one member cancel payouts.
func TestCancelIsLeftToOperators(t *testing.T) {
	w := newWorld(t, options{validate: always(approval.Approve)})
	w.pay(list("a", 50_000))
	if r := w.Members[3].Open(treasury.Name, must(treasury.CancelProposal("a"))); !r.IsOpen() || len(r.Yes) > 0 {
		t.Errorf("Cancel has the outcome %q and the votes %v, want no vote without an operator", r.Outcome, r.Yes)
	}
}

// TestCancelRacesAPaymentAndSparesItsOtherPayouts checks rule T8, for both ends of the race.
func TestCancelRacesAPaymentAndSparesItsOtherPayouts(t *testing.T) {
	for _, originalWins := range []bool{false, true} {
		w := newWorld(t, options{verifyScripts: true})
		cancelled, kept := w.pay(list("cancelled", 50_000)), w.pay(list("kept", 60_000))
		w.fund(btc)
		w.cancel("cancelled")
		w.wantWait("cancelled", treasury.WaitReplaced, "")
		if originalWins {
			w.mineTx(w.payment("cancelled").Attempts[0].Tx)
		}
		w.mine(1)
		w.wantPaid(kept)
		w.mine(wallet.FinalDepth + 2)
		w.wantState("kept", treasury.Paid)
		w.wantPaid(kept)
		if originalWins {
			w.wantState("cancelled", treasury.Paid)
			w.wantPaid(cancelled)
		} else {
			w.wantState("cancelled", treasury.Cancelled)
			w.wantUnpaid(cancelled)
		}
	}
}

// TestCancelOfALargeListPaysOnlyTheConfirmedParts checks rule T8.
func TestCancelOfALargeListPaysOnlyTheConfirmedParts(t *testing.T) {
	w := newWorld(t, options{})
	w.fund(btc)
	l := w.pay(list("a", repeat(10_000, 1000)...))
	w.mine(1)
	w.cancel("a")
	w.mine(wallet.FinalDepth + 1)
	p := w.wantState("a", treasury.PartlyPaid)
	paid, unpaid := l, l
	paid.Payees, unpaid.Payees = l.Payees[:p.Parts[0].To], l.Payees[p.Parts[0].To:]
	w.wantPaid(paid)
	w.wantUnpaid(unpaid)
	if len(p.Parts) != 3 || p.Parts[0].State != treasury.Paid || p.Parts[2].State != treasury.Cancelled {
		t.Errorf("parts = %+v, want one that is paid and two that are cancelled", p.Parts)
	}
}

// TestCancelReachesAPartThatAReorganisationUnconfirms checks rule T8.
func TestCancelReachesAPartThatAReorganisationUnconfirms(t *testing.T) {
	w := newWorld(t, options{})
	w.fund(btc)
	w.pay(list("single", 50_000))
	w.mine(1)
	w.wantRefusal(must(treasury.CancelProposal("single")), treasury.ErrTooLate)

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
	w.wantState("a", treasury.Cancelled)
	w.wantUnpaid(l)
}

// TestCancellationPaysTheInputsBack checks rule T8: the cancellation follows the market, and frees the funds.
func TestCancellationPaysTheInputsBack(t *testing.T) {
	w := newWorld(t, options{verifyScripts: true})
	w.fund(btc)
	mistake, waiting := w.pay(list("mistake", 50_000)), w.pay(list("waiting", 60_000))
	w.wantWait("waiting", treasury.WaitUTXOsBusy, "payment 1")

	w.cancel("mistake")
	w.setRate(20)
	w.stepUntilConfirmed("waiting", 5)
	w.wantPaid(waiting)
	w.wantWait("mistake", treasury.WaitReplaced, "final")
	w.mine(wallet.FinalDepth)
	w.wantState("mistake", treasury.Cancelled)
	w.wantUnpaid(mistake)
	if entries := w.ledger(treasury.KindCancellation); len(entries) != 1 || entries[0].Out != 0 {
		t.Errorf("cancellations in the ledger = %+v, want one that only pays a fee", entries)
	}
}
