package sim

import (
	"testing"

	"github.com/frostfed/frostfed/internal/funds/modules/policy"
)

// TestReloadedLimitsApplyToAnOpenPayout checks rule policy-1: a limit that's lowered before the validators answer stops
// a payout, until it's raised again.
func TestReloadedLimitsApplyToAnOpenPayout(t *testing.T) {
	needMockCrypto(t)
	cases := map[string]policy.Limits{"payee": {Payee: BTC / 2}, "spend": {Spend: BTC / 2}, "daily": {Daily: BTC / 2}}
	for name, limits := range cases {
		t.Run(name, func(t *testing.T) {
			w := funded(t, Config{Founders: 4, Validators: Range{10 * Second, 10 * Second}}, Funds{})
			c := &w.economy.clients
			payout := w.Pay(1, BTC)
			w.Until("the proposal is open", Minute, func() bool { return len(c.openPayouts()) > 0 })
			w.Run(Second) // Every member has asked its validator by then.

			c.tighten(limits, w.Nodes)
			w.Run(3 * blockInterval)
			if payout.State != 0 {
				t.Fatalf("under the lower limit the payout is %v, want it not yet accepted", payout.State)
			}

			c.loosen()
			wantPaid(t, w, payout)
		})
	}
}
