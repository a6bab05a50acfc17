package sim

import (
	"testing"

	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
)

// TestCanceledIDIsNeverPaid checks rule treasury-8. The client keeps proposing the payout while others are paid.
func TestCanceledIDIsNeverPaid(t *testing.T) {
	needMockCrypto(t)
	w := funded(t, Config{Founders: 4}, Funds{})

	w.CancelID(Minute)
	w.Run(Minute)
	for range 2 {
		w.Pay(1, BTC/10)
		w.Settle()
	}

	if p := w.economy.clients.payouts[0]; !p.isVoid || p.State != treasury.Canceled {
		t.Errorf("%q is %v (void: %t), want it canceled before any attempt", p.ID, p.State, p.isVoid)
	}
}
