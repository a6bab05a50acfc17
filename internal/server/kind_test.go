package server

import (
	"slices"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
)

// TestApprovalByNameNeedsTheKind checks rule policy-4 for every kind of proposal, including any that's added later.
func TestApprovalByNameNeedsTheKind(t *testing.T) {
	proposals := []*pb.Proposal{{}} // one that can't be decoded
	changes := new(pb.Proposal).ProtoReflect().Descriptor().Oneofs().ByName("change").Fields()
	for i := range changes.Len() {
		p := new(pb.Proposal)
		p.ProtoReflect().Mutable(changes.Get(i))
		proposals = append(proposals, p)
	}

	for _, p := range proposals {
		p.Kind = kindOf(p)
		p.State = pb.Proposal_STATE_OPEN
		isSpend := slices.Contains([]string{"create_payout", "sweep", "payday"}, p.Kind)
		if err := checkKind(p, ""); (err == nil) != isSpend {
			t.Errorf("%s without a kind: error = %v, want success only for a spend", p.Kind, err)
		}
		for _, expected := range proposals {
			if err := checkKind(p, kindOf(expected)); (err == nil) != (expected == p) {
				t.Errorf("%s as %s: error = %v, want success only for its own kind", p.Kind, kindOf(expected), err)
			}
		}
	}
}
