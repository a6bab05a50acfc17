package server_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/server"
	"github.com/frostfed/frostfed/test/testutil/must"
)

// A federation is a cluster of four members that serve their sockets.
type federation struct{ *frostfedtest.Cluster }

func newFederation(t *testing.T) federation {
	// The path of t.TempDir can be too long for a socket.
	root, err := os.MkdirTemp("/tmp", "api")
	must.Succeed(t, "make the data folders", err)
	t.Cleanup(func() { must.Succeed(t, "remove the data folders", os.RemoveAll(root)) })

	configure := frostfedtest.WithConfig(func(name string, cfg *frostfed.Config) {
		cfg.Dir = filepath.Join(root, name)
		cfg.Validator = validate
	})
	serve := frostfedtest.WithServer(func(_ string, cfg *server.Config) { cfg.Socket = true })
	return federation{frostfedtest.NewCluster(t, 4, configure, serve)}
}

// wantValue checks one plain value, such as a field of a response.
func wantValue[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s = %v, want %v", what, got, want)
	}
}

func (f federation) client(name string) *client.Client {
	return f.Server(name).Client()
}

// overSocket returns a client of the socket in a data folder.
func overSocket(t *testing.T, dir string) *client.Client {
	t.Helper()
	c, err := client.New(client.Target{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// validate refuses the context "refuse", puts off the context "later", and approves all else.
func validate(_ context.Context, r frostfed.Request) error {
	switch string(r.Context) {
	case "refuse":
		return errors.New("no such order")
	case "later":
		return frostfed.Later("not yet")
	}
	return nil
}

// keyRequest returns the request to propose a key.
func keyRequest(name, requestID string) *pb.CreateProposalRequest {
	return &pb.CreateProposalRequest{RequestId: requestID, Proposal: newKey(name, pb.Suite_SUITE_ED25519)}
}

// openAndWithdraw has member1 create a proposal and end it, which changes nothing but the list of proposals.
func (f federation) openAndWithdraw(t *testing.T, request *pb.CreateProposalRequest) *pb.Proposal {
	t.Helper()
	p := call(t, f.client("member1").CreateProposal, request)
	call(t, f.client("member1").WithdrawProposal, &pb.WithdrawProposalRequest{Name: p.Name})
	return f.awaitState(t, p, pb.Proposal_STATE_WITHDRAWN)
}

// testContext returns a context that ends only if the test hangs.
func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// call makes a call that must succeed.
func call[Q, R any](t *testing.T, method func(context.Context, Q) (R, error), request Q) R {
	t.Helper()
	response, err := method(testContext(t), request)
	if err != nil {
		t.Fatalf("calling with %T{%v}: %v", request, request, err)
	}
	return response
}

// refuse makes a call that must fail with a code and a reason, and must say what to do next.
func refuse[Q, R any](
	t *testing.T, method func(context.Context, Q) (R, error), request Q, code connect.Code, reason pb.ErrorInfo_Reason,
) {
	t.Helper()
	_, err := method(testContext(t), request)
	info := client.ErrorInfo(err)
	if connect.CodeOf(err) != code || info.GetReason() != reason || info.GetHint() == "" || client.OutcomeUnknown(err) {
		t.Errorf("%T{%.200v} = %v with {%v}, want %v with %v and a hint", request, request, err, info, code, reason)
	}
}

func refuseInvalid[Q, R any](t *testing.T, method func(context.Context, Q) (R, error), request Q) {
	t.Helper()
	refuse(t, method, request, connect.CodeInvalidArgument, pb.ErrorInfo_REASON_INVALID_ARGUMENT)
}

func refuseNotFound[Q, R any](t *testing.T, method func(context.Context, Q) (R, error), request Q) {
	t.Helper()
	refuse(t, method, request, connect.CodeNotFound, pb.ErrorInfo_REASON_NOT_FOUND)
}

// catchUp returns when a member has applied all that any member had applied before the call.
func (f federation) catchUp(t *testing.T, name string) {
	t.Helper()
	// After a start or a handover a member abstains until other members have answered, and is not healthy meanwhile.
	// Each call waits for an entry of the log, so this loop does not spin.
	for ctx := testContext(t); ; {
		health := call(t, f.client(name).CheckHealth, &pb.CheckHealthRequest{Timeout: durationpb.New(time.Minute)})
		if health.Healthy {
			return
		}
		if health.Latency == nil || ctx.Err() != nil {
			t.Fatalf("CheckHealth at %s = {%v}, want healthy", name, health)
		}
	}
}

// vote casts the same vote at several members.
func (f federation) vote(t *testing.T, p *pb.Proposal, vote pb.Vote, names ...string) {
	t.Helper()
	for _, name := range names {
		f.catchUp(t, name)
		if vote == pb.Vote_VOTE_YES {
			call(t, f.client(name).Approve, &pb.ApproveRequest{Name: p.Name})
		} else {
			call(t, f.client(name).RejectProposal, &pb.RejectProposalRequest{Name: p.Name})
		}
	}
}

// awaitState waits until a proposal has ended at member1, and checks its state.
func (f federation) awaitState(t *testing.T, p *pb.Proposal, want pb.Proposal_State) *pb.Proposal {
	t.Helper()
	p = call(t, f.client("member1").WaitProposal, &pb.WaitProposalRequest{Name: p.Name})
	if p.State != want || p.EndTime == nil {
		t.Fatalf("WaitProposal = {%v}, want %v with an end_time", p, want)
	}
	return p
}

// decide has member1 propose a change and member2 and member3 vote yes. The proposal must show the same change.
func (f federation) decide(t *testing.T, change *pb.Proposal) {
	t.Helper()
	p := call(t, f.client("member1").Approve, &pb.ApproveRequest{Proposal: change})
	if got := (&pb.Proposal{Change: p.Change}); !proto.Equal(got, change) || p.Description == "" {
		t.Errorf("Approve = {%v}, want the change {%v} and a description", p, change)
	}
	f.vote(t, p, pb.Vote_VOTE_YES, "member2", "member3")
	f.awaitState(t, p, pb.Proposal_STATE_APPROVED)
}

// stream opens a stream of events, and returns a function that reads up to the next event of a type.
func stream(t *testing.T, c *client.Client, filter string) func(pb.Event_Type) *pb.Event {
	t.Helper()
	events := call(t, c.StreamEvents, &pb.StreamEventsRequest{Filter: filter})
	if !events.Receive() || events.Msg().Type != pb.Event_TYPE_STARTED {
		t.Fatalf("first event = {%v}, %v; want TYPE_STARTED", events.Msg(), events.Err())
	}
	return func(want pb.Event_Type) *pb.Event {
		t.Helper()
		for events.Receive() {
			if e := events.Msg(); e.Type == want {
				return e
			} else if filter != "" {
				t.Errorf("the stream with the filter %s has the event {%v}", filter, e)
			}
		}
		t.Fatalf("the stream has ended with %v, want %v", events.Err(), want)
		return nil
	}
}

func displayNames(refs []*pb.MemberRef) string {
	return strings.Join(slices.Sorted(slices.Values(xslices.Map(refs, (*pb.MemberRef).GetDisplayName))), " ")
}

func wantEqual(t *testing.T, what string, got, want proto.Message) {
	t.Helper()
	if !proto.Equal(got, want) {
		t.Errorf("%s = {%v}, want {%v}", what, got, want)
	}
}
