package vote

import (
	"context"
	"errors"
	"slices"
	"testing"

	"connectrpc.com/connect"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/xslices"
)

// An oldNode can't filter by name or by payout ID, like version 0.2.0.
type oldNode struct {
	*requestLister
	proposals []*pb.Proposal
}

var errOldFilter = connect.NewError(connect.CodeInvalidArgument, errors.New("filter: supported fields are state"))

func (n oldNode) ListSigningRequests(
	ctx context.Context, query *pb.ListSigningRequestsRequest,
) (*pb.ListSigningRequestsResponse, error) {
	if query.Filter != "" {
		return nil, errOldFilter
	}
	return n.requestLister.ListSigningRequests(ctx, query)
}

func (n oldNode) ListProposals(_ context.Context, query *pb.ListProposalsRequest) (*pb.ListProposalsResponse, error) {
	if query.Filter != "state = STATE_OPEN" {
		return nil, errOldFilter
	}
	return &pb.ListProposalsResponse{Proposals: n.proposals}, nil
}

func TestOldNodeFindsAShortID(t *testing.T) {
	node := oldNode{requestLister: newRequestLister(3)}
	node.approvals = []*pb.SigningApproval{{SigningRequest: nthRequest(7)}}

	for prefix, want := range map[string]string{"000000000001": nthRequest(1), "000000000007": nthRequest(7)} {
		got, err := matchSigning(t.Context(), &client.Client{MemberServiceClient: node}, prefix)
		if err != nil || !slices.Equal(got, []string{want}) {
			t.Errorf("matchSigning(%s) = %v, %v; want %s", prefix, got, err, want)
		}
	}
}

func TestOldNodeFindsAPayoutID(t *testing.T) {
	payout := func(id string) *pb.Proposal {
		change := &pb.Proposal_CreatePayout_{CreatePayout: &pb.Proposal_CreatePayout{PayoutId: id}}
		return &pb.Proposal{Name: "for " + id, Change: change}
	}

	for id, want := range map[string][]string{"": {"for a", "for ab"}, "a": {"for a"}, "b": nil} {
		node := oldNode{proposals: []*pb.Proposal{payout("a"), {Name: "not a payout"}, payout("ab")}}

		open, err := OpenPayouts(t.Context(), &client.Client{MemberServiceClient: node}, id)

		if got := xslices.Map(open, (*pb.Proposal).GetName); err != nil || !slices.Equal(got, want) {
			t.Errorf("OpenPayouts(%q) = %v, %v; want %v", id, got, err, want)
		}
	}
}
