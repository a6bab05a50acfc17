package vote

import (
	"context"
	"errors"
	"io"
	"testing"

	"connectrpc.com/connect"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// An endedProposal is a member on which every proposal has ended in the given state.
type endedProposal struct {
	frostfedv1connect.MemberServiceClient
	state pb.Proposal_State
}

func (endedProposal) RejectProposal(context.Context, *pb.RejectProposalRequest) (*pb.Proposal, error) {
	err := connect.NewError(connect.CodeFailedPrecondition, errors.New("the proposal has ended"))
	err.AddDetail(must.Get(connect.NewErrorDetail(&pb.ErrorInfo{Reason: pb.ErrorInfo_REASON_ENDED})))
	return nil, err
}

func (m endedProposal) GetProposal(_ context.Context, request *pb.GetProposalRequest) (*pb.Proposal, error) {
	return &pb.Proposal{Name: request.Name, State: m.state}, nil
}

func TestTakeBackOfAListThatEndedDuringThePrompt(t *testing.T) {
	wantErrors := map[pb.Proposal_State]string{
		pb.Proposal_STATE_REFUSED:   "",
		pb.Proposal_STATE_WITHDRAWN: "",
		pb.Proposal_STATE_APPROVED:  "too late: proposal 1 was approved",
		pb.Proposal_STATE_UNKNOWN:   "this node missed the outcome of proposal 1",
	}
	for state, want := range wantErrors {
		user, terminal := kit.OpenTerminal(t)
		must.Get(io.WriteString(user, "y\n"))
		s := &Session{
			App:          &cli.App{In: terminal, Err: terminal},
			Member:       &client.Client{MemberServiceClient: endedProposal{state: state}},
			Ctx:          t.Context(),
			cancelSubmit: func() {},
		}

		var got string
		if err := s.offerTakeBack(&pb.PayoutOverlap{ApprovedProposals: []string{"proposals/1"}}); err != nil {
			got = err.Error()
		}

		if got != want {
			t.Errorf("with a proposal in %v, the error is %q, want %q", state, got, want)
		}
	}
}
