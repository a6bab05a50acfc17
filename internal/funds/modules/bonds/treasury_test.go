package bonds_test

import (
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
)

// firstAddress returns the script of the first receiving address of the current key.
func (w *world) firstAddress() []byte {
	w.t.Helper()
	key, _ := w.app().chain.CurrentKey()
	address, err := key.Derive(bitcoin.Path{Branch: bitcoin.Receive})
	must.Do(w.t, err)
	return address.Script
}

func (w *world) decidePayout(payee string, value bitcoin.Sat) {
	w.t.Helper()
	w.decideList(payee, bitcoin.Payee{Script: market.Script(payee), Amount: value})
}

func (w *world) decideList(id string, payees ...bitcoin.Payee) {
	w.t.Helper()
	list, err := bitcoin.NewPayoutList(bitcoin.Regtest, id, payees)
	must.Do(w.t, err)
	proposal, err := treasury.PayoutProposal(list, nil, false)
	must.Do(w.t, err)
	w.MustDecide(treasury.Name, proposal)
}

// payOut decides a payout, and checks that the next block pays it.
func (w *world) payOut(payee string, value bitcoin.Sat) {
	w.t.Helper()
	w.decidePayout(payee, value)
	w.mine(1)
	if got := w.market.Balance(market.Script(payee)); got != value {
		w.t.Fatalf("the payee %q has %v after one block, want %v", payee, got, value)
	}
}

// TestPaymentsContinueDuringEveryChange checks rule bonds-2: bond transactions don't spend treasury UTXOs, so a payout
// confirms in the next block at every stage of a join and a departure.
func TestPaymentsContinueDuringEveryChange(t *testing.T) {
	level.Need(t, level.CI)
	w := newBonded(t, 4)
	income := w.market.Pay(w.firstAddress(), 10_000_000)
	joiner, _ := w.apply()
	if spends(w.pending(), income) {
		t.Fatal("the bond transaction spends a UTXO of the treasury")
	}

	w.Holds.Ceremonies = true
	w.payOut("alongside the bond tx", 10_000)
	w.payOut("while the bond tx gets deeper", 10_000)
	w.mine(4)
	w.payOut("during the ceremony", 10_000)

	w.Holds.Ceremonies = false
	w.Holds.KeyProofs = true
	w.payOut("before the new key is usable", 10_000)
	w.wantMember(joiner, true, "after the ceremony")
	w.Holds.KeyProofs = false
	w.payOut("beside the move to the new key", 10_000)

	w.leave(w.Members[0])
	w.payOut("after a departure", 10_000)
	w.mine(4)
	w.payOut("beside the refund", 10_000)

	w.mine(5)
	w.mine(1) // the return
	w.wantStage(w.Members[0], bonds.Refunded, "in the end")
	w.verify(4)
}

// TestFirstAddressOutlivesRenewalsAndReplacements checks rules bonds-2 and bonds-3: a federation with bonds replaces
// members and renews its bonds for longer than their delay, and its very first address still works.
func TestFirstAddressOutlivesRenewalsAndReplacements(t *testing.T) {
	level.Need(t, level.CI)
	w := newBonded(t, 4)
	first := w.firstAddress()
	replaced := w.Members[:2]
	if level.AtLeast(level.Long) {
		replaced = w.Members[:4]
	}

	for _, founder := range replaced {
		successor := w.NewNode()
		w.MustDecide(membership.Name, membership.AdmitProposal(w.Committee().Number, successor.Card, founder.ID, 0))
		w.deposit(successor)
		for range 3 { // the deposit, the bond, and the refund
			w.mine(6)
		}
		founder.Stop()
		w.wantStage(founder, bonds.Returning, "after its replacement")
		w.mine(34)
		w.mine(6) // a renewal
	}

	w.market.Pay(first, 10_000_000)
	w.mine(6)
	w.payOut("from the first address", 9_000_000)
	w.verify(1 + 3*len(replaced))
}

// TestDepositFromTheTreasuryNeedsAllConfirmations checks rule bonds-1, even though the wallet would normally spend an
// output of its own transaction after one block.
func TestDepositFromTheTreasuryNeedsAllConfirmations(t *testing.T) {
	w := newWorld(t, 2)
	w.market.Pay(w.firstAddress(), 10_000_000)
	w.deposit(w.Members[0])
	w.mine(6)
	w.decideList("deposit", bitcoin.Payee{Script: w.address(w.Members[1]).Script, Amount: w.params.Deposit()})
	w.mine(5)
	w.wantNoBondTx("while the deposit has five confirmations")
	w.mine(1)
	w.pending()
}
