package treasury_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
)

// filter makes every member's Bitcoin node reject transactions that pay one of the lists.
func (w *world) filter(lists ...bitcoin.PayoutList) {
	isFiltered := func(out *wire.TxOut) bool {
		paysIt := func(l bitcoin.PayoutList) bool { return bytes.Equal(l.Payees[0].Script, out.PkScript) }
		return slices.ContainsFunc(lists, paysIt)
	}
	for _, m := range w.Members {
		m.App.source.Intercept = func(tx *wire.MsgTx) error {
			if slices.ContainsFunc(tx.TxOut, isFiltered) {
				return chain.Rejection("tokens-olga")
			}
			return nil
		}
	}
}

// wantBlocker checks that the member's status and the payout's both name the blocker.
func (w *world) wantBlocker(id, blocker string) {
	w.t.Helper()
	advice := fmt.Sprintf("3 operators cancel payout %q", blocker)
	w.wantWait(id, wallet.WaitRejected, advice)
	if status := fmt.Sprint(w.Members[0].Waits()); !strings.Contains(status, advice) {
		w.t.Fatalf("the member is waiting for %s, want %s", status, advice)
	}
}

// TestCancelingTheNamedBlockersFreesABatch checks rule wallet-20. Neither an older rejected payment nor a fee bump
// hides the blocker.
func TestCancelingTheNamedBlockersFreesABatch(t *testing.T) {
	w := newWorld(t, options{})
	w.fund(repeat(btc, 10)...)
	alone := list("alone", 50_000)
	lists := w.batch("order", 6)
	w.filter(alone, lists[2], lists[4])
	w.pay(alone)
	w.step(1)

	w.wantWait("alone", wallet.WaitRejected, "a node relays")
	if until := w.waits("alone")[0].Until; strings.Contains(until, "cancel") {
		t.Errorf("a payout that blocks nobody is waiting until %s", until)
	}
	w.wantBlocker("order 0", "order 4") // its output comes first
	w.wantBlocker("order 4", "order 4")
	w.step(6)
	if attempts := len(w.payment("order 0").Attempts); attempts < 2 {
		t.Fatalf("the batch has %d attempts, want a fee bump", attempts)
	}
	w.wantBlocker("order 0", "order 4")

	w.cancel("order 4")
	w.wantBlocker("order 0", "order 2")
	w.cancel("order 2")
	w.wantWait("order 0", wallet.WaitUnconfirmed, "its transaction confirms")
	w.wantWait("order 2", treasury.WaitReplaced, "replacement")

	w.step(1)
	for _, i := range []int{0, 1, 3, 5} {
		w.wantPaid(lists[i])
	}
	w.wantUnpaid(lists[2])
	w.wantUnpaid(lists[4])
}

// TestCanceledBlockerIsNotReportedWhileItsReplacementWaits checks rule wallet-20.
func TestCanceledBlockerIsNotReportedWhileItsReplacementWaits(t *testing.T) {
	w := newWorld(t, options{})
	w.fund(repeat(btc, 10)...)
	lists := w.batch("order", 3)
	w.filter(lists[1])
	w.step(1)
	w.wantBlocker("order 0", "order 1")

	w.Members[0].App.source.Intercept = func(*wire.MsgTx) error { return chain.ErrUnavailable }
	w.cancel("order 1")

	if status := fmt.Sprint(w.Members[0].Waits()); strings.Contains(status, wallet.WaitRejected) {
		t.Errorf("the member is waiting for %s, want no rejection", status)
	}
}

// TestBlockerIsNotNamedOnceTheNodeAllowsIt checks rule wallet-20 when only the node's filter changes.
func TestBlockerIsNotNamedOnceTheNodeAllowsIt(t *testing.T) {
	w := newWorld(t, options{})
	w.fund(repeat(btc, 10)...)
	lists := w.batch("order", 6)
	w.filter(lists[2], lists[4])
	w.step(1)
	w.wantBlocker("order 0", "order 4")

	w.filter(lists[2])
	w.step(1)

	w.wantBlocker("order 0", "order 2")
}
