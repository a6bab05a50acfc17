package treasury_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func cancelID(id string) []byte { return must.Get(treasury.CancelIDProposal(id)) }

// TestCanceledIDIsNeverPaid checks rule treasury-8 for each stage that an order can have reached, before and after the
// upgrade.
func TestCanceledIDIsNeverPaid(t *testing.T) {
	l := list("a", 50_000)
	stages := map[string]func(*world){
		"never proposed": func(w *world) { w.fund(btc) },
		"open": func(w *world) {
			w.fund(btc)
			w.Members[1].Vote(w.Members[1].Open(treasury.Name, proposal(l)), true)
		},
		"rejected": func(w *world) {
			w.fund(btc)
			r := w.Members[1].Open(treasury.Name, proposal(l))
			w.Members[2].Vote(r, false)
			w.Members[3].Vote(r, false)
		},
		"queued": func(w *world) { w.pay(l) },
		"paying": func(w *world) {
			w.fund(btc)
			w.pay(l)
		},
	}
	for name, reach := range stages {
		for _, version := range []uint32{1, 2} {
			t.Run(fmt.Sprint(name, " under version ", version), func(t *testing.T) {
				w := newWorld(t, options{version: version})
				reach(w)
				if version == 1 {
					w.wantRefusal(cancelID("a"), treasury.ErrVersion)
					w.Upgrade(treasury.Name)
				}

				w.MustDecide(treasury.Name, cancelID("a"))
				w.Members[0].Restart()
				w.fund(btc)
				w.mine(wallet.FinalDepth)

				if p := w.wantState("a", treasury.Canceled); p.Outcome != treasury.OutcomeCanceled {
					t.Errorf("outcome = %q, want %q", p.Outcome, treasury.OutcomeCanceled)
				}
				w.wantCancellation("a", wallet.CancellationSucceeded)
				isCanceled := func(c treasury.Class) bool { return c.Final == treasury.Canceled }
				if got := slices.Collect(w.node().treasury.Select(treasury.Query{Selects: isCanceled})); len(got) != 1 {
					t.Errorf("canceled payouts = %+v, want one", got)
				}
				w.wantRefusal(proposal(l), treasury.ErrCanceled)
				w.wantRefusal(proposal(list("a", 60_000)), treasury.ErrCanceled)
				w.wantRefusal(cancelID("a"), treasury.ErrTooLate)

				other := w.pay(list("b", 50_000))
				w.step(2)
				w.wantPaid(other)
				w.wantUnpaid(l)
			})
		}
	}
}

// TestCancelIDSurvivesLosingTheRace checks rule treasury-8: a list that's accepted first doesn't void the votes, and a
// validator doesn't cast any.
func TestCancelIDSurvivesLosingTheRace(t *testing.T) {
	w := newWorld(t, options{validate: always(policy.Approve)})
	r := w.Members[1].Open(treasury.Name, cancelID("a"))
	if len(r.Yes) > 0 {
		t.Fatalf("%v voted without their operators", r.Yes)
	}
	w.Members[1].Vote(r, true)
	w.Members[2].Vote(r, true)

	w.pay(list("a", 50_000))
	w.Members[3].Vote(r, true)
	w.wantState("a", treasury.Canceled)
}

func TestCancelIDIsTooLateForAConfirmedPayout(t *testing.T) {
	w := newWorld(t, options{})
	w.fund(btc)
	w.pay(list("a", 50_000))
	w.stepUntilConfirmed("a", 2)
	w.wantRefusal(cancelID("a"), treasury.ErrTooLate)
}

// TestSmallPayoutJoinsALaterOne checks rule treasury-3.
func TestSmallPayoutJoinsALaterOne(t *testing.T) {
	tests := map[string]struct {
		upgrades bool
		between  int         // the number of unpayable payouts queued after the small one
		later    bitcoin.Sat // out of one bitcoin
		wantJoin bool
	}{
		"version 1":            {later: btc / 2},
		"version 2":            {upgrades: true, later: btc / 2, wantJoin: true},
		"among the newest 100": {upgrades: true, between: 99, later: btc / 2, wantJoin: true},
		"further back":         {upgrades: true, between: 100, later: btc / 2},
		"funds for only one":   {upgrades: true, later: btc - 2500},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, options{version: 1, founders: 2})
			w.Unchecked = test.between > 0
			w.fund(btc)
			w.setRate(10)
			small := w.pay(list("small", 2000))
			for i := range test.between {
				w.pay(list(fmt.Sprint("unpayable ", i), 2*btc))
			}
			if test.upgrades {
				w.Upgrade(treasury.Name)
			}

			later := w.pay(list("later", test.later))
			w.step(2)
			w.wantPaid(later)
			if test.wantJoin {
				w.wantPaid(small)
			} else {
				w.wantUnpaid(small)
			}
		})
	}
}
