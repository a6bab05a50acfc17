package dashboard

import (
	"context"
	"testing"

	"github.com/frostfed/frostfed"
	pb "github.com/frostfed/frostfed/api/v1"
)

// TestDashboardAndLibraryShowASpare checks rules membership-8 and membership-11, with a spare that never starts.
func TestDashboardAndLibraryShowASpare(t *testing.T) {
	p := newPage(t)
	card, err := frostfed.Init(p.cluster.Config("erin"), "erin")
	p.check("init", err)
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)

	admit := &pb.Proposal_AdmitMember{Card: string(card), Committee: 1, Spare: true}
	p.propose("bob", &pb.Proposal{Change: &pb.Proposal_AdmitMember_{AdmitMember: admit}})
	p.AwaitText("Joins as a spare", "Vet a spare as carefully as a member")

	p.cluster.Each(func(ctx context.Context, m *frostfed.Member) error { return m.AdmitSpare(ctx, 1, card) })
	p.AwaitText("erin Spare not ready")
	p.CheckLayout("spare")

	status, err := p.cluster.Member("alice").Status(t.Context())
	p.check("status", err)
	if erin := status.PendingMembers[0]; !erin.Spare || !erin.SpareNotReady {
		t.Errorf("pending member = %+v, want a spare that isn't ready", erin)
	}
}
