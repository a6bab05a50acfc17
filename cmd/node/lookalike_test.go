package main

import (
	"errors"
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
)

func TestACopyOfAPayoutUnderAnotherReferenceGetsAWarning(t *testing.T) {
	propose := func(name, reference string, sat int64) *pb.Proposal {
		order := &pb.Order{Payees: []*pb.Payee{{AmountSat: sat}}}
		payout := &pb.Proposal_CreatePayout{PayoutId: reference, Order: order}
		return &pb.Proposal{Name: name, Change: &pb.Proposal_CreatePayout_{CreatePayout: payout}}
	}
	p := propose("proposals/9", "week 10", 5000)
	open := []*pb.Proposal{p, propose("proposals/7", "Week  1O ", 5001), propose("proposals/8", "week 11", 6000), {}}
	got := similarPayouts(p, open, []*pb.Payout{
		{Name: "payouts/wages", AmountSat: 5000, State: pb.Payout_STATE_PAID},
		{Name: "payouts/week-10", AmountSat: 5000, State: pb.Payout_STATE_CANCELLED},
	})
	if len(got) != 2 || !strings.Contains(got[0], "proposal 7") || !strings.Contains(got[1], `"wages" has the same`) {
		t.Errorf("the warnings are %q, want one about proposal 7 and one about wages", got)
	}
}

func TestARefusalIsUncertainWhileAnyProposalHasTheReference(t *testing.T) {
	check := &pb.CheckPayoutResponse{
		Refusal: "above the limit", Conflicts: []*pb.OrderConflict{{Other: "proposals/7"}},
	}
	f := new(failure)
	if err := payoutRefusal(new(app), check); !errors.As(err, &f) || f.code != exitUnknown {
		t.Errorf("the refusal is %v with the exit code %d, want %d", err, f.code, exitUnknown)
	}
}

func TestANameThatTwoNodesHaveHadNeedsThePeerID(t *testing.T) {
	members := []*pb.Member{
		{Name: "members/old", DisplayName: "dave", Role: pb.Role_ROLE_DEPARTED},
		{Name: "members/new", DisplayName: "dave", Role: pb.Role_ROLE_APPLICANT},
	}
	if m, err := pickMember(members, "dave"); err == nil {
		t.Errorf("the name gives %v, want an error", m)
	}
	if m, err := pickMember(members, "new"); m != members[1] {
		t.Errorf("the peer ID gives %v, %v; want the applicant", m, err)
	}
}

func TestTheReviewOfASmallBumpShowsThatTheFeeRisesByHalf(t *testing.T) {
	if got := bumpedFee(&pb.Payment_Attempt{FeeSat: 10_000, Weight: 4000}, 10_004); got != 15_000 {
		t.Errorf("the new fee is %d, want 15000", got)
	}
}
