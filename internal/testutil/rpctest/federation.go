package rpctest

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
)

// A Federation is a cluster that a test operates through the members' APIs.
type Federation struct{ *frostfedtest.Cluster }

// Client returns an in-process client for a member's server.
func (f Federation) Client(name string) *client.Client {
	return f.Server(name).Client()
}

// CatchUp returns once a member has applied everything that any member had applied before the call.
func (f Federation) CatchUp(t *testing.T, name string) {
	t.Helper()
	// After a start or a handover, a member abstains and is unhealthy until other members have responded. Each call
	// waits for a log entry, so this loop doesn't spin.
	for ctx := Context(t); ; {
		health := Call(t, f.Client(name).CheckHealth, &pb.CheckHealthRequest{Timeout: durationpb.New(time.Minute)})
		if health.Healthy {
			return
		}
		if health.Latency == nil || ctx.Err() != nil {
			t.Fatalf("CheckHealth at %s = {%v}, want healthy", name, health)
		}
	}
}

// Vote casts the same vote on several members.
func (f Federation) Vote(t *testing.T, p *pb.Proposal, vote pb.Vote, names ...string) {
	t.Helper()
	for _, name := range names {
		f.CatchUp(t, name)
		if vote == pb.Vote_VOTE_YES {
			Call(t, f.Client(name).Approve, &pb.ApproveRequest{Name: p.Name, Kind: p.Kind})
		} else {
			Call(t, f.Client(name).RejectProposal, &pb.RejectProposalRequest{Name: p.Name})
		}
	}
}

// AwaitState waits until a proposal has ended on member1, and checks its state.
func (f Federation) AwaitState(t *testing.T, p *pb.Proposal, want pb.Proposal_State) *pb.Proposal {
	t.Helper()
	p = Call(t, f.Client("member1").WaitProposal, &pb.WaitProposalRequest{Name: p.Name})
	if p.State != want || p.EndTime == nil {
		t.Fatalf("WaitProposal = {%v}, want %v with an end_time", p, want)
	}
	return p
}
