package membership

import (
	"errors"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestPreviewShowsTheCommitteeThatFollows checks rule membership-8 by carrying out each change after its preview.
func TestPreviewShowsTheCommitteeThatFollows(t *testing.T) {
	removal := func(remaining int) module.Motion { return proposal(RemoveProposal(1, idOf(0), remaining)) }
	cases := map[string]struct {
		n       int
		leavers []int
		change  module.Motion
		weakens bool
	}{
		"an admission":                     {4, nil, admitAt(1, 9), false},
		"a replacement":                    {4, nil, replaceAt(1, 0, 9), false},
		"an admission that frees a leaver": {4, []int{1, 2}, admitAt(1, 9), false},
		"a removal that only lowers n-t":   {3, nil, removal(2), true},
		"a removal that lowers t":          {5, nil, removal(4), true},
		"a removal that frees two leavers": {7, []int{1, 2, 3}, removal(6), true},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, c.n)
			for _, node := range c.leavers {
				b.leave(node)
			}

			var p Preview
			b.wantError("Preview", nil, func() (err error) {
				p, err = b.m.Preview(c.change)
				return err
			})
			if len(p.Before) != c.n {
				t.Errorf("%d members before, want %d", len(p.Before), c.n)
			}
			if p.Weakens() != c.weakens {
				t.Errorf("Weakens = %t, want %t", p.Weakens(), c.weakens)
			}

			b.decide(c.change)
			b.complete()
			b.wantTargetCommittee()
			if got := idsOf(p.After); !slices.Equal(got, b.committee.Members) {
				t.Errorf("members in the preview = %x, want %x", got, b.committee.Members)
			}
			if got := idsOf(p.Waiting); !slices.Equal(got, b.m.waiting) {
				t.Errorf("waiting members in the preview = %x, want %x", got, b.m.waiting)
			}
		})
	}
}

// TestPreviewCountsNoOtherPendingMember checks rule membership-8: a pending member may time out, so it must not hide a
// lower threshold.
func TestPreviewCountsNoOtherPendingMember(t *testing.T) {
	b := newBench(t, 4)
	b.decide(b.admit(4))

	p, err := b.m.Preview(proposal(RemoveProposal(1, idOf(0), 3)))
	must.Do(t, err)
	if !p.Weakens() {
		t.Error("Weakens = false, want true")
	}
	wantNodes(t, "members afterwards", idsOf(p.After), 1, 2, 3)
	wantNodes(t, "other pending members", idsOf(p.PendingMembers), 4)
	wantNodes(t, "members once it joins", idsOf(p.Eventual), 1, 2, 3, 4)
	wantNodes(t, "members once it has left", idsOf(b.m.PreviewLeave(idOf(4)).Eventual), 0, 1, 2, 3)

	for remaining, want := range map[int]bool{4: false, 3: true} { // it could be seated before the decision
		if p, _ := b.m.Preview(proposal(RemoveProposal(1, idOf(4), remaining))); p.Weakens() != want {
			t.Errorf("Weakens of the pending member's removal that names %d members = %t", remaining, !want)
		}
	}

	if _, err := b.m.Preview(proposal(RemoveProposal(1, idOf(0), 4))); !errors.Is(err, ErrTooFew) {
		t.Errorf("Preview of a removal that counts the pending member: %v, want %v", err, ErrTooFew)
	}
}

func TestPreviewOfALeaveShowsWhetherItWaits(t *testing.T) {
	wantNodes(t, "members after a leave at five", idsOf(newBench(t, 5).m.PreviewLeave(idOf(0)).After), 1, 2, 3, 4)
	wantNodes(t, "waiting after a leave at four", idsOf(newBench(t, 4).m.PreviewLeave(idOf(0)).Waiting), 0)
}
