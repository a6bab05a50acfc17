package main

import (
	"errors"
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/members"
	"github.com/frostfed/frostfed/cmd/node/internal/pay"
	"github.com/frostfed/frostfed/cmd/node/internal/vote"
)

func TestACopyOfAPayoutUnderAnotherPayoutIDGetsAWarning(t *testing.T) {
	propose := func(name, payoutID string, sat int64) *pb.Proposal {
		order := &pb.Order{Payees: []*pb.Payee{{AmountSat: sat}}}
		payout := &pb.Proposal_CreatePayout{PayoutId: payoutID, Order: order}
		return &pb.Proposal{Name: name, Change: &pb.Proposal_CreatePayout_{CreatePayout: payout}}
	}
	p := propose("proposals/9", "week 10", 5000)
	open := []*pb.Proposal{p, propose("proposals/7", "Week  1O ", 5001), propose("proposals/8", "week 11", 6000), {}}
	got := vote.SimilarPayouts(p, open, []*pb.Payout{
		{Name: "payouts/wages", AmountSat: 5000, State: pb.Payout_STATE_PAID},
		{Name: "payouts/week-10", AmountSat: 5000, State: pb.Payout_STATE_CANCELLED},
	})
	if len(got) != 2 || !strings.Contains(got[0], "proposal 7") || !strings.Contains(got[1], `"wages" has the same`) {
		t.Errorf("the warnings are %q, want one about proposal 7 and one about wages", got)
	}
}

func TestARefusalIsUncertainWhileAnyProposalHasThePayoutID(t *testing.T) {
	check := &pb.CheckPayoutResponse{
		Refusal: "above the limit", Conflicts: []*pb.OrderConflict{{Other: "proposals/7"}},
	}
	f := new(cli.Failure)
	if err := pay.PayoutRefusal(new(cli.App), check); !errors.As(err, &f) || f.Code != cli.ExitUnknown {
		t.Errorf("the refusal is %v with the exit code %d, want %d", err, f.Code, cli.ExitUnknown)
	}
}

func TestANameThatTwoNodesHaveHadNeedsThePeerID(t *testing.T) {
	nodes := []*pb.Member{
		{Name: "members/old", DisplayName: "dave", Role: pb.Role_ROLE_DEPARTED},
		{Name: "members/new", DisplayName: "dave", Role: pb.Role_ROLE_APPLICANT},
	}
	if m, err := members.PickMember(nodes, "dave"); err == nil {
		t.Errorf("the name gives %v, want an error", m)
	}
	if m, err := members.PickMember(nodes, "new"); m != nodes[1] {
		t.Errorf("the peer ID gives %v, %v; want the applicant", m, err)
	}
}

func TestTheReviewOfASmallBumpShowsThatTheFeeRisesByHalf(t *testing.T) {
	if got := vote.BumpedFee(&pb.Payment_Attempt{FeeSat: 10_000, Weight: 4000}, 10_004); got != 15_000 {
		t.Errorf("the new fee is %d, want 15000", got)
	}
}
