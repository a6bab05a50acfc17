package member

import (
	"context"
	"testing"

	"github.com/frostfed/frostfed/p2p"
)

func (f *federation) wantDiagnoses(t *testing.T, node int, want string) {
	t.Helper()
	r, err := f.nodes[node].Report(f.context())
	f.must(err)
	wantDiagnoses(t, r, want)
}

// TestStuckCeremonyNamesWhoOwesAStep checks rule R10 for a member that nobody has asked for a report before.
func TestStuckCeremonyNamesWhoOwesAStep(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		n := f.nodes[3]
		n.Set(func() { n.IsMute = true })
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for _, n := range f.nodes[:3] {
			go func() { _, _ = n.Key(ctx, "key", nil) }() // the diagnoses show how far it gets
		}
		f.pass()
		f.pass()
		f.wantDiagnoses(t, 0, "(.*\n)?WARNING a key ceremony is stuck without node3: the operator of node3 must")
	})
}

// TestStalledLogSuggestsNoRemoval checks rule M9 while t members answer, but one of them does not vote.
func TestStalledLogSuggestsNoRemoval(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		for i, want := range []int{1, 0} {
			f.pass()
			n := f.nodes[3-i]
			n.Set(func() { n.IsMute = true })
			f.nodes[0].Incoming <- p2p.PeerDown{ID: f.nodes[3].Card.NodeID()}
			f.pass()
			if want > 0 {
				f.must(f.nodes[0].Probe(f.context())) // the absent member may lead a round
			}
			r, err := f.nodes[0].Report(f.context())
			if err != nil || len(r.Notices) != want || want == 0 && r.Diagnose()[0].Kind != "stalled" {
				t.Errorf("notices = %v beside %v, error %v; want %d", r.Notices, r.Diagnose(), err, want)
			}
		}
	})
}
