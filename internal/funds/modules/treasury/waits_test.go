package treasury_test

import (
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
)

// TestQueuedPayoutShowsWhyItsTransactionWasRejected checks rule treasury-12.
func TestQueuedPayoutShowsWhyItsTransactionWasRejected(t *testing.T) {
	lists := map[string]bitcoin.PayoutList{
		"fixed amount":      list("rent", btc/10),
		"remaining balance": listWithRest("rent"),
	}
	for name, l := range lists {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, options{})
			w.fund(btc)
			undo := treasury.RejectNewPayments(t)

			w.pay(l)
			w.wantWait("rent", treasury.WaitWallet, "conflict")

			undo()
			w.stepUntilConfirmed("rent", 5)
		})
	}
}

// TestPayoutBehindARejectedOneNamesIt checks rule treasury-12.
func TestPayoutBehindARejectedOneNamesIt(t *testing.T) {
	w := newWorld(t, options{})
	w.fund(btc)
	treasury.RejectNewPayments(t)

	w.pay(listWithRest("first"))
	w.pay(list("second", btc/10))

	w.wantWait("second", treasury.WaitUTXOsBusy, `"first" is paid or canceled`)
}

// TestWaitsNamePayoutsByTheirIDs checks rule wallet-20: operators don't know a payout's payment number.
func TestWaitsNamePayoutsByTheirIDs(t *testing.T) {
	w := newWorld(t, options{})
	w.fund(btc)
	for _, id := range []string{"first", "a", "b", "c", "d", "e"} {
		w.pay(list(id, 50_000))
	}

	for _, want := range []string{`payout "first"`, `payout "a", payout "b", payout "c" and 2 more`} {
		m := w.Members[0]
		waits := m.App.walletReactor.Waits(m.Local(wallet.Name))
		if len(waits) != 1 || waits[0].Subject != want {
			t.Errorf("the wallet is waiting for %+v, want one wait for %s", waits, want)
		}
		w.step(1)
	}
}
