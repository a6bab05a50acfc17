package treasury_test

import (
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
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
