//go:build legacy

package treasury

import (
	"errors"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// forge changes an entry and has it state the result that it then has.
func (w *world) forge(raw []byte, lie func(*Entry)) []byte {
	w.t.Helper()
	e, err := DecodeEntry(raw)
	if err != nil {
		w.t.Fatal(err)
	}
	lie(e)
	next := w.state.clone()
	_ = next.apply(e, nil) // it still states the old result
	e.State = next.sum
	if _, err := w.state.Fold(e.encode()); err != nil {
		w.t.Fatalf("the forged entry does not fold: %v", err)
	}
	return e.encode()
}

// Whatever a leader says that is not so, no honest member votes for its entry.
func TestLyingLeader(t *testing.T) {
	w := funded(t, 4, 3, 2)
	w.say(w.list("week 47", 100_000, 2), upTo(4)...)
	raw := w.state.Propose(w.anchor(), w.view(), w.commands())
	for name, lie := range map[string]func(a *Attempt){
		"transaction":   func(a *Attempt) { a.TxID[0]++ },
		"fee":           func(a *Attempt) { a.Fee++ },
		"fee rate":      func(a *Attempt) { a.Rate++ },
		"payment":       func(a *Attempt) { a.Paid++ },
		"weight":        func(a *Attempt) { a.Weight++ },
		"change amount": func(a *Attempt) { a.Own[0].Amount++ },
		"change":        func(a *Attempt) { a.Change++ },
		"set of coins":  func(a *Attempt) { a.Inputs = append(a.Inputs, w.view().Unspent()[1].OutPoint) },
	} {
		if _, err := w.state.Check(w.forge(raw, func(e *Entry) { lie(e.Attempts[0]) }), w.view()); !errors.Is(err, ErrInvalid) {
			t.Errorf("another %s: %v", name, err)
		}
	}
	w.settle()
	id := w.state.Live()[0].TxID
	for name, e := range map[string]*Entry{
		"a payment is settled":        {Facts: []Fact{{id, w.tip()}}},
		"a payment can never confirm": {Facts: []Fact{{TxID: id}}},
		"a payment is signed":         {Signed: []chainhash.Hash{id}},
		"nothing":                     {},
	} {
		e.Parent, e.Anchor = w.state.Hash(), w.anchor()
		if _, err := w.state.Check(w.forge(e.encode(), func(*Entry) {}), w.view()); err == nil {
			t.Errorf("an entry is valid that says: %s", name)
		}
	}
}

// stranger is a script of nobody here.
var stranger = append([]byte{0x51, 0x20}, make([]byte, 32)...)

// transaction proposes to send a coin to a script, and returns the consent to that.
func (w *world) transaction(script []byte) Consent {
	w.t.Helper()
	return w.spread(w.view().Unspent()[0], script, 1)
}

// spread proposes to send a coin to a script, in several outputs. Each leaves 1,000 sat for the fee and for more outputs.
func (w *world) spread(coin Coin, script []byte, outputs int, more ...*wire.TxOut) Consent {
	w.t.Helper()
	tx := wire.NewMsgTx(bitcoin.TxVersion)
	tx.AddTxIn(&wire.TxIn{PreviousOutPoint: coin.OutPoint, Sequence: bitcoin.Sequence})
	for range outputs {
		tx.AddTxOut(wire.NewTxOut(int64(coin.Amount)/int64(outputs)-1000, script))
	}
	tx.TxOut = append(tx.TxOut, more...)
	spend, err := bitcoin.NewSpend(w.key, tx, func(wire.OutPoint) (bitcoin.Coin, bool) { return coin.Coin, true },
		func(script []byte) (bitcoin.Path, bool) { return w.Own(testKeyID, script) })
	if err != nil {
		w.t.Fatal(err)
	}
	f := &Foreign{Key: testKeyID, Born: w.tip()}
	if f.PSBT, err = spend.PSBT(nil); err != nil {
		w.t.Fatal(err)
	}
	if f, err = DecodeForeign(f.Encode()); err != nil {
		w.t.Fatal(err)
	}
	w.foreign[f.ID()] = f
	return Consent{Kind: Transaction, Debt: f.Debt(), Payload: f.ID(), Size: uint32(len(f.Encode())), Born: f.Born}
}

// Change addresses are watched by all members up to the highest index of an attempt. A leader must
// not be able to name a far one where a transaction has no change to be given.
func TestLeaderNamesChange(t *testing.T) {
	w := funded(t, 4, 3, 1)
	w.say(w.transaction(w.script(bitcoin.Receive, 1)), upTo(4)...)
	raw := w.state.Propose(w.anchor(), w.view(), w.commands())
	if _, err := w.state.Check(raw, w.view()); err != nil {
		t.Fatal(err)
	}
	for name, lie := range map[string]func(*Entry){
		"change":   func(e *Entry) { e.Attempts[0].Change = 1 << 30 },
		"fee rate": func(e *Entry) { e.Attempts[0].Rate = bitcoin.MaxFeeRate },
	} {
		if _, err := w.state.Check(w.forge(raw, lie), w.view()); !errors.Is(err, ErrInvalid) {
			t.Errorf("another %s: %v", name, err)
		}
	}
}

// The State remembers addresses for each key. Nobody can fill it with keys that do not exist.
func TestUnknownKeys(t *testing.T) {
	w := funded(t, 4, 3, 1)
	for _, op := range []Op{Reserve{Key: KeyID{9}, Total: 1}, Watch{Key: KeyID{9}, Below: 1}} {
		cmd := &Command{Author: 1, Counter: 1, Ops: []Op{op}}
		if raw := w.state.Propose(w.anchor(), w.view(), []*Command{cmd}); raw != nil {
			t.Errorf("%T: an honest leader proposes it", op)
		}
		e := &Entry{Parent: w.state.sum, Anchor: w.anchor(), Commands: []*Command{cmd}}
		if _, err := w.state.Check(w.forge(e.encode(), func(*Entry) {}), w.view()); !errors.Is(err, ErrWaits) {
			t.Errorf("%T: %v", op, err)
		}
	}
}

// An attempt that names one coin twice is refused before anything is built from its inputs.
func TestCoinIsNamedTwice(t *testing.T) {
	w := funded(t, 4, 3, 2)
	w.say(w.list("week 47", 100_000, 2), upTo(4)...)
	e, err := DecodeEntry(w.state.Propose(w.anchor(), w.view(), w.commands()))
	if err != nil {
		t.Fatal(err)
	}
	a := e.Attempts[0]
	a.Inputs = append(a.Inputs, a.Inputs[0])
	if err := w.state.clone().apply(e, nil); !errors.Is(err, ErrInvalid) {
		t.Errorf("without a view of the chain: %v", err)
	}
}
