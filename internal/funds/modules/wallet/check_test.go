package wallet_test

import (
	"bytes"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/refusal"
	"github.com/frostfed/frostfed/protocols/module"
)

// input returns the input for a UTXO that the state tracks.
func (t *toy) input(outpoint wire.OutPoint) wallet.Input {
	utxo, _ := t.chain.Output(outpoint)
	return must.Get(t.wallet.Input(utxo))
}

func addInput(a *wallet.Attempt, in wallet.Input) {
	a.Inputs = append(slices.Clip(a.Inputs), in)
	a.Tx.AddTxIn(&wire.TxIn{PreviousOutPoint: in.OutPoint, Sequence: wallet.Sequence})
	a.Tx.TxOut[0].Value += int64(in.Value)
}

// TestBadAttemptsAreRefused checks rules wallet-2, wallet-3 and wallet-12: an owner's mistakes don't reach the state.
func TestBadAttemptsAreRefused(t *testing.T) {
	w := newWorld(t)
	lost := chainstate.Watch{Script: market.Script("lost"), Owner: shop, Key: bitcoin.PublicKey{2}}
	err := w.decide(func(t *toy, env module.Env) error {
		if _, ok := env.(dryRun); !ok {
			t.chain.WatchScript(lost)
		}
		return nil
	})
	must.Do(t, err)

	keyless := wallet.Input{OutPoint: w.market.Pay(lost.Script, 9000), Value: 9000, Key: lost.Key, Script: lost.Script}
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
	valid := func() wallet.Attempt {
		return must.Get(toy.Build(order{Payee: "carol", Amount: 10_000}, nil, must.Get(toy.wallet.Quote())))
	}
	with := func(change func(attempt)) error {
		a := valid()
		change(&a)
		return toy.wallet.CheckBegin(wallet.Terms{Owner: shop}, a)
	}
	spending := func(in wallet.Input) error { return with(func(a attempt) { addInput(a, in) }) }
	paying := func(outputs int, value bitcoin.Sat, version int32) error {
		return with(func(a attempt) {
			a.Tx.Version = version
			for range outputs {
				a.Tx.AddTxOut(market.Output(market.Script("x"), value))
				a.Tx.TxOut[1].Value -= int64(value)
			}
		})
	}

	data := market.Output([]byte{0x6a, 1, 7}, 0)
	if err := errors.Join(with(func(attempt) {}), with(func(a attempt) { a.Tx.AddTxOut(data) })); err != nil {
		t.Errorf("valid attempts: %v, want no error", err)
	}

	unused := toy.Watch(bitcoin.Path{Index: 7})
	propose := func(body []byte) error {
		return toy.wallet.Check(nil, module.Motion{Kind: module.Proposal, Body: body})
	}
	blank := func() *wallet.Module {
		return wallet.New(chainstate.New(w.Members[0].Keys, bitcoin.Regtest, chainstate.Params{}))
	}
	load := func(owner string, snapshot []byte) error {
		m := blank()
		m.AddOwner(owner, toy)
		return errors.Join(m.Restore(snapshot), m.Load(w.Members[0].Local(wallet.Name)))
	}

	onlyData := func(a attempt) {
		a.Tx.TxOut = []*wire.TxOut{data}
		a.Change = nil
	}
	asCancellation := func(a attempt) {
		a.Tx.TxOut = a.Tx.TxOut[1:]
		a.Cancels = true
	}
	disguised := w.payment(open).Newest()
	disguised.Cancels = true // Paused members sign cancellations, so this would get Bob's payment past a pause.
	offPath := chainstate.Output{Watch: chainstate.Watch{Key: unused.Key}}

	const (
		lacks      = "missing inputs or outputs"
		notOurs    = "not a confirmed, unspent UTXO"
		differs    = "has a different value"
		overspends = "above the input value"
		notChange  = "change must be"
	)
	refusal.Check(t, refusal.Table{
		{"no transaction", with(func(a attempt) { a.Tx = nil }), lacks},
		{"no outputs", with(func(a attempt) { a.Tx.TxOut = nil }), lacks},
		{"an input too few", with(func(a attempt) { a.Inputs = nil }), lacks},
		{"a nil input", with(func(a attempt) { a.Tx.TxIn[0] = nil }), lacks},
		{"a nil output", with(func(a attempt) { a.Tx.TxOut[0] = nil }), lacks},
		{"another outpoint", with(func(a attempt) { a.Tx.TxIn[0].PreviousOutPoint = banks }), "out of order"},
		{"one UTXO twice", with(func(a attempt) { addInput(a, a.Inputs[0]) }), "duplicated"},
		{"a negative input", spending(wallet.Input{Value: -1}), "out-of-range value"},
		{"inputs that overflow", spending(wallet.Input{Value: math.MaxInt64}), "out-of-range value"},
		{"more than all bitcoins", spending(wallet.Input{Value: bitcoin.MaxMoney}), "out-of-range value"},
		{"a witness", with(func(a attempt) { a.Tx.TxIn[0].Witness = wire.TxWitness{{1}} }), "a witness"},
		{"a signature script", with(func(a attempt) { a.Tx.TxIn[0].SignatureScript = []byte{1} }), "signature script"},
		{"many tweaks", spending(wallet.Input{Tweaks: make([][32]byte, 300), XOnly: make([]bool, 300)}), "bad tweaks"},
		{"tweaks without modes", with(func(a attempt) { a.Inputs[0].XOnly = nil }), "bad tweaks"},
		{"a negative output", with(func(a attempt) { a.Tx.TxOut[1].Value = -1 }), overspends},
		{"outputs that overflow", with(func(a attempt) { a.Tx.TxOut[1].Value = math.MaxInt64 }), overspends},
		{"funds from nothing", with(func(a attempt) { a.Tx.TxOut[0].Value += 1_000_000 }), overspends},

		{"another owner's UTXO", spending(toy.input(banks)), notOurs},
		{"a third party's UTXO", spending(wallet.Input{Value: 9}), notOurs},
		{"a spent UTXO", spending(spentInput), notOurs},
		{"unconfirmed change", spending(unconfirmed), notOurs},
		{"an input without a key", with(func(a attempt) { a.Inputs[0].Key = bitcoin.PublicKey{} }), differs},
		{"a false value", with(func(a attempt) { a.Inputs[0].Value++ }), differs},
		{"a false script", with(func(a attempt) { a.Inputs[0].Script = market.Script("x") }), differs},
		{"a UTXO whose key is gone", spending(keyless), "not at a live key"},
		{"a reserved UTXO", spending(toy.input(reserved)), wallet.ErrReserved.Error()},
		{"an immature deposit", spending(toy.input(immature)), wallet.ErrImmature.Error()},

		{"dust", paying(1, 293, 3), "below the dust limit"},
		{"a non-standard script", with(func(a attempt) { a.Tx.TxOut[0].PkScript = []byte{0x51} }), "output 0: "},
		{"change without an output", with(func(a attempt) { a.Change[0] = unused }), notChange},
		{"a second change without one", with(func(a attempt) { a.Change = append(a.Change, unused) }), notChange},
		{"a payee as change", with(func(a attempt) { a.Change[0].Script = a.Tx.TxOut[0].PkScript }), notChange},
		{"change to an unknown key", with(func(a attempt) { a.Change[0].Key = bitcoin.PublicKey{2} }), notChange},
		{"change for another owner", with(func(a attempt) { a.Change[0].Owner = bank }), notChange},

		{"version 2", with(func(a attempt) { a.Tx.Version = 2 }), "version 2"},
		{"too large for TRUC", paying(330, 294, 3), "version 3"},
		{"too large for relay", paying(3300, 294, 2), "vB is too large"},
		{"too small for relay", with(onlyData), "smaller than"},
		{"a huge note", with(func(a attempt) { a.Note = make([]byte, wallet.MaxNoteSize+1) }), "too large to store"},
		{"a huge record", with(func(a attempt) { a.Change = slices.Repeat(a.Change, 6000) }), "too large to store"},
		{"a final sequence", with(func(a attempt) { a.Tx.TxIn[0].Sequence = math.MaxUint32 }), "sequence number"},
		{"a lock time", with(func(a attempt) { a.Tx.LockTime = 1000 }), "lock time"},
		{"a cancellation that pays", with(func(a attempt) { a.Cancels = true }), "a cancellation must"},
		{"a cancellation of nothing", with(asCancellation), "a cancellation must"},
		{"a cancellation that keeps a payee", toy.wallet.CheckAddAttempt(shop, open, disguised), "a cancellation must"},
		{"no fee", with(func(a attempt) { a.Tx.TxOut[0].Value += int64(a.Fee()) }), wallet.ErrFee.Error()},
		{"a fee above fee_max", with(func(a attempt) { a.Tx.TxOut[1].Value -= 40_000 }), wallet.ErrFee.Error()},

		{"an unknown owner", toy.wallet.CheckBegin(wallet.Terms{Owner: "x"}, valid()), wallet.ErrUnknownOwner.Error()},
		{"an attempt from other UTXOs", toy.wallet.CheckAddAttempt(shop, open, valid()), wallet.ErrConflict.Error()},
		{"an attempt for no payment", toy.wallet.CheckAddAttempt("", 99, valid()), wallet.ErrUnknownPayment.Error()},
		{"a bump of no payment", propose(wallet.BumpProposal(99, 1000)), wallet.ErrUnknownPayment.Error()},
		{"a cancellation of no payment", propose(wallet.CancelProposal(99)), wallet.ErrUnknownPayment.Error()},
		{"an owner that cannot cancel", propose(wallet.CancelProposal(open)), wallet.ErrCannotCancel.Error()},
		{"a UTXO of an unknown key", refusal.Of(toy.wallet.Input(chainstate.Output{})), "not at a live key"},
		{"a UTXO off its path", refusal.Of(toy.wallet.Input(offPath)), "match its derivation path"},
		{"a quote without a fee rate", refusal.Of(blank().Quote()), wallet.ErrNoFeeRate.Error()},
		{"a snapshot of another owner", load(bank, toy.wallet.Snapshot()), "or its owner"},
		{"a snapshot without attempts", load(shop, toy.wallet.SnapshotWithoutAttempts()), "missing its attempts"},
	})
}

// TestRefusedAttemptChangesNothing checks that Begin and AddAttempt validate an attempt themselves, even if the owner
// didn't check it first (spec wallet-12).
func TestRefusedAttemptChangesNothing(t *testing.T) {
	w := newSmallWorld(t)
	w.fund(shop, 1_000_000, 900_000)
	alice := w.payment(w.pay("alice", 300_000))
	bob := w.pay("bob", 200_000)
	before := w.wallet().Snapshot()

	calls := map[string]func(*toy, module.Env) error{
		"Begin":      func(t *toy, env module.Env) error { return t.begin(env, alice.Terms, alice.Newest()) },
		"AddAttempt": func(t *toy, env module.Env) error { return t.addAttempt(env, bob, alice.Newest()) },
	}
	for name, call := range calls {
		var got error
		must.Do(t, w.decide(func(t *toy, env module.Env) error {
			if _, ok := env.(dryRun); !ok {
				got = call(t, env)
			}
			return nil
		}))

		if !errors.Is(got, wallet.ErrReserved) {
			t.Errorf("%s with another payment's input: got %v, want %v", name, got, wallet.ErrReserved)
		}
		if !bytes.Equal(w.wallet().Snapshot(), before) {
			t.Fatalf("%s changed the state", name)
		}
	}
}

// TestRebuiltAttemptMustKeepTheConflictInput checks that a buggy owner can't rebuild a payment from unrelated UTXOs.
// Both attempts could confirm if the lost input came back (spec wallet-2, wallet-6).
func TestRebuiltAttemptMustKeepTheConflictInput(t *testing.T) {
	w := newSmallWorld(t)
	w.fund(shop, 200_000)
	lost := w.fund(shop, 150_000)[0]
	id := w.pay("alice", 300_000)
	w.reorg(wallet.DepositDepth, w.market.DoubleSpend(lost.Hash))

	w.script.tamper = func(t *toy, p wallet.Payment, a *wallet.Attempt) {
		*a = must.Get(t.Build(orderOf(p), nil, must.Get(t.wallet.Quote())))
	}
	w.fund(shop, 1_000_000)
	w.wantAttempts("after a rebuild without the conflict input", id, 1)

	w.script.tamper = nil
	w.idle(1)
	w.wantAttempts("after a valid rebuild", id, 2)
}

// TestOnlyOneNewPaymentTakesAReleasedInput checks who may spend a retired key's UTXO that's left over from the losing
// attempt of a confirmed payment (spec wallet-2).
func TestOnlyOneNewPaymentTakesAReleasedInput(t *testing.T) {
	w := newSmallWorld(t)
	leftover := w.app().shop.input(w.fund(shop, 300_700, 50_000)[1])
	alice := w.pay("alice", 300_000)
	w.idle(wallet.BumpAge)
	if !w.payment(alice).Newest().Spends(leftover.OutPoint) {
		t.Fatal("the fee bump didn't add the second UTXO")
	}
	w.force(w.signed(w.payment(alice).Attempts[0]))
	w.Rotate()
	w.MustDecide(keys.Name, keys.RetireProposal("treasury/1"))
	w.fund(shop, 1_000_000)
	bob := w.payment(w.pay("bob", 10_000))

	spending := func(inputs ...wallet.Input) wallet.Attempt {
		return must.Get(w.app().shop.Build(orderOf(bob), inputs, must.Get(w.wallet().Quote())))
	}
	replacement := spending(bob.Newest().Inputs[0], leftover)
	if err := w.wallet().CheckAddAttempt(shop, bob.ID, replacement); !errors.Is(err, wallet.ErrReserved) {
		t.Errorf("replacement for an open payment: got %v, want %v", err, wallet.ErrReserved)
	}

	first := spending(leftover)
	begin := func(t *toy, env module.Env) error { return t.begin(env, wallet.Terms{Owner: shop}, first) }
	must.Do(t, w.decide(begin))
	if err := w.decide(begin); !errors.Is(err, wallet.ErrReserved) {
		t.Errorf("second new payment: got %v, want %v", err, wallet.ErrReserved)
	}
}

// TestSharingAnotherInputIsNotEnough checks rule wallet-1. Two attempts that each keep a different input of the first
// attempt could both confirm.
func TestSharingAnotherInputIsNotEnough(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 1_000_000, 1_000_000)
	p := w.payment(w.pay("alice", 1_500_000))
	quote := must.Get(w.wallet().Quote())

	for _, in := range p.Newest().Inputs {
		want := wallet.ErrConflict
		if in.OutPoint == p.Conflict {
			want = nil
		}
		next := must.Get(w.app().shop.Build(order{Payee: "alice", Amount: 1000}, []wallet.Input{in}, quote))
		if err := w.wallet().CheckAddAttempt(shop, p.ID, next); !errors.Is(err, want) {
			t.Errorf("an attempt that keeps only %v: %v, want %v", in.OutPoint, err, want)
		}

		next.Tx.TxOut = next.Tx.TxOut[1:]
		next.Cancels = true
		if err := w.wallet().CheckAddAttempt(shop, p.ID, next); !errors.Is(err, want) {
			t.Errorf("a cancellation that keeps only %v: %v, want %v", in.OutPoint, err, want)
		}
	}
}

// TestBadBumpsAreRefused checks rules wallet-3 and wallet-5. Above all, a bump can't spend the change of the attempt
// that it replaces, which would leave the payment without an attempt that can be mined.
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
			t.Errorf("after a bump with %s the payment is waiting until %q, want the error %q",
				c.name, wait.Until, c.want)
		}
	}

	w.mine(1)
	w.wantPaid("alice", 300_000)
}

// TestBumpIsCheckedForEveryPayee checks fee bumps of a payment with two payees. Bumps bypass the spending policy, so
// they must not redirect funds (spec wallet-5).
func TestBumpIsCheckedForEveryPayee(t *testing.T) {
	w := newSmallWorld(t)
	w.fund(shop, 1_000_000)
	to := func(payee string, amount bitcoin.Sat) *wire.TxOut { return market.Output(market.Script(payee), amount) }
	alice, bob := to("alice", 200_000), to("bob", 100_000)
	setPayees := func(a *wallet.Attempt, payees ...*wire.TxOut) {
		fee := a.Fee()
		change := a.Tx.TxOut[1]
		a.Tx.TxOut = append([]*wire.TxOut{change}, payees...)
		change.Value += int64(a.Fee() - fee)
	}
	must.Do(t, w.decide(func(t *toy, env module.Env) error {
		a := must.Get(t.Build(order{Payee: "alice", Amount: 200_000}, nil, must.Get(t.wallet.Quote())))
		setPayees(&a, alice, bob)
		return t.begin(env, wallet.Terms{Owner: shop}, a)
	}))

	cases := []struct {
		name   string
		payees []*wire.TxOut
		want   error
	}{
		{"first payee replaced", []*wire.TxOut{to("mallory", 200_000), bob}, wallet.ErrPayees},
		{"second payee replaced", []*wire.TxOut{alice, to("mallory", 100_000)}, wallet.ErrPayees},
		{"more for the first payee", []*wire.TxOut{to("alice", 200_001), bob}, wallet.ErrPayees},
		{"more for the second payee", []*wire.TxOut{alice, to("bob", 100_001)}, wallet.ErrPayees},
		{"payee dropped", []*wire.TxOut{alice}, wallet.ErrPayees},
		{"payee added", []*wire.TxOut{alice, to("bob", 50_000), to("mallory", 50_000)}, wallet.ErrPayees},
		{"payees reordered", []*wire.TxOut{bob, alice}, nil},
	}
	for _, c := range cases {
		w.script.tamper = func(_ *toy, _ wallet.Payment, a *wallet.Attempt) { setPayees(a, c.payees...) }
		if err := w.Decide(wallet.Name, wallet.BumpProposal(1, bitcoin.PerVByte(10))).Err; !errors.Is(err, c.want) {
			t.Fatalf("%s: got %v, want %v", c.name, err, c.want)
		}
	}
}

// TestVersionFollowsTheNodes checks rule wallet-12: a federation whose nodes don't relay TRUC still pays.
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

// TestChangeAtANewScriptIsWatched checks rule wallet-12: the wallet watches the change of every attempt.
func TestChangeAtANewScriptIsWatched(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 1_000_000)
	err := w.decide(func(t *toy, env module.Env) error {
		a := must.Get(t.Build(order{Payee: "alice", Amount: 300_000}, nil, must.Get(t.wallet.Quote())))
		a.Change = []chainstate.Watch{t.Watch(bitcoin.Path{Branch: bitcoin.Bond, Index: 77})}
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
