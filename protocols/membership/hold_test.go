package membership

import (
	"errors"
	"testing"

	"github.com/frostfed/frostfed/protocols/module"
)

func stuckFunds() error { return errors.New("the funds are stuck") }

// TestHoldRefusesOnlyNewAutomaticChanges checks rule membership-10. One promotion has been decided when the hold
// begins.
func TestHoldRefusesOnlyNewAutomaticChanges(t *testing.T) {
	b := newBench(t, 5)
	b.decide(b.admitSpare(erin), b.admitSpare(frank))
	b.decide(b.promote(erin, 4))
	b.m.SetHold(stuckFunds)

	b.wantRefusal("another promotion", b.promote(frank, 3), ErrHeld)

	allowed := map[string]module.Motion{
		"dropping a pending member": b.overdue(erin, Stalled),
		"a voted spare":             b.admitSpare(6),
		"a voted promotion":         b.replace(3, frank),
		"a voted admission":         b.admit(6),
		"a voted replacement":       b.replace(0, 6),
		"a voted removal":           b.remove(0),
		"a rotation":                b.rotate(),
	}
	for name, motion := range allowed {
		if err := b.m.Check(b, motion); err != nil {
			t.Errorf("%s: %v, want it allowed", name, err)
		}
	}

	b.complete()
	if !b.committee.Has(idOf(erin)) {
		t.Error("the hold stopped a decided promotion")
	}
}

// TestHeldPromotionSaysWhyItWaits checks rules membership-10 and replica-10: a hold on changes appears as a wait, but
// only while it delays a promotion.
func TestHeldPromotionSaysWhyItWaits(t *testing.T) {
	o := newObserver(newBench(t, 4), 1, 2, 3)
	o.decide(o.admitSpare(erin))
	o.hearReport(erin, 0)
	o.m.SetHold(stuckFunds)
	if waits := o.reactor.Waits(o); len(waits) > 0 {
		t.Errorf("without a vacant seat the waits are %v, want none", waits)
	}

	o.leave(1)
	if waits := o.reactor.Waits(o); !hasWait(waits, WaitHeld) {
		t.Errorf("the waits are %v, want %s", waits, WaitHeld)
	}
}
