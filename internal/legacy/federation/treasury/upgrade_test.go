//go:build legacy

package treasury

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
)

// Members are upgraded one by one to a program with other rules. They see the same and pay
// throughout, by the old rules until a quorum knows the new ones. A member that still has the old
// program then says that it has to be updated, and blames nobody.
func TestUpgradeToOtherRules(t *testing.T) {
	older, newer := releases, append(slices.Clone(releases), release{hold: 12, bump: 1})
	t.Cleanup(func() { releases = older }) // parallel tests have not started yet
	before, after := uint8(len(releases)-1), uint8(len(releases))
	releases = newer
	w := funded(t, 4, 3, 5)
	last, err := New(Rules{Members: 4, Threshold: 3, Release: before}, testLog) // the last member to be upgraded
	if err != nil {
		t.Fatal(err)
	}
	report := func(member int, release uint8) {
		w.say(Report{FeeRate: bitcoin.MinFeeRate, MaxFeeRate: maxRate, Confirmations: 1, Release: release}, member)
	}
	for i := range 4 {
		report(i, before)
	}
	for upgraded := range 4 {
		if upgraded > 0 {
			report(upgraded-1, after)
		}
		l := w.list(fmt.Sprint(upgraded, " of 4"), 1000, 1)
		w.say(l, upTo(4)...)
		for {
			releases = older
			offer := last.Propose(w.anchor(), w.view(), w.commands())
			if _, err := w.state.Check(offer, w.view()); offer != nil && err != nil {
				t.Errorf("%d upgraded: they refuse what the last member offers", upgraded)
			}
			releases = newer
			e := w.decide()
			if e == nil {
				break
			}
			releases = older
			_, check := last.Check(e.encode(), w.view())
			var next *State
			if next, err = last.Fold(e.encode()); err == nil {
				last = next
			}
			releases = newer
			if upgraded < 3 && (check != nil || err != nil || last.Hash() != w.state.Hash()) {
				t.Fatalf("%d upgraded: the last member says %v, %v", upgraded, check, err)
			}
			if upgraded == 3 {
				if !errors.Is(check, ErrWaits) || !errors.Is(err, ErrRelease) {
					t.Errorf("a quorum is upgraded: the last member says %v, %v", check, err)
				}
				break
			}
		}
		w.run(1)
		if w.paid(l) != 1 {
			t.Errorf("%d upgraded: not paid", upgraded)
		}
	}
	if w.state.Release() != after || w.state.release().hold != 12 {
		t.Errorf("release %d is in force", w.state.Release())
	}
}
