package server_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/rpctest"
	"github.com/frostfed/frostfed/server"
)

// A federation is a cluster of four members that serve their sockets.
type federation struct{ rpctest.Federation }

func newFederation(t *testing.T) federation {
	// The path of t.TempDir can be too long for a socket.
	root, err := os.MkdirTemp("/tmp", "api")
	must.Succeed(t, "make the data directories", err)
	t.Cleanup(func() { must.Succeed(t, "remove the data directories", os.RemoveAll(root)) })

	configure := frostfedtest.WithConfig(func(name string, cfg *frostfed.Config) {
		cfg.Dir = filepath.Join(root, name)
		cfg.Validator = validate
	})
	serve := frostfedtest.WithServer(func(_ string, cfg *server.Config) { cfg.Socket = true })
	return federation{rpctest.Federation{Cluster: frostfedtest.NewCluster(t, 4, configure, serve)}}
}

// overSocket returns a client for the socket in a data directory.
func overSocket(t *testing.T, dir string) *client.Client {
	t.Helper()
	c, err := client.New(client.Target{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// validate refuses the context "refuse", defers the context "later", and approves everything else.
func validate(ctx context.Context, r frostfed.Request) error {
	switch string(r.Context) {
	case "refuse":
		return errors.New("no such order")
	case "later":
		return frostfed.RetryLater("not yet")
	}
	return frostfedtest.ApproveAll(ctx, r)
}

// keyRequest returns a request that proposes a new key.
func keyRequest(name, requestID string) *pb.CreateProposalRequest {
	return &pb.CreateProposalRequest{RequestId: requestID, Proposal: newKey(name, pb.Suite_SUITE_ED25519)}
}

// openAndWithdraw has member1 create and withdraw a proposal, which changes nothing but the proposal list.
func (f federation) openAndWithdraw(t *testing.T, request *pb.CreateProposalRequest) *pb.Proposal {
	t.Helper()
	p := rpctest.Call(t, f.Client("member1").CreateProposal, request)
	rpctest.Call(t, f.Client("member1").WithdrawProposal, &pb.WithdrawProposalRequest{Name: p.Name})
	return f.AwaitState(t, p, pb.Proposal_STATE_WITHDRAWN)
}

// decide has member1 propose a change and member2 and member3 vote yes. The proposal must show the same change.
func (f federation) decide(t *testing.T, change *pb.Proposal) {
	t.Helper()
	p := rpctest.Call(t, f.Client("member1").Approve, &pb.ApproveRequest{Proposal: change})
	if got := (&pb.Proposal{Change: p.Change}); !proto.Equal(got, change) || p.Description == "" {
		t.Errorf("Approve = {%v}, want the change {%v} and a description", p, change)
	}
	f.Vote(t, p, pb.Vote_VOTE_YES, "member2", "member3")
	f.AwaitState(t, p, pb.Proposal_STATE_APPROVED)
}
