package funds_test

import (
	"context"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/rpctest"
)

// TestCorrectedListTakesBackTheEarlierApproval checks rule policy-4 for each way to approve a list.
func TestCorrectedListTakesBackTheEarlierApproval(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := frostfedtest.NewCluster(t, 4, frostfedtest.WithBitcoin())
	alice, bob := c.Server("member1").Client(), c.Server("member2").Client()
	list := func(id, payee, note string) *pb.Proposal {
		payees := []*pb.Payee{{Address: addressOf(payee), AmountSat: 9000}}
		order := &pb.PayoutOrder{Payees: payees, Context: []byte(note)}
		payout := &pb.Proposal_CreatePayout{PayoutId: id, Order: order}
		return &pb.Proposal{Change: &pb.Proposal_CreatePayout_{CreatePayout: payout}}
	}
	proposeAsBob := func(p *pb.Proposal) string {
		name := rpctest.Call(t, bob.CreateProposal, &pb.CreateProposalRequest{Proposal: p}).Name
		rpctest.Until(t, alice.GetProposal, &pb.GetProposalRequest{Name: name}, func(*pb.Proposal) bool { return true })
		return name
	}
	byContent := func(p *pb.Proposal) string {
		return rpctest.Call(t, alice.Approve, &pb.ApproveRequest{Proposal: p}).Name
	}
	byName := func(p *pb.Proposal) string {
		return rpctest.Call(t, alice.Approve, &pb.ApproveRequest{Name: proposeAsBob(p)}).Name
	}
	inGo := func(p *pb.Proposal) string {
		name := proposeAsBob(p)
		payout := p.GetCreatePayout()
		payees := []funds.Payee{{Address: payout.Order.Payees[0].Address, Amount: 9000}}
		order := funds.PayoutOrder{PayoutID: payout.PayoutId, Payees: payees}
		ctx, stopWaiting := context.WithCancel(t.Context())
		done := make(chan error)
		go func() {
			_, err := funds.WalletOf(c.Member("member1")).Pay(ctx, order)
			done <- err
		}()
		rpctest.Until(t, alice.GetProposal, &pb.GetProposalRequest{Name: name}, (*pb.Proposal).GetOperatorApproved)
		stopWaiting()
		<-done
		return name
	}

	const withdrawn, rejected, kept = "withdrawn", "rejected", "kept"
	tests := []struct {
		id            string
		first, second func(*pb.Proposal) string
		next          *pb.Proposal
		want          string
	}{
		{"own", byContent, byContent, list("own", "ben", ""), withdrawn},
		{"bob's", byName, byContent, list("bob's", "ben", ""), rejected},
		{"by name", byContent, byName, list("by name", "ben", ""), withdrawn},
		{"in Go", byName, inGo, list("in Go", "ben", ""), rejected},
		{"may", byContent, byContent, list("ma", "ben", ""), kept},
		// A faulty member could otherwise split honest programs' votes, by proposing copies of a valid list.
		{"copy", byContent, byName, list("copy", "ann", "another context"), kept},
		{"repeat", byContent, byContent, list("repeat", "ann", ""), kept},
	}
	for _, test := range tests {
		first := test.first(list(test.id, "ann", ""))
		test.second(test.next)

		p := rpctest.Call(t, alice.GetProposal, &pb.GetProposalRequest{Name: first})
		outcomes := map[string]bool{
			withdrawn: p.State == pb.Proposal_STATE_WITHDRAWN,
			rejected:  p.OwnVote == pb.Vote_VOTE_NO && !p.OperatorApproved,
			kept:      p.OperatorApproved,
		}
		if !outcomes[test.want] {
			t.Errorf("%s: the first list is {%v}, want it %s", test.id, p, test.want)
		}
	}
}
