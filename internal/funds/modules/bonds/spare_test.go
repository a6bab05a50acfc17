package bonds_test

import (
	"errors"
	"testing"

	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols/membership"
)

// addSpare admits a spare and locks its bond.
func (w *world) addSpare() *member {
	w.t.Helper()
	spare := w.NewNode()
	w.MustDecide(membership.Name, membership.SpareProposal(w.Committee().Number, spare.Card, 0))
	w.deposit(spare)
	w.mineRounds(2)
	w.wantStage(spare, bonds.Locked, "after twelve blocks")
	w.wantMember(spare, false, "without a promotion")
	return spare
}

func (w *world) promoteProposal(spare, replaced *member) []byte {
	serial := replaced.Membership.SpareSerial(spare.ID)
	return membership.AdmitProposal(w.Committee().Number, spare.Card, replaced.ID, serial)
}

// TestSpareIsSeatedWithItsFirstBondOrRefunded checks rules membership-11 and bonds-5, for a bond that's locked long
// before its owner can get a seat.
func TestSpareIsSeatedWithItsFirstBondOrRefunded(t *testing.T) {
	level.Need(t, level.CI)
	cases := map[string]struct {
		play     func(w *world, spare, founder *member)
		isSeated bool
	}{
		"promoted": {isSeated: true, play: func(w *world, spare, founder *member) {
			w.MustDecide(membership.Name, w.promoteProposal(spare, founder))
		}},
		"promoted after an unrelated handover": {isSeated: true, play: func(w *world, spare, founder *member) {
			w.leave(w.Members[3])
			w.wantMember(spare, false, "after an unrelated handover")
			w.MustDecide(membership.Name, w.promoteProposal(spare, founder))
		}},
		"removed": {play: func(w *world, spare, _ *member) { w.Remove(spare) }},
		"leaves":  {play: func(w *world, spare, _ *member) { w.leave(spare) }},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			w := newBonded(t, 5)
			founder := w.Members[4]
			spare := w.addSpare()

			c.play(w, spare, founder)
			w.mineRounds(5)

			seated, refunded := founder, spare
			if c.isSeated {
				seated, refunded = spare, founder
			}
			w.wantMember(seated, true, "in the end")
			w.wantMember(refunded, false, "in the end")
			if got := w.refunded(refunded); got != amount {
				t.Errorf("%v is refunded %v, want %v", refunded, got, amount)
			}
			if got := w.refunded(seated); got != 0 {
				t.Errorf("%v is refunded %v, want nothing", seated, got)
			}
			w.verify(len(w.app().bonds.History()))
		})
	}
}

// TestClosingRefundsASpare checks rules bonds-14 and membership-11. The spare's bond is refunded on closing, so it must
// not get a seat afterward.
func TestClosingRefundsASpare(t *testing.T) {
	w := newBonded(t, 4)
	spare := w.addSpare()

	w.MustDecide(bonds.Name, w.closeProposal("reserve"))
	w.mineRounds(4)

	if got := w.refunded(spare); got != amount {
		t.Errorf("the spare is refunded %v, want %v", got, amount)
	}
	if err := w.Decide(membership.Name, w.promoteProposal(spare, w.Members[3])).Err; !errors.Is(err, bonds.ErrClosed) {
		t.Errorf("promoting the spare: error %v, want ErrClosed", err)
	}
}
