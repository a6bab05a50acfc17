package wallet_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/toyowner"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestPaymentSettlesAtFinalDepth checks rule wallet-7: the owner is notified of the confirmation, and of settlement 99
// blocks later.
func TestPaymentSettlesAtFinalDepth(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 1_000_000)
	id := w.pay("alice", 300_000)
	w.wantWait("after the decision", id, wallet.WaitUnconfirmed)
	w.mine(1)
	w.wantPaid("alice", 300_000)
	w.wantWait("in a block", id, "")
	w.skip(wallet.FinalDepth - 2)
	w.wantState("at depth 99", id, wallet.Confirmed)
	w.skip(1)
	w.wantState("at depth 100", id, wallet.Settled)
	want := []hook{{"Confirmed", id, wallet.Confirmed}, {"Ended", id, wallet.Settled}}
	if got := moduletest.Only[hook](w.Events); !slices.Equal(got, want) {
		t.Errorf("the owner received %v, want %v", got, want)
	}
	if blobs := w.wallet().Blobs(); len(blobs) != 0 {
		t.Errorf("the wallet has %d blobs after its only payment has ended, want none", len(blobs))
	}
	w.wantBalanced("at the end")
}

// TestWithheldSignaturesPayOnceAndBlockNothing checks rules wallet-1 and wallet-2: a faulty member withholds the
// signatures of every attempt and gets the most awkward one mined, even after a reorg and a committee change. The payee
// is paid once, and other payments continue.
func TestWithheldSignaturesPayOnceAndBlockNothing(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 1_000_000, 900_000)
	for _, node := range w.nodes {
		node.NoRelay = true // so the faulty member alone decides what miners see
	}
	id := w.pay("alice", 300_000)
	w.idle(4)
	w.wantAttempts("after four blocks", id, 3)
	kept := xslices.Map(w.payment(id).Attempts, w.signed)
	for _, node := range w.nodes {
		node.NoRelay = false
	}
	w.Rotate()
	other := w.pay("bob", 200_000)

	w.force(kept[0])
	if p := w.payment(id); p.State != wallet.Confirmed || p.MinedIndex != 0 {
		t.Fatalf("with its first attempt in a block the payment is %v with attempt %d", p.State, p.MinedIndex)
	}
	if _, err := w.market.MineBlock(market.Template{Txs: kept[2:]}); err == nil {
		t.Fatal("a second attempt of the same payment was mined")
	}
	w.reorg(1, kept[1])
	w.mine(1)
	w.wantState("after the faulty member's moves", other, wallet.Confirmed)
	w.skip(wallet.FinalDepth)
	w.wantState("at the end", id, wallet.Settled)
	w.wantPaid("alice", 300_000)
	w.wantPaid("bob", 200_000)
	if spends := w.wallet().UnrecognizedSpends(); len(spends) > 0 {
		t.Errorf("old attempts counted as the unrecognized spends %v", spends)
	}
	w.wantBalanced("at the end")
}

// TestUnsignedPaymentNeverTimesOut checks rules wallet-1 and wallet-8: there's no way to know that an attempt is
// unsigned.
func TestUnsignedPaymentNeverTimesOut(t *testing.T) {
	level.Need(t, level.CI)
	w := newWorld(t)
	w.fund(shop, 1_000_000)
	w.Members[0].RefusesToSign, w.Members[1].RefusesToSign = true, true
	id := w.pay("alice", 300_000)
	w.skip(500)
	w.Run(30 * moduletest.Day)
	w.wantWait("after a month", id, wallet.WaitSignature)
	w.wantAttempts("while it is unsigned", id, 1)

	w.Members[0].RefusesToSign = false
	w.Settle()
	w.mine(1)
	w.wantPaid("alice", 300_000)
}

// TestInputsOfAllAttemptsStayReserved checks rule wallet-2: the deepest input is the conflict input, and a UTXO that
// only a losing attempt spends is released when the payment ends.
func TestInputsOfAllAttemptsStayReserved(t *testing.T) {
	w := newWorld(t)
	deepest := w.deposit(shop, 100_000)[0]
	utxos := w.fund(shop, 200_900, 50_000)
	id := w.pay("alice", 300_000)

	p := w.payment(id)
	if p.Conflict != deepest {
		t.Fatalf("the conflict input is %v, want the deepest input %v", p.Conflict, deepest)
	}
	if got := p.Newest().Inputs[0].OutPoint; got != utxos[0] {
		t.Fatalf("the first input is %v, want %v, which is not the deepest", got, utxos[0])
	}

	w.idle(2)
	if !w.payment(id).Newest().Spends(utxos[1]) {
		t.Fatal("the bump didn't add the last UTXO, although the others cannot pay for it")
	}

	wantReserved := func(owner string, want ...wire.OutPoint) {
		t.Helper()
		var got []wire.OutPoint
		for utxo := range w.wallet().Reserved(owner) {
			got = append(got, utxo.OutPoint)
		}
		if !slices.Equal(got, want) {
			t.Errorf("the %s has reserved %v, want %v", owner, got, want)
		}
	}
	wantReserved(shop, utxos[0], deepest, utxos[1])
	wantReserved(bank)

	w.force(w.signed(w.payment(id).Attempts[0]))
	wantReserved(shop, utxos[1])

	w.skip(wallet.FinalDepth - 2)
	if _, ok := w.wallet().ReservedBy(utxos[1]); !ok {
		t.Error("an input of the second attempt is free while a reorganization can still confirm that attempt")
	}

	w.skip(1)
	if _, ok := w.wallet().ReservedBy(utxos[1]); ok {
		t.Error("an input of the losing attempt is still reserved after the payment has ended")
	}
}

// TestSpendableUTXOsAreMatureAndOrdered checks rule wallet-3.
func TestSpendableUTXOsAreMatureAndOrdered(t *testing.T) {
	w := newWorld(t)
	want := func(when string, values ...bitcoin.Sat) {
		t.Helper()
		got := xslices.Map(w.wallet().Spendable(shop), func(utxo chainstate.Output) bitcoin.Sat { return utxo.Value })
		if !slices.Equal(got, values) {
			t.Fatalf("%s: the spendable UTXOs are %v, want %v", when, got, values)
		}
	}
	w.market.SetFeeRate(bitcoin.PerVByte(10))
	w.market.MineReward(market.Output(w.address(shop), 7_000))
	w.deposit(shop, 500, 20_000, 30_000)
	w.deposit(bank, 99_000)
	w.skip(wallet.DepositDepth - 3)
	want("at depth 5")
	w.skip(1)
	want("at depth 6", 30_000, 20_000)
	w.Rotate()
	w.fund(shop, 40_000)
	want("with a newer key", 30_000, 20_000, 40_000)

	id := w.pay("alice", 10_000)
	want("with a reserved UTXO", 20_000, 40_000)
	change := 20_000 - w.payment(id).Newest().Fee()
	w.mine(1)
	want("with change in a block", 20_000, 40_000, change)
	w.skip(wallet.FinalDepth - 1 - int(w.market.Height()))
	want("with a coinbase at depth 99", 20_000, 40_000, change)
	w.skip(1)
	want("with a coinbase at depth 100", 20_000, 7_000, 40_000, change)
}

// TestPaymentIsRebuiltWithoutALostInput checks rule wallet-6: the payment waits until its owner can build an attempt.
func TestPaymentIsRebuiltWithoutALostInput(t *testing.T) {
	w := newWorld(t)
	conflict := w.fund(shop, 200_000)[0]
	lost := w.fund(shop, 150_000)[0]
	id := w.pay("alice", 300_000)

	w.reorg(wallet.DepositDepth, w.market.DoubleSpend(lost.Hash))
	w.wantState("without the second deposit", id, wallet.Broken)
	w.wantWait("without the second deposit", id, wallet.WaitReorganized)

	w.fund(shop, 160_000)
	w.wantAttempts("after another deposit", id, 2)
	if a := w.payment(id).Newest(); !a.Spends(conflict) || a.Spends(lost) {
		t.Fatalf("the rebuilt attempt spends %v, want the conflict input and not the lost input", a.Inputs)
	}
	attempted := hook{name: "Attempted", payment: id, state: wallet.Pending}
	if !slices.Contains(moduletest.Only[hook](w.Events), attempted) {
		t.Error("the owner was not notified of the rebuilt attempt")
	}

	w.mine(1)
	w.wantPaid("alice", 300_000)
	w.idle(3)
	w.wantAttempts("while an attempt is in a block", id, 2)
	w.wantBalanced("at the end")
}

// TestPaymentDiesWhenAConflictIsFinal checks rule wallet-8: until then a reorganization revives the payment.
func TestPaymentDiesWhenAConflictIsFinal(t *testing.T) {
	w := newWorld(t)
	w.configure(toyowner.Settings{ExplainsSpends: true})
	utxos := w.fund(shop, 200_000, 150_000)
	id := w.pay("alice", 300_000)
	fallback := w.market.Spend(utxos[:1], market.Output(market.Script("heir"), 199_500))
	w.force(fallback)
	w.skip(wallet.FinalDepth - 2)
	w.wantState("at depth 99", id, wallet.Conflicted)
	w.wantWait("at depth 99", id, wallet.WaitReorganized)

	w.reorg(wallet.FinalDepth - 1)
	w.wantState("after a reorganization of 99 blocks", id, wallet.Pending)
	w.force(fallback)
	w.skip(wallet.FinalDepth - 1)
	w.wantState("at depth 100", id, wallet.Dead)
	if free := w.wallet().Spendable(shop); len(free) != 1 || free[0].OutPoint != utxos[1] {
		t.Errorf("after the payment died, the free UTXOs are %v, want its other input", free)
	}
	w.wantBalanced("at the end")
}

// TestPaymentsDieWithTheirAncestor checks rule wallet-8: two generations of payments spend the change of an attempt
// that then loses against another attempt of its payment.
func TestPaymentsDieWithTheirAncestor(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 1_000_000)
	parent := w.pay("alice", 100_000)
	w.idle(2)
	w.mine(1)
	child := w.pay("bob", 100_000)
	w.mine(1)
	grandchild := w.pay("carol", 100_000)

	w.reorg(2, w.signed(w.payment(parent).Attempts[0]))
	w.skip(wallet.FinalDepth - 4)
	w.wantState("at depth 99", child, wallet.Conflicted)
	w.wantState("at depth 99", grandchild, wallet.Conflicted)
	w.skip(1)
	w.wantState("at depth 100", parent, wallet.Settled)
	w.wantState("at depth 100", child, wallet.Dead)
	w.wantState("at depth 100", grandchild, wallet.Dead)
	w.wantPaid("bob")
	w.wantBalanced("at the end")
}

// TestPaymentDiesWhenItsParentFallbackIsReplaced checks rule wallet-8 for an ancestor that isn't an attempt.
func TestPaymentDiesWhenItsParentFallbackIsReplaced(t *testing.T) {
	w := newWorld(t)
	w.configure(toyowner.Settings{ExplainsSpends: true})
	utxos := w.fund(shop, 1_000_000)
	w.force(w.market.Spend(utxos, market.Output(w.address(shop), 999_500)))
	w.skip(wallet.DepositDepth - 1)
	id := w.pay("alice", 100_000)
	w.reorg(wallet.DepositDepth)
	w.wantState("while the fallback payout can return", id, wallet.Orphaned)
	w.force(w.market.Spend(utxos, market.Output(w.address(shop), 999_000)))
	w.skip(wallet.FinalDepth - 1)
	w.wantState("when the rival is final", id, wallet.Dead)
	w.wantBalanced("at the end")
}

// TestShortReorganizationKeepsAChainOfPayments checks rules wallet-5 and wallet-8: an attempt that has left its block
// is not bumped immediately, so the payment that spends its change survives.
func TestShortReorganizationKeepsAChainOfPayments(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 1_000_000)
	parent := w.pay("alice", 100_000)
	w.mine(1)
	child := w.pay("bob", 100_000)

	w.reorg(1)
	w.wantState("after the reorganization", child, wallet.Orphaned)
	w.wantAttempts("after the reorganization", parent, 1)
	unconfirmed := hook{name: "Unconfirmed", payment: parent, state: wallet.Confirmed}
	if !slices.Contains(moduletest.Only[hook](w.Events), unconfirmed) {
		t.Error("the owner was not notified that the attempt has left its block")
	}

	w.mine(2)
	w.wantPaid("alice", 100_000)
	w.wantPaid("bob", 100_000)
	w.wantBalanced("at the end")
}

// TestOnlyOperatorsAbandonAnOrphanedPayment checks rule wallet-9.
func TestOnlyOperatorsAbandonAnOrphanedPayment(t *testing.T) {
	w := newWorld(t)
	utxo := w.fund(shop, 1_000_000)[0]
	id := w.pay("alice", 100_000)
	if err := w.Decide(wallet.Name, wallet.AbandonProposal(id)).Err; !errors.Is(err, wallet.ErrState) {
		t.Fatalf("abandoning a pending payment: %v, want %v", err, wallet.ErrState)
	}
	w.reorg(wallet.DepositDepth, w.market.DoubleSpend(utxo.Hash))
	w.skip(2 * wallet.FinalDepth)
	w.wantWait("long after the deposit was double-spent", id, wallet.WaitReorganized)

	proposal := w.Members[1].Open(wallet.Name, wallet.AbandonProposal(id))
	w.wantState("before operators vote", id, wallet.Orphaned)
	w.Approve(proposal)
	w.wantState("after operators have voted", id, wallet.Dead)
	w.wantBalanced("at the end")
}

// TestReplacementRacesTheEarlierAttempts checks rules wallet-2 and wallet-16: a cancellation replaces the payment in
// the mempool.
func TestReplacementRacesTheEarlierAttempts(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 1_000_000)
	id := w.pay("alice", 300_000)
	cancel := func(t *toy, env module.Env) error {
		p, _ := t.wallet.Payment(id)
		change := p.Newest().Change
		a := t.wallet.NewAttempt(p.Newest().Inputs, []*wire.TxOut{market.Output(change[0].Script, 0)})
		fee := must.Get(must.Get(t.wallet.QuoteReplacement(p)).Fee(a.Weight(), bitcoin.MaxMoney))
		a.Change = change
		a.Tx.TxOut[0].Value = int64(a.Fee() - fee)
		return t.addAttempt(env, id, a)
	}

	err := w.decide(func(t *toy, _ module.Env) error { return t.wallet.CheckAddAttempt(bank, id, wallet.Attempt{}) })
	if !errors.Is(err, wallet.ErrUnknownPayment) {
		t.Errorf("adding an attempt to another owner's payment: %v, want %v", err, wallet.ErrUnknownPayment)
	}

	must.Do(t, w.decide(cancel))
	w.mine(1)
	w.wantPaid("alice")
	w.wantState("after the next block", id, wallet.Confirmed)

	if err := w.decide(cancel); !errors.Is(err, wallet.ErrState) {
		t.Errorf("adding an attempt while another is in a block: %v, want %v", err, wallet.ErrState)
	}
}

// TestUnrecognizedSpendAtARetiredKeyPausesNobody checks rules wallet-3, wallet-10 and wallet-21.
func TestUnrecognizedSpendAtARetiredKeyPausesNobody(t *testing.T) {
	w := newWorld(t)
	baits := w.fund(shop, 5000, 5000, 1_000_000)
	w.Rotate()
	w.pay("alice", 300_000)
	w.MustDecide(keys.Name, keys.RetireProposal("treasury/1"))
	if free := w.wallet().Spendable(shop); len(free) > 0 {
		t.Errorf("the wallet offers the UTXOs %v of a retired key", free)
	}
	w.mine(1)
	current := w.fund(shop, 5000)[0]
	w.wantPaid("alice", 300_000)

	for pauses, stolen := range [][]wire.OutPoint{{baits[0]}, {baits[1], current}} {
		w.reorg(0, w.market.Spend(stolen, market.Output(market.Script("thief"), 1000)))
		alerts := moduletest.Only[wallet.RetiredKeySpent](w.Events)
		if got := len(w.wallet().UnrecognizedSpends()); got != pauses || len(alerts) != 1 {
			t.Errorf("theft of %v: %d pauses and %d alerts, want %d and 1", stolen, got, len(alerts), pauses)
		}
	}
	w.wantBalanced("at the end")
}
