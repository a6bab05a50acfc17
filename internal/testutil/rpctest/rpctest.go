// Package rpctest provides helpers for testing MemberService and FundsService.
package rpctest

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/base/xslices"
)

// Context returns a context that only expires if the test hangs.
func Context(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// Call makes a call that must succeed.
func Call[Q, R any](t *testing.T, method func(context.Context, Q) (R, error), request Q) R {
	t.Helper()
	response, err := method(Context(t), request)
	if err != nil {
		t.Fatalf("calling with %T{%v}: %v", request, request, err)
	}
	return response
}

// Until repeats a call until its response meets a condition.
func Until[Q, R any](t *testing.T, method func(context.Context, Q) (R, error), request Q, isMet func(R) bool) R {
	t.Helper()
	for ctx := Context(t); ; {
		response, err := method(t.Context(), request)
		if err == nil && isMet(response) {
			return response
		}
		if !repeat.Pause(ctx, 20*time.Millisecond) {
			t.Fatalf("%T{%v} = {%v}, %v; want another response", request, request, response, err)
		}
	}
}

// Refuse makes a call that must fail with a code and a reason, and must say what to do next.
func Refuse[Q, R any](
	t *testing.T, method func(context.Context, Q) (R, error), request Q, code connect.Code, reason pb.ErrorInfo_Reason,
) {
	t.Helper()
	_, err := method(Context(t), request)
	info := client.ErrorInfo(err)
	if connect.CodeOf(err) != code || info.GetReason() != reason || info.GetHint() == "" || client.OutcomeUnknown(err) {
		t.Errorf("%T{%.200v} = %v with {%v}, want %v with %v and a hint", request, request, err, info, code, reason)
	}
}

// RefuseInvalid is [Refuse] for an invalid argument.
func RefuseInvalid[Q, R any](t *testing.T, method func(context.Context, Q) (R, error), request Q) {
	t.Helper()
	Refuse(t, method, request, connect.CodeInvalidArgument, pb.ErrorInfo_REASON_INVALID_ARGUMENT)
}

// RefuseNotFound is [Refuse] for a missing resource.
func RefuseNotFound[Q, R any](t *testing.T, method func(context.Context, Q) (R, error), request Q) {
	t.Helper()
	Refuse(t, method, request, connect.CodeNotFound, pb.ErrorInfo_REASON_NOT_FOUND)
}

// RefusePrecondition is [Refuse] for a failed precondition.
func RefusePrecondition[Q, R any](
	t *testing.T, method func(context.Context, Q) (R, error), request Q, reason pb.ErrorInfo_Reason,
) {
	t.Helper()
	Refuse(t, method, request, connect.CodeFailedPrecondition, reason)
}

// Stream opens an event stream, and returns a function that reads up to the next event of a given type.
func Stream(t *testing.T, c *client.Client, filter string) func(pb.Event_Type) *pb.Event {
	t.Helper()
	events := Call(t, c.StreamEvents, &pb.StreamEventsRequest{Filter: filter})
	if !events.Receive() || events.Msg().Type != pb.Event_TYPE_STARTED {
		t.Fatalf("first event = {%v}, %v; want TYPE_STARTED", events.Msg(), events.Err())
	}
	return func(want pb.Event_Type) *pb.Event {
		t.Helper()
		for events.Receive() {
			if e := events.Msg(); e.Type == want {
				return e
			} else if filter != "" {
				t.Errorf("stream with filter %s delivered event {%v}", filter, e)
			}
		}
		t.Fatalf("stream ended with %v, want %v", events.Err(), want)
		return nil
	}
}

// DisplayNames returns the sorted names of some members, separated by spaces.
func DisplayNames(refs []*pb.MemberRef) string {
	return strings.Join(slices.Sorted(slices.Values(xslices.Map(refs, (*pb.MemberRef).GetDisplayName))), " ")
}

// WantValue checks one plain value, such as a response field.
func WantValue[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s = %v, want %v", what, got, want)
	}
}

// WantEqual checks a message.
func WantEqual(t *testing.T, what string, got, want proto.Message) {
	t.Helper()
	if !proto.Equal(got, want) {
		t.Errorf("%s = {%v}, want {%v}", what, got, want)
	}
}

// WantInbox checks which proposals are waiting for the operator, and that each says why.
func WantInbox(t *testing.T, c *client.Client, want ...*pb.Proposal) {
	t.Helper()
	inbox := Call(t, c.ListProposals, &pb.ListProposalsRequest{Filter: "awaits_operator = true"}).Proposals
	names := func(list []*pb.Proposal) []string { return xslices.Map(list, (*pb.Proposal).GetName) }
	lacksReason := func(p *pb.Proposal) bool { return p.OwnWait == nil || p.OwnVote != pb.Vote_VOTE_UNSPECIFIED }
	if !slices.Equal(names(inbox), names(want)) || slices.ContainsFunc(inbox, lacksReason) {
		t.Errorf("the inbox = %v, want %v, each with an own_wait and no own_vote", inbox, names(want))
	}
}
