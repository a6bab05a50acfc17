package hub_test

import (
	"errors"
	"testing"

	"github.com/frostfed/frostfed/modules/hub"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestClosingPaysTheSmallBalances checks rule P8: the vote empties a carry that no ordinary payday would pay.
func TestClosingPaysTheSmallBalances(t *testing.T) {
	w := newWorld(t, setup{})
	w.reward(btc, weights{"alice": 99_989, "bob": 5, "carol": 5, "tiny": 1})
	w.skip(99)
	w.mine(1) // the fan-out
	w.mine(1) // its page
	w.wantBalance("bob", hub.Balance{Credited: 5000})

	w.MustDecide(hub.Name, hub.CloseProposal())
	w.Members[0].Restart()
	w.skip(int(w.hub().NextPayday() - w.market.Height()))
	w.mine(1) // the fan-out
	w.mine(1) // its page
	w.wantPaid("bob", 5000, 10)
	w.wantPaid("tiny", 1000, 10)
	if utxos := w.hub().UTXOs(); len(utxos) > 0 {
		t.Errorf("UTXOs after the closing = %+v, want none", utxos)
	}
	w.wantExactAccounts()
	if err := w.Members[0].Check(hub.Name, module.Proposal, hub.CloseProposal()); !errors.Is(err, module.ErrDecided) {
		t.Errorf("a second closing gave %v, want ErrDecided", err)
	}
}
