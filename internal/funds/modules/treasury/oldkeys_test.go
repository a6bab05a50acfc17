package treasury_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
)

// These tests cover the properties that any rule for old keys has to preserve.

// replaceOldest replaces the oldest member with a new one.
func (w *world) replaceOldest() {
	old := w.Voters()[0]
	w.MustDecide(membership.Name, membership.AdmitProposal(w.Committee().Number, w.NewNode().Card, old.ID, 0))
	old.Stop()
	w.step(2)
}

// TestOldKeyCannotMintCredit checks rules keys-8 and wallet-10. Former members pay their own address as a customer,
// take the payment back, and withdraw what the application has credited.
func TestOldKeyCannotMintCredit(t *testing.T) {
	level.Need(t, level.CI)
	w := newWorld(t, options{})
	old := scriptOf(must.Get(w.reserve(w.Members[0])))
	for range 3 {
		w.replaceOldest()
	}
	w.fund(10 * btc)

	for round := range 3 {
		deposit := w.market.Pay(old, 3*btc)
		w.mine(1)
		w.steal(deposit)
		w.mine(wallet.DepositDepth)
		if rows := w.ledger(wallet.KindDeposit); rows[len(rows)-1].In != 3*btc {
			t.Fatal("the ledger is missing the deposit")
		}
		w.pay(list(fmt.Sprint("withdrawal ", round), 3*btc))
		w.step(2)
	}

	if left := w.node().wallet.Balance(treasury.Name); left < 10*btc {
		t.Errorf("%v of 10 BTC are left at the current key", left)
	}
}

// TestOldKeyStillPaysAfterRotations checks rule keys-8: nobody has left, and the sweep waits.
func TestOldKeyStillPaysAfterRotations(t *testing.T) {
	w := newWorld(t, options{validate: always(policy.RetryLater)})
	w.fund(btc)
	for range 3 {
		w.Rotate()
	}

	wages := w.pay(list("wages", btc/2))
	w.step(3)
	w.wantPaid(wages)
}

// TestOldKeyPaysNobodyTwice checks rule wallet-10: a transaction that the log has lost makes a payment from the key
// that was current before a membership change.
func TestOldKeyPaysNobodyTwice(t *testing.T) {
	for _, rotations := range []int{1, 3} {
		t.Run(fmt.Sprint(rotations), func(t *testing.T) {
			w := newWorld(t, options{validate: always(policy.RetryLater)})
			utxo := wire.OutPoint{Hash: w.fund(btc).TxHash()}
			for range rotations {
				w.Rotate()
			}
			w.fund(btc)

			wages := list("wages", btc/2)
			w.mineTx(w.market.Spend([]wire.OutPoint{utxo}, market.Output(wages.Payees[0].Script, btc/2)))
			w.pay(wages)
			w.step(2)
			w.wantPaid(wages)
		})
	}
}

// TestOldKeyWithAStuckSweepIsReported checks rule policy-2. One operator rejects a sweep, and one member never votes.
func TestOldKeyWithAStuckSweepIsReported(t *testing.T) {
	level.Need(t, level.CI)
	w := newWorld(t, options{})
	w.fund(btc)
	w.Members[2].Pause("to look at the sweep")
	w.Members[3].Pause("stands in for a member that withholds its vote")
	w.Rotate()

	w.Members[2].Vote(w.SystemProposals(treasury.Name)[0], false)
	w.Members[2].Resume()
	w.Run(30 * moduletest.Day)
	w.step(1)
	w.wantReported(policy.WaitRefused, true)

	w.Approve(w.SystemProposals(treasury.Name)[0])
	w.wantReported(policy.WaitRefused, false)
}

// TestOldKeyStaysAfterAnObjection checks rule policy-4: neither time nor new members undo an objection.
func TestOldKeyStaysAfterAnObjection(t *testing.T) {
	level.Need(t, level.CI)
	w := newWorld(t, options{})
	w.fund(btc)
	for _, m := range w.Members {
		m.Pause("to look at the sweep")
	}
	w.Rotate()

	w.Refuse(w.SystemProposals(treasury.Name)[0])
	for _, m := range w.Members {
		m.Resume()
	}
	w.Run(30 * moduletest.Day)
	w.replaceOldest()

	if len(w.ledger(treasury.KindSweep)) > 0 {
		t.Error("the members swept without their operators")
	}
}

// TestOldKeyAnswersARetry checks rule treasury-9: a request ID identifies one address, even across a membership change.
func TestOldKeyAnswersARetry(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	first := must.Get(w.reserve(w.Members[0]))
	w.Rotate()

	w.requestIDs--
	if again := must.Get(w.reserve(w.Members[1])); again.Text != first.Text {
		t.Errorf("the retry gets %s, want %s", again.Text, first.Text)
	}
}

// TestOldKeyIsNotUsedForLaterInvoices checks rule treasury-9. A faulty member reserves the ID of a future invoice, so
// that its payer gets an address of a key that former members hold by then.
func TestOldKeyIsNotUsedForLaterInvoices(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	mallory, shop := w.Members[0], w.Members[1]
	must.Get(w.reserve(mallory))
	w.Rotate()
	w.Rotate()

	w.requestIDs--
	if address := must.Get(w.reserve(shop)); address.Key != must.Get(currentKey(w)) {
		t.Errorf("the invoice gets %s, want an address of the current key", address.Text)
	}
}

// TestOldKeyIsSweptDespiteDust checks rule treasury-11 for a treasury of small deposits.
func TestOldKeyIsSweptDespiteDust(t *testing.T) {
	level.Need(t, level.CI)
	w := newWorld(t, options{limits: policy.Limits{Spend: btc / 100}})
	w.fund(slices.Concat(repeat(btc/100, 20), repeat(1200, 90))...)
	w.Rotate()
	w.step(5)

	var left bitcoin.Sat
	for _, utxo := range w.utxos() {
		if utxo.Key != must.Get(currentKey(w)) {
			left += utxo.Value
		}
	}
	if left > 0 {
		t.Errorf("%v are still at the old key", left)
	}
}

// TestOldKeysRetireTogether checks rule keys-8: one vote ends a committee's power over every key it has held.
func TestOldKeysRetireTogether(t *testing.T) {
	w, oldest := rotatedWorld(t, options{})
	w.Rotate()
	w.retire(2)

	w.steal(wire.OutPoint{Hash: w.fundAt(oldest, 330).TxHash()})
	wages := w.pay(list("wages", btc/2))
	w.step(2)
	w.wantPaid(wages)
}

// TestNewerKeyOutlastsARetirement checks rules keys-8 and wallet-10 at the boundary.
func TestNewerKeyOutlastsARetirement(t *testing.T) {
	w, _ := rotatedWorld(t, options{})
	second := w.script(bitcoin.Receive, 0)
	w.Rotate()
	w.retire(1)

	w.steal(wire.OutPoint{Hash: w.fundAt(second, 330).TxHash()})
	if len(w.node().wallet.UnrecognizedSpends()) == 0 {
		t.Error("a theft from the second key didn't cause a pause, although only the first is retired")
	}
}

// TestDepositToARetiredKeyHasItsOwnKind checks rule wallet-18 for an address that nobody has reserved. A reversal must
// have the kind of its deposit, or a program that selects rows by kind would see only one of them.
func TestDepositToARetiredKeyHasItsOwnKind(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	old := w.script(bitcoin.Receive, 3)
	w.Rotate()
	current := w.script(bitcoin.Receive, 3)

	w.market.Pay(old, 1000)
	w.mine(1)
	w.retire(1)
	w.market.PayMany(market.Output(old, 2000), market.Output(current, 3000))
	w.mine(1)
	if err := w.market.Reorg(2); err != nil {
		t.Fatal(err)
	}
	w.sync()

	posted := make(map[bitcoin.Sat]string)
	for _, event := range moduletest.Only[wallet.LedgerPosted](w.Events) {
		posted[event.Entry.In] = event.Entry.Kind
	}
	want := map[bitcoin.Sat]string{1000: wallet.KindDeposit, 2000: wallet.KindRetiredDeposit, 3000: wallet.KindDeposit}
	if !maps.Equal(posted, want) {
		t.Errorf("the deposits are %v, want %v", posted, want)
	}

	reversed := make(map[bitcoin.Sat]string)
	for _, event := range moduletest.Only[wallet.LedgerReverted](w.Events) {
		reversed[event.Entry.In] = event.Entry.Kind
	}
	if !maps.Equal(reversed, want) {
		t.Errorf("the reversals are %v, want %v", reversed, want)
	}
}

// TestUnrecognizedSpendNamesItsNewestKey checks rule wallet-10. An older key would wrongly point to former members.
func TestUnrecognizedSpendNamesItsNewestKey(t *testing.T) {
	w, old := rotatedWorld(t, options{})
	dust := w.fundAt(old, 330, 330, 330).TxHash()
	current := w.fund(btc).TxHash()

	w.steal(wire.OutPoint{Hash: dust})
	mixed := []wire.OutPoint{{Hash: dust, Index: 1}, {Hash: current}, {Hash: dust, Index: 2}}
	w.mineTx(w.market.Spend(mixed, market.Output(market.Script("thief"), btc)))
	w.Members[0].LoseDisk()

	spends := w.Members[0].App.wallet.UnrecognizedSpends()
	if len(spends) != 2 || spends[0].Key != "treasury/1" || spends[1].Key != "treasury/2" {
		t.Errorf("the unrecognized spends are %v, want one from treasury/1 and one from treasury/2", spends)
	}
}
