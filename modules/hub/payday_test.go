package hub_test

import (
	"testing"

	"github.com/frostfed/frostfed/modules/hub"
	"github.com/frostfed/frostfed/pool"
)

// TestRewardIsPaidInTwoSteps checks rules P10 and P20: a balance is provisional, then in flight, and then paid by its
// page, and each wait has a reason.
func TestRewardIsPaidInTwoSteps(t *testing.T) {
	w := newWorld(t, setup{})
	w.reward(btc, weights{"alice": 74_999, "bob": 25_000, "tiny": 1})
	w.wantBalance("bob", hub.Balance{Provisional: btc / 4})
	w.wantWait(0, hub.WaitImmature)

	w.skip(99)
	w.wantBalance("bob", hub.Balance{InFlight: btc / 4})
	w.wantBalance("tiny", hub.Balance{Credited: 1000})
	w.mine(1)
	w.wantUnpaid("bob")
	if report := w.check(0, "bob"); report.InFlight < btc/4-1000 || report.Uncovered != 0 {
		t.Fatalf("after the fan-out bob's check shows %+v, want his money in flight and covered by a will", report)
	}

	w.mine(1)
	w.wantPaid("alice", 74_999_000, 1)
	w.wantPaid("bob", btc/4, 1)
	w.wantBalance("bob", hub.Balance{})
	w.wantBalance("tiny", hub.Balance{Credited: 1000})
	if utxos := w.hub().UTXOs(); len(utxos) != 1 || utxos[0].State != pool.Carry || utxos[0].Value != 1000 {
		t.Fatalf("UTXOs = %+v, want a carry of 1000 sat that has paid no fee", utxos)
	}
	w.wantExactAccounts()
	w.wantWait(0, hub.WaitPayday)
}
