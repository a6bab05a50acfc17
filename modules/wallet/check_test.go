package wallet_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/test/sim/market"
)

// input returns the input for a UTXO that the state tracks.
func (t *toy) input(outpoint wire.OutPoint) wallet.Input {
	utxo, _ := t.chain.Output(outpoint)
	return must(t.wallet.Input(utxo))
}

func addInput(a *wallet.Attempt, in wallet.Input) {
	a.Inputs = append(slices.Clip(a.Inputs), in)
	a.Tx.AddTxIn(&wire.TxIn{PreviousOutPoint: in.OutPoint, Sequence: wallet.Sequence})
	a.Tx.TxOut[0].Value += int64(in.Value)
}

// TestBadAttemptsAreRefused checks rules W2, W3 and W12: no mistake of an owner reaches the state.
func TestBadAttemptsAreRefused(t *testing.T) {
	w := newWorld(t)
	banks := w.deposit(bank, 500_000)[0]
	utxos := w.fund(shop, 3_000_000, 2_000_000, 1_000_000)
	spent, reserved, free := utxos[0], utxos[1], utxos[2]
	toy := w.app().shop
	spentInput := toy.input(spent)
	w.pay("alice", 2_900_000)
	w.mine(1)
	open := w.pay("bob", 1_500_000)
	immature := w.deposit(shop, 700_000)[0]
	unconfirmed := toy.input(free)
	unconfirmed.OutPoint = wire.OutPoint{Hash: w.payment(open).Newest().TxID, Index: 1}

	type attempt = *wallet.Attempt
	cases := []struct {
		name   string
		change func(a attempt)
		want   error
	}{
		{"nothing wrong", func(attempt) {}, nil},
		{"a data output", func(a attempt) { a.Tx.AddTxOut(market.Output([]byte{0x6a, 1, 7}, 0)) }, nil},
		{"no transaction", func(a attempt) { a.Tx = nil }, wallet.ErrForm},
		{"an input too few", func(a attempt) { a.Inputs = nil }, wallet.ErrForm},
		{"another owner's UTXO", func(a attempt) { addInput(a, toy.input(banks)) }, wallet.ErrInput},
		{"another UTXO in the transaction", func(a attempt) { a.Tx.TxIn[0].PreviousOutPoint = banks }, wallet.ErrInput},
		{"a third party's UTXO", func(a attempt) { addInput(a, wallet.Input{Value: 9}) }, wallet.ErrInput},
		{"an input without a key", func(a attempt) { a.Inputs[0].Key = [33]byte{} }, wallet.ErrInput},
		{"a witness", func(a attempt) { a.Tx.TxIn[0].Witness = wire.TxWitness{{1}} }, wallet.ErrInput},
		{"one UTXO twice", func(a attempt) { addInput(a, a.Inputs[0]) }, wallet.ErrInput},
		{"a spent UTXO", func(a attempt) { addInput(a, spentInput) }, wallet.ErrInput},
		{"unconfirmed change", func(a attempt) { addInput(a, unconfirmed) }, wallet.ErrInput},
		{"a false value", func(a attempt) { a.Inputs[0].Value++ }, wallet.ErrInput},
		{"a signature script", func(a attempt) { a.Tx.TxIn[0].SignatureScript = []byte{1} }, wallet.ErrInput},
		{"a reserved UTXO", func(a attempt) { addInput(a, toy.input(reserved)) }, wallet.ErrReserved},
		{"an immature deposit", func(a attempt) { addInput(a, toy.input(immature)) }, wallet.ErrImmature},
		{"dust", func(a attempt) { a.Tx.AddTxOut(market.Output(market.Script("x"), 293)) }, wallet.ErrOutput},
		{"a non-standard script", func(a attempt) { a.Tx.TxOut[0].PkScript = []byte{0x51} }, wallet.ErrOutput},
		{"money from nothing", func(a attempt) { a.Tx.TxOut[0].Value += 1_000_000 }, wallet.ErrOutput},
		{"change for another owner", func(a attempt) { a.Change[0].Owner = bank }, wallet.ErrOutput},
		{"version 2", func(a attempt) { a.Tx.Version = 2 }, wallet.ErrForm},
		{"a final sequence", func(a attempt) { a.Tx.TxIn[0].Sequence = wire.MaxTxInSequenceNum }, wallet.ErrForm},
		{"a lock time", func(a attempt) { a.Tx.LockTime = 1000 }, wallet.ErrForm},
		{"a huge note", func(a attempt) { a.Note = make([]byte, wallet.MaxNoteSize+1) }, wallet.ErrForm},
		{"too large for TRUC", func(a attempt) {
			for range 330 {
				a.Tx.AddTxOut(market.Output(market.Script("x"), 300))
				a.Tx.TxOut[1].Value -= 400
			}
		}, wallet.ErrForm},
		{"no fee", func(a attempt) { a.Tx.TxOut[0].Value += int64(a.Fee()) }, wallet.ErrFee},
		{"a fee above fee_max", func(a attempt) { a.Tx.TxOut[1].Value -= 40_000 }, wallet.ErrFee},
	}
	terms := wallet.Terms{Owner: shop}
	valid := func() wallet.Attempt {
		return must(toy.build(order{payee: "carol", amount: 10_000}, nil, must(toy.wallet.Quote())))
	}
	for _, c := range cases {
		a := valid()
		c.change(&a)
		if err := toy.wallet.CheckBegin(terms, a); !errors.Is(err, c.want) {
			t.Errorf("an attempt with %s: %v, want %v", c.name, err, c.want)
		}
	}
	if err := toy.wallet.CheckAddAttempt(shop, open, valid()); !errors.Is(err, wallet.ErrConflict) {
		t.Errorf("a second attempt from other UTXOs: %v, want %v", err, wallet.ErrConflict)
	}
	if err := toy.wallet.CheckBegin(wallet.Terms{Owner: "thief"}, valid()); !errors.Is(err, wallet.ErrUnknownOwner) {
		t.Errorf("a payment of an unknown owner: %v, want %v", err, wallet.ErrUnknownOwner)
	}
}

// TestBadBumpsAreRefused checks rules W3 and W5. Above all, a bump cannot spend the change of the attempt that it
// replaces, which would leave the payment without an attempt that can be mined.
func TestBadBumpsAreRefused(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 1_000_000)
	id := w.pay("alice", 300_000)
	type tamper = func(t *toy, p wallet.Payment, a *wallet.Attempt)
	cases := []struct {
		name   string
		tamper tamper
		want   error
	}{
		{"its own change as an input", func(_ *toy, p wallet.Payment, a *wallet.Attempt) {
			in := a.Inputs[0]
			in.OutPoint = wire.OutPoint{Hash: p.Newest().TxID, Index: 1}
			addInput(a, in)
		}, wallet.ErrInput},
		{"another payee", func(_ *toy, _ wallet.Payment, a *wallet.Attempt) {
			a.Tx.TxOut[0].PkScript = market.Script("mallory")
		}, wallet.ErrPayees},
		{"more for the payee", func(_ *toy, _ wallet.Payment, a *wallet.Attempt) {
			a.Tx.TxOut[0].Value++
			a.Tx.TxOut[1].Value--
		}, wallet.ErrPayees},
		{"too little fee", func(_ *toy, _ wallet.Payment, a *wallet.Attempt) { a.Tx.TxOut[1].Value++ }, wallet.ErrFee},
		{"too much fee", func(_ *toy, _ wallet.Payment, a *wallet.Attempt) {
			a.Tx.TxOut[1].Value -= 999
		}, wallet.ErrFee},
	}
	w.idle(1)
	for _, c := range cases {
		w.script.tamper = c.tamper
		w.idle(1)
		w.wantAttempts("after a bump with "+c.name, id, 1)
		if wait := w.wantWait(c.name, id, wallet.WaitAtLimit); !strings.Contains(wait.Until, c.want.Error()) {
			t.Errorf("after a bump with %s the payment waits until %q, want the error %q", c.name, wait.Until, c.want)
		}
	}
	w.mine(1)
	w.wantPaid("alice", 300_000)
}

// TestVersionFollowsTheNodes checks rule W12: a federation whose nodes do not relay TRUC still pays.
func TestVersionFollowsTheNodes(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 1_000_000)
	id := w.pay("alice", 300_000)
	if version := w.payment(id).Newest().Tx.Version; version != 3 {
		t.Errorf("with nodes that relay TRUC the version is %d, want 3", version)
	}
	if version := w.wallet().Version(wallet.MaxTRUCWeight + 1); version != 2 {
		t.Errorf("above 10,000 vB the version is %d, want 2", version)
	}
	for _, node := range w.nodes {
		node.NoTRUC = true
	}
	w.market.Evict(w.payment(id).Newest().TxID)
	w.mine(3)
	w.wantPaid("alice", 300_000)
}

// TestChangeAtANewScriptIsWatched checks rule W12: the wallet watches the change of every attempt.
func TestChangeAtANewScriptIsWatched(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 1_000_000)
	err := w.decide(func(t *toy, env module.Env) error {
		a := must(t.build(order{payee: "alice", amount: 300_000}, nil, must(t.wallet.Quote())))
		a.Change = []chain.Watch{t.watch(bitcoin.Path{Branch: bitcoin.Bond, Index: 77})}
		a.Tx.TxOut[1].PkScript = a.Change[0].Script
		return t.begin(env, wallet.Terms{Owner: shop}, a)
	})
	if err != nil {
		t.Fatal(err)
	}
	w.mine(1)
	if got, want := w.wallet().Balance(shop), 700_000-w.payment(1).Mined().Fee(); got != want {
		t.Errorf("the balance is %v, want the change of %v", got, want)
	}
}
