package treasury_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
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

// TestCancelIDAndListInOneEntry checks rules treasury-3 and treasury-8 for both orders. The entry also accepts an
// unrelated payout, which a waiting one joins.
func TestCancelIDAndListInOneEntry(t *testing.T) {
	l := list("a", 50_000)
	orders := map[string][][]byte{
		"list first":         {proposal(l), cancelID("a")},
		"cancellation first": {cancelID("a"), proposal(l)},
	}
	for name, bodies := range orders {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, options{})
			w.fund(btc)
			w.setRate(10)
			small, other := w.pay(list("small", 2000)), list("other", 50_000)
			var open []*moduletest.Proposal
			for _, body := range append(bodies, proposal(other)) {
				open = append(open, w.Members[1].Open(treasury.Name, body))
			}
			w.Together(func() {
				for _, r := range open {
					for _, m := range w.Members {
						m.Vote(r, true)
					}
				}
			})

			w.Members[0].Restart()
			w.step(2)
			w.wantState("a", treasury.Canceled)
			w.wantUnpaid(l)
			w.wantPaid(small)
			w.wantPaid(other)
		})
	}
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

// TestCancelingAPayoutKeepsItsJoiner checks rules treasury-5 and treasury-8 when a payment's payouts are out of order.
func TestCancelingAPayoutKeepsItsJoiner(t *testing.T) {
	w := newWorld(t, options{})
	w.fund(btc)
	w.setRate(10)
	small, later := w.pay(list("small", 2000)), w.pay(list("later", btc/2))
	if a, b := w.payment("small").ID, w.payment("later").ID; a != b {
		t.Fatalf("the payouts are in payments %d and %d, want one", a, b)
	}

	w.MustDecide(treasury.Name, cancelID("later"))
	w.Members[0].Restart()
	w.step(4)
	w.mine(wallet.FinalDepth)

	w.wantState("later", treasury.Canceled)
	w.wantUnpaid(later)
	w.wantState("small", treasury.Paid)
	w.wantPaid(small)
}
