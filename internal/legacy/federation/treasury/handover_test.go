//go:build legacy

package treasury

import (
	"encoding/binary"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
)

// succeed has an epoch of five members with another key take over.
func (w *world) succeed() {
	w.t.Helper()
	handover := w.state.Handover()
	w.rules = Rules{Members: 5, Threshold: 4}
	next, err := Succeed(w.rules, [32]byte{8}, handover)
	if err != nil {
		w.t.Fatal(err)
	}
	next.live = arrange(protocols.Map(next.Live(), func(a *Attempt) *Attempt {
		taken := *a
		taken.Key = lastKeyID // of a key that nobody has
		return &taken
	}))
	next.sum = next.hash()
	if again, err := Restore(w.rules, [32]byte{8}, next.Snapshot()); err != nil || again.Hash() != next.Hash() {
		w.t.Fatalf("restored: %v", err)
	}
	w.state, w.since, w.next, w.ending = next, w.tip()+1, make([]uint64, 5), false
	w.mine(w.pay(btc))
	for range minConfirmations {
		w.mine()
	}
}

// The next epoch does not pay again what the last one paid, nor what it may still have paid. It does
// once the old payment can never confirm.
func TestHandover(t *testing.T) {
	for _, confirms := range []bool{true, false} {
		w := funded(t, 4, 3, 2)
		paid, late, fresh := w.list("week 1", 1000, 2), w.list("week 2", 1000, 2), w.list("week 3", 1000, 2)
		w.say(paid, upTo(4)...)
		w.run(Final + 1)
		w.say(late, upTo(4)...)
		w.settle()
		old := w.state.Attempts(late.Debt)
		if len(old) != 1 {
			t.Fatalf("%d attempts", len(old))
		}
		w.ending = true
		w.say(fresh, upTo(4)...)
		w.settle()
		if len(w.state.Attempts(fresh.Debt)) != 0 {
			t.Fatal("an epoch that ends begins to pay")
		}

		w.succeed()
		w.say(paid, upTo(5)...)
		w.say(late, upTo(5)...)
		w.say(fresh, upTo(5)...)
		w.settle()
		if _, ok := w.state.Settled(paid.Debt); !ok || len(w.state.Attempts(paid.Debt)) != 0 || len(w.state.Attempts(late.Debt)) != 1 || len(w.state.Attempts(fresh.Debt)) != 1 {
			t.Fatalf("attempts: %d for what is paid, %d for what may be, %d for what is not", len(w.state.Attempts(paid.Debt)), len(w.state.Attempts(late.Debt)), len(w.state.Attempts(fresh.Debt)))
		}
		if confirms {
			w.mine(old[0].TxID)
		} else {
			other := wire.NewMsgTx(2)
			other.AddTxIn(&wire.TxIn{PreviousOutPoint: old[0].Inputs[0]})
			other.AddTxOut(wire.NewTxOut(1000, []byte{0x51}))
			w.txs[other.TxHash()] = other
			w.mine(other.TxHash())
			w.settle()
		}
		for range Final - 2 {
			w.mine()
		}
		w.settle()
		if got := w.state.Attempts(late.Debt); len(got) != 1 || got[0].TxID != old[0].TxID {
			t.Fatalf("confirms %v: the old payment was given up too early", confirms)
		}
		w.run(2)
		w.mine(w.candidates()...)
		if w.paid(paid) != 1 || w.paid(late) != 1 || w.paid(fresh) != 1 {
			t.Errorf("confirms %v: paid %d, %d and %d times", confirms, w.paid(paid), w.paid(late), w.paid(fresh))
		}
	}
}

// What an epoch takes over is the same whoever computes it, and may be nothing.
func TestHandoverIsCanonical(t *testing.T) {
	w := funded(t, 4, 3, 2)
	w.say(w.list("week 1", 1000, 2), upTo(4)...)
	w.settle()
	raw := w.state.Handover()
	restored, err := Restore(w.rules, testLog, w.state.Snapshot())
	if err != nil || HandoverID(restored.Handover()) != HandoverID(raw) {
		t.Fatalf("after a restart it is another one: %v", err)
	}
	var none bitcoin.Height
	if s, err := Succeed(Rules{Members: 4, Threshold: 3}, testLog, nobody(0).Snapshot()); err != nil || s.Clock() != none {
		t.Errorf("an empty one: %v", err)
	}
}

// What a new member asks for fits into one message, however many payouts there were.
func TestHandoverFits(t *testing.T) {
	w := funded(t, 4, 3, 2)
	w.say(w.list("week 1", 1000, 2), upTo(4)...)
	w.settle()
	long := strings.Repeat("x", bitcoin.MaxReference)
	var last DebtID
	for i := range 7000 {
		binary.BigEndian.PutUint32(last[:], uint32(i))
		w.state.enter(Settled{Debt: last, Title: Title{long, 1}})
	}
	raw := w.state.Handover()
	s, err := Succeed(w.rules, testLog, raw)
	if err != nil || len(raw) > acked.MaxMessage-100 || len(s.History()) < 5000 || len(s.Live()) != 1 {
		t.Fatalf("%d bytes, %d debts that were paid: %v", len(raw), len(s.History()), err)
	}
	if _, ok := s.Settled(last); !ok {
		t.Error("the newest one is missing")
	}
}

// One member can have the others sign any number of transactions that send coins to the federation itself. The next epoch takes
// over only those on which a payout rests. While too many payouts are not settled, there is none.
func TestHandoverOfTransactions(t *testing.T) {
	w := funded(t, 4, 3, 1)
	pay := func(kind Kind, inputs []wire.OutPoint, outputs int) chainhash.Hash {
		id := [32]byte{byte(kind), 1 + byte(len(w.state.live.all)), byte(len(w.state.live.all) >> 8)}
		a := &Attempt{Debt: id, Payload: id, Key: testKeyID, Inputs: inputs, TxID: id, Order: uint64(len(w.state.live.all) + 1), Own: make([]Output, outputs)}
		w.state.live = arrange(append(w.state.live.all, a))
		w.state.debts[id] = &Debt{ID: id, Kind: kind, Claims: []Claim{{Payload: id}}}
		return id
	}
	coin := []wire.OutPoint{w.view().Unspent()[0].OutPoint}
	var last chainhash.Hash
	for range 30 {
		last = pay(Transaction, coin, 2300)
	}
	payout := pay(Payout, []wire.OutPoint{{Hash: last}}, 1)
	s, err := Succeed(w.rules, testLog, w.state.Handover())
	if err != nil || len(s.Live()) != 2 || s.Live()[0].TxID != last || s.Live()[1].TxID != payout {
		t.Errorf("the next epoch takes over %d payments: %v", len(s.Live()), err)
	}
	for range 20 {
		pay(Payout, make([]wire.OutPoint, 1700), 1)
	}
	if raw := w.state.Handover(); raw != nil {
		t.Errorf("members that join cannot get %d bytes", len(raw))
	}
}
