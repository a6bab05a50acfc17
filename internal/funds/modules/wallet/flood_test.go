package wallet_test

import (
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/toyowner"
)

// TestFloodSparesPaymentsAndNothingElse checks rules chain-8 and wallet-10. A reorganization puts a flood before the
// small UTXO that a payment spends. The payment must still be recognized, or operators would abandon it and pay again.
func TestFloodSparesPaymentsAndNothingElse(t *testing.T) {
	level.Need(t, level.CI)
	w := newWorldWith(t, moduletest.Config{Founders: 2}, false)
	bond := w.deposit(bank, 100_000)
	small := w.market.Tx(w.fund(shop, 650)[0].Hash)
	w.fund(shop, 500_000)
	id := w.pay("alice", 499_850)
	attempt := w.payment(id).Newest()
	if len(attempt.Inputs) != 2 || w.payment(id).Conflict.Hash != small.TxHash() {
		t.Fatalf("the inputs are %+v, want the small UTXO as the conflict input, and the large UTXO", attempt.Inputs)
	}
	large := w.market.Tx(attempt.Inputs[0].OutPoint.Hash)

	w.Unchecked = true
	w.reorg(2 * wallet.DepositDepth)
	dust := market.Output(w.address(bank), chainstate.DustLimit)
	for range 3 {
		w.force(w.market.PayMany(slices.Repeat([]*wire.TxOut{dust}, 17_000)...))
	}
	w.force(small, large)
	w.force(w.market.Trust(attempt.Tx))
	if unrecognized := w.wallet().UnrecognizedSpends(); len(unrecognized) > 0 {
		t.Errorf("the payment's own attempt is an unrecognized spend: %v", unrecognized)
	}
	if state := w.payment(id).State; state != wallet.Confirmed {
		t.Errorf("the payment is %v, want it confirmed", state)
	}
	if w.wallet().Balance(shop) == 0 {
		t.Error("the change is not tracked, because it is below the minimum")
	}

	// A member can spend its bond unilaterally through the exit path, and chooses the outputs.
	w.configure(toyowner.Settings{ExplainsSpends: true})
	before := w.wallet().Balance(bank)
	w.force(w.market.Spend(bond, dust, dust))
	if got := w.wallet().Balance(bank) - (before - 100_000); got != 0 {
		t.Errorf("an exit added %v in outputs below the minimum, want none", got)
	}
}
