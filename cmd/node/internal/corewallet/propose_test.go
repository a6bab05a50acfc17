package corewallet

import (
	"context"
	"errors"
	"testing"

	"connectrpc.com/connect"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
)

// refusingMember is a member at which the signer's proposal is refused, while other proposals stay open.
type refusingMember struct {
	frostfedv1connect.MemberServiceClient
	open []*pb.Proposal
}

func (refusingMember) CreateProposal(_ context.Context, r *pb.CreateProposalRequest) (*pb.Proposal, error) {
	return &pb.Proposal{State: pb.Proposal_STATE_REFUSED, ExpireTime: r.Proposal.ExpireTime}, nil
}

func (m refusingMember) ListProposals(context.Context, *pb.ListProposalsRequest) (*pb.ListProposalsResponse, error) {
	return &pb.ListProposalsResponse{Proposals: m.open}, nil
}

func (refusingMember) GetPayout(context.Context, *pb.GetPayoutRequest) (*pb.Payout, error) {
	return nil, notFound()
}

func notFound() error {
	err := connect.NewError(connect.CodeNotFound, errors.New("no such payout"))
	detail, _ := connect.NewErrorDetail(&pb.ErrorInfo{Reason: pb.ErrorInfo_REASON_NOT_FOUND})
	err.AddDetail(detail)
	return err
}

func TestATransactionIsNotCalledUnpaidWhileAnotherMemberProposesACopy(t *testing.T) {
	for txid, wantUnpaid := range map[string]bool{"aa": false, "bb": true} {
		member := refusingMember{open: []*pb.Proposal{{Name: "proposals/8", Spend: &pb.Proposal_Spend{Txid: txid}}}}
		err := (&proposer{member: member, order: &order{TxID: "aa"}}).decide(t.Context())
		if err == nil || errors.Is(err, ErrNotPaid) != wantUnpaid {
			t.Errorf("with %s open, the outcome of aa is %v; want ErrNotPaid to be %v", txid, err, wantUnpaid)
		}
	}
}
