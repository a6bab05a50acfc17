package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/archive"
	"github.com/frostfed/frostfed/internal/daemon"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/protocols/replica"
)

const (
	// proposalLifetime is the default and the longest time until a proposal's deadline. A later deadline would be a
	// false promise, because members vote no on any request after a week (R4).
	proposalLifetime = 7 * 24 * time.Hour

	// clockTolerance is how far the caller's clock may be ahead when it asks for the longest lifetime.
	clockTolerance = time.Minute
)

func (s *service) CreateProposal(ctx context.Context, request *pb.CreateProposalRequest) (*pb.Proposal, error) {
	o := daemon.Opening{Approve: !request.GetSkipVote()}
	var err error
	if o.RequestID, err = requestID(request.GetRequestId()); err != nil {
		return nil, err
	}
	r, err := s.roster(ctx) // first, because no error may follow the change
	if err != nil {
		return nil, err
	}
	if o.Module, o.Body, err = r.encodeChange(request.GetProposal()); err != nil {
		return nil, err
	}
	deadline := time.Now().Add(proposalLifetime)
	if given := request.GetProposal().GetExpireTime(); given != nil {
		if given.CheckValid() != nil || given.AsTime().After(deadline.Add(clockTolerance)) {
			return nil, invalid("expire_time must be within the next seven days")
		}
		deadline = given.AsTime() // it may have passed if the call is repeated
	}
	o.Deadline = max(1, deadline.UnixMilli())

	p, err := s.node.OpenOnce(ctx, o)
	if errors.Is(err, replica.ErrExpired) {
		return nil, invalid("expire_time has passed")
	}
	if err != nil {
		return nil, explainOutcome(err, proposalCollection, o.RequestID)
	}
	out, err := s.reviewed(ctx, r, p)
	return out, explainOutcome(afterChange(err, p.ID), proposalCollection, o.RequestID)
}

func (s *service) GetProposal(ctx context.Context, request *pb.GetProposalRequest) (*pb.Proposal, error) {
	id, err := proposalID(request.GetName())
	if err != nil {
		return nil, err
	}
	return s.proposal(ctx, id)
}

func (s *service) ListProposals(
	ctx context.Context, request *pb.ListProposalsRequest,
) (*pb.ListProposalsResponse, error) {
	p, err := newPage[*pb.Proposal](request, "", "state", "module", "author.name", "request_id")
	if err != nil {
		return nil, err
	}
	from, err := p.position()
	if err != nil {
		return nil, err
	}
	r, err := s.roster(ctx)
	if err != nil {
		return nil, err
	}
	proposals, err := s.node.ProposalsFrom(ctx, module.RequestID(from))
	if err != nil {
		return nil, err
	}
	for _, proposal := range proposals {
		item, err := s.reviewed(ctx, r, proposal)
		if err != nil {
			return nil, err
		}
		if !p.add(uint64(proposal.ID), item) {
			break
		}
	}
	return &pb.ListProposalsResponse{Proposals: p.items, NextPageToken: p.next}, nil
}

func (s *service) VoteProposal(ctx context.Context, request *pb.VoteProposalRequest) (*pb.Proposal, error) {
	yes := request.GetVote() == pb.Vote_VOTE_YES
	if !yes && request.GetVote() != pb.Vote_VOTE_NO {
		return nil, invalid("vote must be VOTE_YES or VOTE_NO")
	}
	vote := func(id module.RequestID) error {
		if yes && !request.GetOverridePolicy() {
			return s.voteYes(ctx, id)
		}
		return s.node.Vote(ctx, id, yes)
	}
	return s.answer(ctx, request.GetName(), vote, func(p *pb.Proposal) bool {
		if yes {
			return slices.ContainsFunc(p.YesVoters, s.isSelf)
		}
		return slices.ContainsFunc(p.NoVoters, s.isSelf)
	})
}

// voteYes votes for a proposal. It leaves the vote on a spend to this member's limits, pause and validator.
func (s *service) voteYes(ctx context.Context, id module.RequestID) error {
	review, err := s.node.Review(ctx, id)
	switch {
	case err != nil:
		return err
	case !review.IsOpen:
		return replica.ErrNotOpen
	case !review.IsSpend:
		return s.node.Vote(ctx, id, true)
	}
	if err = s.node.ApproveSpend(ctx, id); errors.Is(err, daemon.ErrRefused) {
		return errVotedNo
	}
	return err
}

func (s *service) WithdrawProposal(ctx context.Context, request *pb.WithdrawProposalRequest) (*pb.Proposal, error) {
	withdraw := func(id module.RequestID) error { return s.node.Withdraw(ctx, id) }
	return s.answer(ctx, request.GetName(), withdraw, func(p *pb.Proposal) bool {
		return p.State == pb.Proposal_STATE_WITHDRAWN && s.isSelf(p.Author)
	})
}

// answer carries out a vote or a withdrawal. If the proposal has ended, the call still succeeds if the proposal shows
// the act, so that a caller can repeat a call whose outcome was unknown.
func (s *service) answer(
	ctx context.Context, name string, act func(module.RequestID) error, shows func(*pb.Proposal) bool,
) (*pb.Proposal, error) {
	id, err := proposalID(name)
	if err != nil {
		return nil, err
	}
	actErr := act(id)
	if actErr != nil && !errors.Is(actErr, replica.ErrNotOpen) {
		return nil, explainOutcome(actErr, proposalCollection, "")
	}
	switch p, err := s.proposal(ctx, id); {
	case err != nil && actErr == nil:
		return nil, explainOutcome(afterChange(err, id), proposalCollection, "")
	case err != nil:
		return nil, err
	case actErr != nil && !shows(p):
		return nil, fmt.Errorf("%s is in %v: %w", name, p.State, actErr)
	default:
		return p, nil
	}
}

func (s *service) WaitProposal(ctx context.Context, request *pb.WaitProposalRequest) (*pb.Proposal, error) {
	id, err := proposalID(request.GetName())
	if err != nil {
		return nil, err
	}
	await := func(ctx context.Context) error { return s.node.AwaitProposal(ctx, id) }
	if err := waitUpTo(ctx, request.GetTimeout(), defaultWait, await); err != nil {
		return nil, err
	}
	return s.proposal(ctx, id)
}

func (s *service) isSelf(ref *pb.MemberRef) bool { return ref.GetName() == memberName(s.node.Self()) }

func (s *service) proposal(ctx context.Context, id module.RequestID) (*pb.Proposal, error) {
	r, err := s.roster(ctx)
	if err != nil {
		return nil, err
	}
	p, err := s.node.Proposal(ctx, id)
	if err != nil {
		return nil, err
	}
	return s.reviewed(ctx, r, p)
}

// reviewed converts a proposal, and adds this member's view if it is an open spend.
func (s *service) reviewed(ctx context.Context, r roster, p archive.Proposal) (*pb.Proposal, error) {
	out := r.proposal(p)
	if p.Outcome != archive.Open || !r.network.Valid() {
		return out, nil
	}
	review, err := s.node.Review(ctx, p.ID)
	if err != nil {
		return nil, err
	}
	out.OwnWait = r.wait(review.Wait)
	if spend := review.Effect; spend != nil {
		out.Spend = &pb.Proposal_Spend{Payees: protocols.Map(spend.Payees, r.payee), FeeSat: int64(spend.Fee)}
		if spend.Tx != nil {
			out.Spend.Txid = spend.Tx.TxID()
		}
	}
	return out, nil
}

func (r roster) proposal(p archive.Proposal) *pb.Proposal {
	out := &pb.Proposal{
		Name:        proposalName(p.ID),
		State:       proposalState(p.Outcome, p.Failure != ""),
		Module:      p.Module,
		Description: p.Description,
		Author:      archivedRef(p.Author),
		YesVoters:   protocols.Map(p.Yes, archivedRef),
		NoVoters:    protocols.Map(p.No, archivedRef),
		Failure:     p.Failure,
		RequestId:   p.RequestID,
		CreateTime:  timestamp(p.Created),
		ExpireTime:  timestamp(p.Deadline),
		EndTime:     timestamp(p.Ended),
	}
	if p.HasBody {
		r.setChange(out, p.Module, p.Body)
	}
	if p.Outcome == archive.Open {
		out.Wait = r.wait(votesWait(r.committee, p))
	}
	return out
}

func proposalState(outcome replica.Outcome, hasFailed bool) pb.Proposal_State {
	switch {
	case outcome == archive.Open:
		return pb.Proposal_STATE_OPEN
	case hasFailed:
		return pb.Proposal_STATE_FAILED
	}
	return enumOf[pb.Proposal_State]("STATE_", string(outcome))
}

// votesWait names the members that have not voted on an open proposal.
func votesWait(committee module.Committee, p archive.Proposal) module.Wait {
	voters := slices.Concat(p.Yes, p.No)
	t := committee.Threshold()
	return module.Wait{
		Reason: replica.WaitVotes,
		Until:  fmt.Sprintf("%d members vote yes, or %d vote no", t, len(committee.Members)-t+1),
		Members: slices.DeleteFunc(slices.Clone(committee.Members), func(id module.MemberID) bool {
			return slices.ContainsFunc(voters, func(n archive.Node) bool { return n.ID == id })
		}),
	}
}

func archivedRef(n archive.Node) *pb.MemberRef {
	if n.ID == "" {
		return nil
	}
	return &pb.MemberRef{Name: memberName(n.ID), DisplayName: n.Name}
}
