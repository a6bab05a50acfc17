package bonds_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
)

// rareRenewals keeps renewals out of a test that waits for a conflict to become final.
func rareRenewals(p *bonds.Params) {
	p.Renewal = 400
	p.Delay = 600
	p.DepositDelay = 500
}

// unconfirmed returns the unconfirmed payments of all accounts, oldest first, and checks their number.
func (w *world) unconfirmed(want int) []wallet.Payment {
	w.t.Helper()
	payments := w.app().wallet.AllUnconfirmed()
	if len(payments) != want {
		w.t.Fatalf("%d payments are unconfirmed, want %d; waits: %v", len(payments), want, w.Running()[0].Waits())
	}
	return payments
}

// wantNoAbandoning checks that the payments are orphaned, but can't be abandoned.
func (w *world) wantNoAbandoning(payments []wallet.Payment) {
	w.t.Helper()
	for _, p := range payments {
		if p.State != wallet.Orphaned {
			w.t.Fatalf("payment %d is %v, want it orphaned", p.ID, p.State)
		}
		if err := w.Decide(wallet.Name, wallet.AbandonProposal(p.ID)).Err; !errors.Is(err, wallet.ErrState) {
			w.t.Fatalf("abandoning payment %d: %v, want %v", p.ID, err, wallet.ErrState)
		}
	}
}

// TestDescendantsOfABondTxCannotBeAbandoned checks rule wallet-9 for the next bond transaction and the return of its
// refund. Whichever of the first one's attempts confirms, the departing member is refunded once.
func TestDescendantsOfABondTxCannotBeAbandoned(t *testing.T) {
	for _, winner := range []string{"original", "replacement"} {
		t.Run(winner, func(t *testing.T) {
			w := newBonded(t, 5, rareRenewals)
			leaver := w.Members[4]
			w.Rotate()
			mined := w.pending()
			w.mine(6)
			w.leave(leaver)
			w.mine(6)

			w.reorg(w.market.Depth(mined.TxHash()))
			w.market.Evict(mined.TxHash())
			w.MustDecide(wallet.Name, wallet.BumpProposal(w.unconfirmed(3)[0].ID, bitcoin.PerVByte(10)))
			w.wantNoAbandoning(w.unconfirmed(3)[1:])
			if wait := w.wantWait(wallet.WaitReorganized, true, "now"); strings.Contains(wait.Until, "abandon") {
				t.Errorf("the wait ends when %q, want no suggestion to abandon", wait.Until)
			}

			if winner == "replacement" {
				mined = w.pending()
			}
			w.mineTx(mined)
			w.mineRounds(3)
			w.mine(wallet.FinalDepth)

			if got := w.refunded(leaver); got != amount {
				t.Errorf("refunds = %v, want %v", got, amount)
			}
			w.unconfirmed(0)
			w.verify(3)
		})
	}
}

// TestBondTxsFromADoubleSpentDepositAreAbandonedInOrder checks that rules wallet-9 and bonds-3 let the history start
// over after it has lost more than its first transaction.
func TestBondTxsFromADoubleSpentDepositAreAbandonedInOrder(t *testing.T) {
	w := newWorld(t, 2, rareRenewals)
	deposits := xslices.Map(w.Members, w.deposit)
	w.mineRounds(2)
	w.Rotate()
	doubleSpend := func(d bond.Deposit) *wire.MsgTx { return w.market.DoubleSpend(d.OutPoint.Hash) }
	w.reorg(12, xslices.Map(deposits, doubleSpend)...)

	payments := w.unconfirmed(2)
	w.wantNoAbandoning(payments[1:])
	for _, p := range payments {
		if wait := w.wantWait(wallet.WaitReorganized, true, "now"); !strings.Contains(wait.Until, "abandon") {
			t.Errorf("payment %d waits until %q, want a suggestion to abandon it", p.ID, wait.Until)
		}
		w.MustDecide(wallet.Name, wallet.AbandonProposal(p.ID))
	}

	for _, m := range w.Members {
		w.deposit(m)
	}
	w.mineRounds(2)
	w.verify(1)
}

// TestChildOfAnotherAccountsPaymentCannotBeAbandoned checks rule wallet-9 for the return of a deposit that the treasury
// paid.
func TestChildOfAnotherAccountsPaymentCannotBeAbandoned(t *testing.T) {
	w := newBonded(t, 2, rareRenewals)
	owner := w.Members[0]
	w.market.Pay(w.firstAddress(), 10_000_000)
	w.mine(6)
	w.decideList("second deposit", bitcoin.Payee{Script: w.address(owner).Script, Amount: amount})
	w.mine(6)

	w.reorg(6)
	w.wantNoAbandoning(w.unconfirmed(2)[1:])

	w.mineRounds(2)
	if got := w.refunded(owner); got != amount {
		t.Errorf("returns = %v, want %v", got, amount)
	}
	w.unconfirmed(0)
}
