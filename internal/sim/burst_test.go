package sim

import (
	"testing"

	"github.com/frostfed/frostfed/internal/funds/modules/policy"
)

// TestCopyWithTheOppositeFlagIsPaidOnce checks rules treasury-3 and policy-1 when a faulty member proposes an order
// before its client does. The fixed seeds have no faulty member during their bursts.
func TestCopyWithTheOppositeFlagIsPaidOnce(t *testing.T) {
	cases := []struct {
		name                              string
		isAllowed, isBatched, wantFlagged bool
	}{
		{name: "flagged copy", isAllowed: true, wantFlagged: true},
		{name: "unflagged copy", isAllowed: true, isBatched: true},
		{name: "batching is not allowed"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			w := funded(t, Config{Founders: 4}, Funds{Limits: policy.Limits{Batch: c.isAllowed}})
			w.Corrupt(w.Nodes[0])
			order := w.economy.clients.newPayout(1, BTC/100, everybody)
			order.isBatched = c.isBatched

			order.proposeCopies()
			w.Run(Second)
			w.economy.clients.requirePayout(order)
			wantPaid(t, w, order)
			w.Settle()

			if order.passedFlagged != c.wantFlagged {
				t.Errorf("the order passed with the flag %t, want %t", order.passedFlagged, c.wantFlagged)
			}
		})
	}
}
