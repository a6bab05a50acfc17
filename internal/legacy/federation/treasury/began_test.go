//go:build legacy

package treasury

import (
	"slices"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// The transition to this epoch has one confirmation. What it brought can be spent, and every payment spends some of
// that, so that a reorganisation undoes both. When the transition is final, payments spend any coin.
func TestPaymentsNeedTheTransition(t *testing.T) {
	w := funded(t, 4, 3, 1)
	w.began = w.pay(btc / 2)
	w.mine(w.began)
	w.final = w.tip() + 9
	needs := func(a *Attempt) bool {
		return slices.ContainsFunc(a.Inputs, func(in wire.OutPoint) bool {
			return in.Hash == w.began || w.state.Attempt(in.Hash) != nil
		})
	}
	var lists []Consent
	for i, amount := range []bitcoin.Sat{btc / 10, btc, btc / 10} { // from the change of the first, and the old coin; and its change
		lists = append(lists, w.list(string(rune('a'+i)), amount, 1))
		w.say(lists[i], 0, 1, 2)
		w.settle()
		live := w.state.Live()
		if len(live) != i+1 || !needs(live[i]) {
			t.Fatalf("%d attempts: %v", len(live), w.state.Waits(w.anchor(), w.view(), lists[i].Debt))
		}
		w.sign()
	}
	w.mine(w.candidates()...)
	for _, l := range lists {
		if w.paid(l) != 1 {
			t.Errorf("%x is paid %d times", l.Debt[:2], w.paid(l))
		}
	}
}

// payFromTwoVariants pays a list from what came with the transition. Then a reorganisation puts another variant of that into the
// chain, which paid another fee, and the list is paid from what that one brought.
func payFromTwoVariants(t *testing.T) (*world, Consent, []*Attempt) {
	t.Helper()
	w := funded(t, 4, 3, 1)
	low, high := w.pay(btc/2), w.pay(btc/2)
	l := w.list("week 47", btc/10, 1)
	var paid []*Attempt
	for _, variant := range []chainhash.Hash{low, high} {
		if w.height(low) != 0 {
			w.undo()
			w.undo()
		}
		w.began = variant
		w.mine(variant)
		w.final = w.tip() + 9
		w.say(l, 0, 1, 2)
		w.settle()
		live := w.state.Attempts(l.Debt)
		if len(live) != len(paid)+1 {
			t.Fatalf("%d attempts: %v", len(live), w.state.Waits(w.anchor(), w.view(), l.Debt))
		}
		paid = live
		w.sign()
		w.mine(live[len(live)-1].TxID)
	}
	return w, l, paid
}

// The list is paid again at once, and only one of both payments can ever be in a chain.
func TestAnotherVariantOfTheTransition(t *testing.T) {
	w, l, paid := payFromTwoVariants(t)
	if !w.state.Exclusive(paid[0], paid[1]) || w.paid(l) != 1 {
		t.Errorf("paid %d times", w.paid(l))
	}
	for w.tip() < w.final {
		w.mine()
	}
	w.settle()
	if live := w.state.Live(); len(live) != 1 || live[0].TxID != paid[1].TxID {
		t.Errorf("%d payments could still confirm", len(live))
	}
	// The next epoch begins with another transition. It must not take that for a variant of this one.
	w.succeed()
	if a := w.state.Attempt(paid[1].TxID); a == nil || a.Began != (chainhash.Hash{}) {
		t.Error("the next epoch does not know what it took over")
	}
}

// No leader states that the first payment is dead before the epoch ends, and the next epoch cannot see that the two exclude each
// other. The dead one goes with its debt all the same: much code takes the debt of a live attempt for granted.
func TestNoAttemptOutlivesItsDebt(t *testing.T) {
	w, l, _ := payFromTwoVariants(t)
	w.succeed()
	if got := len(w.state.Attempts(l.Debt)); got != 2 {
		t.Fatalf("%d attempts were handed over", got)
	}
	w.run(Final + 1)
	if _, ok := w.state.Settled(l.Debt); !ok || len(w.state.Live()) != 0 {
		t.Errorf("settled: %v; %d payments could still confirm", ok, len(w.state.Live()))
	}
	w.succeed()
}

// Nothing came with the transition. Until it is final nobody begins a payment, nor votes for one that a liar
// proposes.
func TestPaymentWaitsForTheTransition(t *testing.T) {
	w := funded(t, 4, 3, 1)
	l := w.list("week 47", btc/10, 1)
	w.say(l, 0, 1, 2)
	liar := w.state.Propose(w.anchor(), w.view(), w.commands())
	w.began, w.final = chainhash.Hash{1}, w.tip()+2
	if _, err := w.state.Check(liar, w.view()); err == nil {
		t.Error("a payment that a reorganisation of the transition leaves in place")
	}
	w.settle()
	w.mine()
	w.settle()
	if len(w.state.Live()) != 0 {
		t.Fatal("it is paid before the transition is final")
	}
	w.mine()
	w.settle()
	if len(w.state.Live()) != 1 {
		t.Errorf("it is not paid: %v", w.state.Waits(w.anchor(), w.view(), l.Debt))
	}
}
