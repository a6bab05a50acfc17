package sim

import (
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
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

// TestRestDoesNotWaitForARetiredKey checks that the rest leaves a retired key's funds behind (treasury-3), and that
// they can be paid out once they've been swept.
func TestRestDoesNotWaitForARetiredKey(t *testing.T) {
	needMockCrypto(t)
	w := funded(t, Config{Founders: 4}, Funds{})
	w.Rotate()
	w.Settle()
	w.Retire(w.economy.outsiders.names[0])
	w.Settle()
	const late = worthSweeping - 1 // so that the world doesn't wait for its sweep either
	w.Deposit(w.addressOf(0), late)
	balance := func() (total bitcoin.Sat) {
		for _, utxo := range w.economy.audit.unspent(treasury.Name) {
			total += utxo.Value
		}
		return total
	}

	w.PayRest()
	if left := balance(); left < late/2 {
		t.Fatalf("the rest left %v, want about %v from the retired key", left, late)
	}

	w.Mine(chainstate.FinalDepth)
	w.Run(blockInterval)
	w.Mine(chainstate.FinalDepth)
	w.PayRest()
	if left := balance(); left != 0 {
		t.Errorf("the second payout left %v, want nothing", left)
	}
}
