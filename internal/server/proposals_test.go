package server_test

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/rpctest"
)

func testVotes(t *testing.T, f federation) {
	c, other := f.Client("member1"), f.Client("member4")
	next := rpctest.Stream(t, c, "type = TYPE_PROPOSAL_ENDED")

	p := rpctest.Call(t, c.CreateProposal, keyRequest("voted", ""))
	again := &pb.CreateProposalRequest{Proposal: &pb.Proposal{Change: p.Change}, Reuse: true}
	rpctest.WantEqual(t, "CreateProposal with reuse", rpctest.Call(t, c.CreateProposal, again), p)

	p = rpctest.Call(t, c.Approve, &pb.ApproveRequest{Proposal: again.Proposal})
	rpctest.WantValue(t, "the state after Approve", p.State, pb.Proposal_STATE_OPEN)
	rpctest.WantValue(t, "the yes voters", rpctest.DisplayNames(p.YesVoters), "member1")
	rpctest.WantValue(t, "operator_approved", p.OperatorApproved, true)
	rpctest.WantValue(t, "the wait's reason", p.Wait.GetReason(), pb.Wait_REASON_VOTES)
	rpctest.WantValue(t, "the awaited members", rpctest.DisplayNames(p.Wait.GetMembers()), "member2 member3 member4")
	if p.RequestId == "" {
		t.Errorf("Approve = {%v}, want a request ID", p)
	}

	brief := &pb.WaitProposalRequest{Name: p.Name, Timeout: durationpb.New(time.Millisecond)}
	rpctest.WantEqual(t, "WaitProposal that times out", rpctest.Call(t, c.WaitProposal, brief), p)

	f.CatchUp(t, "member4")
	rpctest.WantInbox(t, c)
	rpctest.WantInbox(t, other, p)
	f.Vote(t, p, pb.Vote_VOTE_NO, "member4")
	rpctest.WantInbox(t, other)
	withdraw := &pb.WithdrawProposalRequest{Name: p.Name}
	rpctest.Refuse(t, other.WithdrawProposal, withdraw, connect.CodePermissionDenied, pb.ErrorInfo_REASON_NOT_AUTHOR)
	f.Vote(t, p, pb.Vote_VOTE_YES, "member2", "member3")
	p = f.AwaitState(t, p, pb.Proposal_STATE_APPROVED)
	if rpctest.DisplayNames(p.YesVoters) != "member1 member2 member3" || rpctest.DisplayNames(p.NoVoters) != "member4" {
		t.Errorf("the approved proposal = {%v}, want it to keep all four votes", p)
	}
	if e := next(pb.Event_TYPE_PROPOSAL_ENDED); e.Resource != p.Name {
		t.Errorf("event = {%v}, want the end of %s", e, p.Name)
	}

	// Once the proposal has ended, only a repeated call or an approval succeeds.
	f.Vote(t, p, pb.Vote_VOTE_NO, "member4")
	rpctest.Call(t, other.Approve, &pb.ApproveRequest{Name: p.Name})
	rpctest.RefusePrecondition(t, c.RejectProposal, &pb.RejectProposalRequest{Name: p.Name}, pb.ErrorInfo_REASON_ENDED)
	rpctest.Refuse(t, c.WithdrawProposal, withdraw, connect.CodeFailedPrecondition, pb.ErrorInfo_REASON_ENDED)
	rpctest.RefuseInvalid(t, c.Approve, &pb.ApproveRequest{Name: p.Name, Proposal: again.Proposal})
	rpctest.RefuseNotFound(t, c.RejectProposal, &pb.RejectProposalRequest{Name: "proposals/9999"})

	request := keyRequest("manual", "")
	withdraw.Name = rpctest.Call(t, c.CreateProposal, request).Name
	for range 2 {
		p := rpctest.Call(t, c.WithdrawProposal, withdraw)
		if p.State != pb.Proposal_STATE_WITHDRAWN || len(p.YesVoters) > 0 {
			t.Errorf("WithdrawProposal = {%v}, want STATE_WITHDRAWN without votes", p)
		}
	}
	rpctest.RefusePrecondition(t, c.Approve, &pb.ApproveRequest{Name: withdraw.Name}, pb.ErrorInfo_REASON_ENDED)
}

func testRefusedProposals(t *testing.T, f federation) {
	c := f.Client("member1")
	before := rpctest.Call(t, c.ListProposals, &pb.ListProposalsRequest{})
	propose := func(p *pb.Proposal) *pb.CreateProposalRequest {
		return &pb.CreateProposalRequest{Proposal: p, RequestId: "refused"}
	}
	change := keyRequest("fine", "").Proposal.Change
	for _, p := range []*pb.Proposal{
		nil,
		{Change: change, ExpireTime: timestamppb.New(time.Now().Add(time.Hour))},
		{Change: &pb.Proposal_AdmitMember_{AdmitMember: &pb.Proposal_AdmitMember{Card: "no card"}}},
		newKey("Capital", pb.Suite_SUITE_BITCOIN),
		newKey("nosuite", pb.Suite_SUITE_UNSPECIFIED),
		{Change: &pb.Proposal_CreateKey_{CreateKey: &pb.Proposal_CreateKey{
			KeyId: "both", Suite: pb.Suite_SUITE_BITCOIN, Majority: true, DoubleSignProtection: true,
		}}},
	} {
		rpctest.RefuseInvalid(t, c.CreateProposal, propose(p))
	}
	rpctest.RefuseInvalid(t, c.CreateProposal, keyRequest("fine", strings.Repeat("x", 129)))
	rpctest.RefuseNotFound(t, c.CreateProposal, propose(retireKey("keys/none")))
	upgrade := &pb.Proposal_UpgradeModule_{UpgradeModule: &pb.Proposal_UpgradeModule{Module: "keys", Version: 2}}
	rpctest.RefusePrecondition(t, c.CreateProposal, propose(&pb.Proposal{Change: upgrade}),
		pb.ErrorInfo_REASON_REJECTED)
	upgrade.UpgradeModule = &pb.Proposal_UpgradeModule{Module: "pool", Version: 1}
	rpctest.RefuseNotFound(t, c.CreateProposal, propose(&pb.Proposal{Change: upgrade}))

	f.CatchUp(t, "member1")
	rpctest.WantEqual(t, "the proposals after the errors", rpctest.Call(t, c.ListProposals, &pb.ListProposalsRequest{}),
		before)
	f.openAndWithdraw(t, keyRequest("id-is-free", "refused"))
}

func testConcurrentCreation(t *testing.T, f federation) {
	c := f.Client("member1")
	ctx := rpctest.Context(t)

	names := make([]string, 8)
	var wg sync.WaitGroup
	for i := range names {
		wg.Go(func() {
			p, err := c.CreateProposal(ctx, keyRequest("concurrent", "concurrent"))
			names[i] = p.GetName()
			if err != nil {
				t.Errorf("CreateProposal: %v", err)
			}
		})
	}
	wg.Wait()

	if distinct := slices.Compact(slices.Clone(names)); len(distinct) != 1 {
		t.Errorf("the calls returned %v, want one proposal", names)
	}
	rpctest.Call(t, c.WithdrawProposal, &pb.WithdrawProposalRequest{Name: names[0]})
}

func testProposalPages(t *testing.T, f federation) {
	c := f.Client("member1")
	const filter = `state = STATE_WITHDRAWN AND module = "keys"`
	var want, got []string
	for _, p := range rpctest.Call(t, c.ListProposals, &pb.ListProposalsRequest{}).Proposals {
		if p.State == pb.Proposal_STATE_WITHDRAWN {
			want = append(want, p.Name)
		}
	}

	request := &pb.ListProposalsRequest{PageSize: 2, Filter: filter}
	page := rpctest.Call(t, c.ListProposals, request)
	rpctest.RefuseInvalid(t, c.ListProposals, &pb.ListProposalsRequest{PageToken: page.NextPageToken})
	rpctest.RefuseInvalid(t, c.ListProposals, &pb.ListProposalsRequest{PageSize: -1})
	rpctest.RefuseInvalid(t, c.ListProposals, &pb.ListProposalsRequest{Filter: "state = APPROVED"})
	added := f.openAndWithdraw(t, keyRequest("between-pages", ""))
	for {
		if len(page.Proposals) == 0 || len(page.Proposals) > 2 {
			t.Errorf("a page has %d proposals, want 1 or 2", len(page.Proposals))
		}
		got = append(got, xslices.Map(page.Proposals, (*pb.Proposal).GetName)...)
		request.PageToken = page.NextPageToken
		if request.PageToken == "" {
			break
		}
		page = rpctest.Call(t, c.ListProposals, request)
	}
	want = append(want, added.Name)
	if !slices.Equal(got, want) {
		t.Errorf("the pages contain %v, want %v", got, want)
	}
}
