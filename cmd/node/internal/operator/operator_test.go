package operator_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/operator"
)

func TestAllFollowsEveryPage(t *testing.T) {
	pages := map[string]*pb.ListKeysResponse{
		"":  {Keys: []*pb.Key{{Name: "a"}, {Name: "b"}}, NextPageToken: "2"},
		"2": {NextPageToken: "3"}, // a filter can leave a page empty
		"3": {Keys: []*pb.Key{{Name: "c"}}},
	}
	list := func(_ context.Context, req *pb.ListKeysRequest) (*pb.ListKeysResponse, error) {
		if req.Filter != "kept" {
			return nil, errors.New("the filter is lost")
		}
		return pages[req.PageToken], nil
	}
	res, err := operator.All(t.Context(), list, &pb.ListKeysRequest{Filter: "kept"})
	var names []string
	for _, key := range res.GetKeys() {
		names = append(names, key.Name)
	}
	if want := []string{"a", "b", "c"}; err != nil || !slices.Equal(names, want) || res.NextPageToken != "" {
		t.Errorf("All = %v, %v; want the keys %v and no token", res, err, want)
	}
}

// racingMember is a member at which another operator's proposal enters the log just before this operator's proposal.
type racingMember struct {
	operator.Client
	open      []*pb.Proposal
	withdrawn []string
}

func (m *racingMember) ListProposals(context.Context, *pb.ListProposalsRequest) (*pb.ListProposalsResponse, error) {
	return &pb.ListProposalsResponse{Proposals: m.open}, nil
}

func (m *racingMember) CreateProposal(_ context.Context, req *pb.CreateProposalRequest) (*pb.Proposal, error) {
	own := &pb.Proposal{Name: "proposals/10", Change: req.Proposal.Change}
	m.open = append(m.open, &pb.Proposal{Name: "proposals/9", Change: req.Proposal.Change}, own)
	return own, nil
}

func (m *racingMember) WithdrawProposal(_ context.Context, req *pb.WithdrawProposalRequest) (*pb.Proposal, error) {
	m.withdrawn = append(m.withdrawn, req.Name)
	return new(pb.Proposal), nil
}

func TestProposeKeepsTheOldestTwinThatThisMemberHasNotRejected(t *testing.T) {
	retire := func(key string) *pb.Proposal_RetireKey_ {
		return &pb.Proposal_RetireKey_{RetireKey: &pb.Proposal_RetireKey{Key: key}}
	}
	m := &racingMember{open: []*pb.Proposal{
		{Name: "proposals/1", Change: retire("keys/b")},
		{Name: "proposals/2", Change: retire("keys/a"), OwnVote: pb.Vote_VOTE_NO},
	}}
	p, isOwn, err := operator.Propose(t.Context(), m, &pb.Proposal{Change: retire("keys/a")})
	if err != nil || isOwn || p.Name != "proposals/9" || !slices.Equal(m.withdrawn, []string{"proposals/10"}) {
		t.Errorf("Propose = %v, %v, %v and withdrew %v; want proposals/9, and proposals/10 withdrawn",
			p, isOwn, err, m.withdrawn)
	}
}

func TestAMemberCannotCollectTheVotesForItsOwnRemoval(t *testing.T) {
	remove := &pb.Proposal_RemoveMember_{RemoveMember: &pb.Proposal_RemoveMember{Member: "members/dave"}}
	m := &racingMember{open: []*pb.Proposal{
		{Name: "proposals/1", Change: remove, Author: &pb.MemberRef{Name: "members/dave"}},
		{Name: "proposals/2", Change: remove, Author: &pb.MemberRef{Name: "members/bob"}},
	}}
	if p, _, err := operator.Propose(t.Context(), m, &pb.Proposal{Change: remove}); p.GetName() != "proposals/2" {
		t.Errorf("Propose = %v, %v; want proposals/2, which dave cannot withdraw", p, err)
	}
}
