package wallet_test

import (
	"slices"
	"testing"

	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/test/moduletest"
)

func TestPaymentSettlesAtFinalDepth(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 1_000_000)
	id := w.pay("alice", 300_000)
	w.wantWait("after the decision", id, wallet.WaitUnconfirmed)
	w.mine(1)
	w.wantPaid("alice", 300_000)
	w.wantWait("in a block", id, "")
	w.skip(wallet.FinalDepth - 2)
	w.wantState("at depth 99", id, wallet.Confirmed)
	w.skip(1)
	w.wantState("at depth 100", id, wallet.Settled)
	want := []hook{{"Confirmed", id, wallet.Confirmed}, {"Ended", id, wallet.Settled}}
	if got := moduletest.Only[hook](w.Events); !slices.Equal(got, want) {
		t.Errorf("the owner was told %v, want %v", got, want)
	}
	w.wantBalanced("at the end")
}
