package sim

import (
	"testing"
)

// TestFormerMembersAndAFloodLeaveNoTrace checks rules chain-8, chain-10, treasury-3, treasury-9, wallet-10 and
// wallet-21: the federation can still consolidate and pay out its funds after deposits beyond the gap limit, a flood of
// dust, and the misuse of an old key.
func TestFormerMembersAndAFloodLeaveNoTrace(t *testing.T) {
	needMockCrypto(t)
	w := funded(t, Config{Founders: 4}, Funds{Pool: true})
	for range gapLimit + 1 {
		w.DepositToNewAddress(w.Author(), 1000)
	}
	w.SendDust(1000) // a quarter of it is tracked, but too small for an ordinary sweep
	w.Settle()

	w.Rotate()
	w.Settle()
	w.MisuseKey(0)
	w.PayEveryAddress()
	w.Consolidate()
	w.PayRest()

	for theft := range w.economy.outsiders.thefts {
		if w.Market().Depth(theft) == 0 {
			t.Errorf("the former members' transaction %v is in no block", theft)
		}
	}
}
