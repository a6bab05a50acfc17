package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
)

// A Client calls one member.
type Client = frostfedv1connect.MemberServiceClient

// ErrObjection means that this member's limits or its validator have voted against a spend.
var ErrObjection = errors.New("this member has voted no")

// An UncertainError means that the change may have taken effect, or still may. After any other error of this package,
// the call has no effect.
type UncertainError struct{ Err error }

func (e *UncertainError) Error() string { return e.Err.Error() }
func (e *UncertainError) Unwrap() error { return e.Err }

// IfSent turns the error of a call that changes something into an [UncertainError], if the call may have arrived.
func IfSent(err error) error {
	if dial := new(net.OpError); errors.As(err, &dial) && dial.Op == "dial" {
		return err
	}
	if client.OutcomeUnknown(err) {
		return &UncertainError{err}
	}
	return err
}

// Open returns the open proposals, oldest first.
func Open(ctx context.Context, c Client) ([]*pb.Proposal, error) {
	res, err := All(ctx, c.ListProposals, &pb.ListProposalsRequest{Filter: "state = STATE_OPEN"})
	return res.GetProposals(), err
}

// oldestTwin returns the oldest open proposal with the same change that this member has not voted against, or nil. So
// an operator can reject a faulty member's duplicate (its "twin"), which that member might withdraw again and again.
//
// A member that has withdrawn a removal after others voted for it could do so for ever, and so protect itself or an
// accomplice. Its further twins do not count. All operators see that withdrawal, so they choose the same twin.
func oldestTwin(ctx context.Context, c Client, change *pb.Proposal) (*pb.Proposal, error) {
	spoilers, err := spoilersOf(ctx, c, change)
	if err != nil {
		return nil, err
	}
	open, err := Open(ctx, c)
	for _, p := range open {
		isOwn := p.RequestId != "" // only the author knows the request ID
		if p.OwnVote != pb.Vote_VOTE_NO && isTwin(p, change) && (isOwn || !spoilers[p.Author.GetName()]) {
			return p, nil
		}
	}
	return nil, err
}

// spoilersOf returns the member that a change removes or replaces, and the members that have withdrawn the change after
// another member had voted for it. It returns nil for a change that removes nobody.
func spoilersOf(ctx context.Context, c Client, change *pb.Proposal) (map[string]bool, error) {
	removed := cmp.Or(change.GetRemoveMember().GetMember(), change.GetAdmitMember().GetReplaces())
	if removed == "" {
		return nil, nil
	}
	spoilers := map[string]bool{removed: true}
	withdrawn, err := All(ctx, c.ListProposals, &pb.ListProposalsRequest{Filter: "state = STATE_WITHDRAWN"})
	for _, p := range withdrawn.GetProposals() {
		isOther := func(voter *pb.MemberRef) bool { return voter.Name != p.Author.GetName() }
		if isTwin(p, change) && slices.ContainsFunc(p.YesVoters, isOther) {
			spoilers[p.Author.GetName()] = true
		}
	}
	return spoilers, err
}

func isTwin(p, q *pb.Proposal) bool {
	return proto.Equal(&pb.Proposal{Change: p.Change}, &pb.Proposal{Change: q.Change})
}

// Propose returns the open proposal for a change, and creates it if there is none. It casts no vote. The change must
// have the form in which the API returns it.
//
// Operators who call at the same moment each create a proposal. All of them see these proposals in the order of the
// log, so each keeps the oldest and withdraws its own, and the votes are not split.
func Propose(ctx context.Context, c Client, change *pb.Proposal) (p *pb.Proposal, isOwn bool, err error) {
	if p, err = oldestTwin(ctx, c, change); p != nil || err != nil {
		return p, false, err
	}
	own, err := c.CreateProposal(ctx, &pb.CreateProposalRequest{Proposal: change, SkipVote: true})
	if err != nil {
		return nil, false, IfSent(err)
	}
	if p, err = oldestTwin(ctx, c, change); err != nil {
		return nil, false, &UncertainError{err}
	}
	if p == nil || number(p) >= number(own) {
		return own, true, nil
	}
	// If this fails, the later proposal has ended or stays in the inboxes. Neither affects the older proposal.
	_, _ = c.WithdrawProposal(ctx, &pb.WithdrawProposalRequest{Name: own.Name})
	return p, false, nil
}

func number(p *pb.Proposal) (n uint64) {
	_, _ = fmt.Sscanf(p.Name, "proposals/%d", &n) // the member has made the name
	return n
}

// Back votes for a change, and proposes it first if no member has: it is [Propose] followed by [Approve]. The
// returned proposal may still be open, or may have ended in any state.
func Back(ctx context.Context, c Client, change *pb.Proposal) (*pb.Proposal, error) {
	p, isOwn, err := Propose(ctx, c, change)
	if err != nil {
		return nil, err
	}
	voted, err := Approve(ctx, c, p.Name)
	if err == nil {
		return voted, nil
	}
	// The other members could approve without this member, so failure is certain only once no duplicate is open.
	if isOwn && !errors.As(err, new(*UncertainError)) {
		_, _ = c.WithdrawProposal(ctx, &pb.WithdrawProposalRequest{Name: p.Name}) // the next calls show the result
	}
	open, listErr := Open(ctx, c)
	now, getErr := c.GetProposal(ctx, &pb.GetProposalRequest{Name: p.Name})
	if listErr != nil || getErr != nil || now.State == pb.Proposal_STATE_UNKNOWN {
		return nil, &UncertainError{err}
	}
	for _, twin := range open {
		if isTwin(twin, change) {
			return nil, &UncertainError{fmt.Errorf("proposal %d is still open: %w", number(twin), err)}
		}
	}
	if now.State == pb.Proposal_STATE_APPROVED || !errors.Is(err, ErrObjection) && reason(err) == ended {
		return now, nil
	}
	return nil, err
}

const ended = pb.ErrorInfo_REASON_ENDED

func reason(err error) pb.ErrorInfo_Reason { return client.ErrorInfo(err).GetReason() }

// promptVote is how long Approve waits for the vote before it first looks for a reason.
const promptVote = 3 * time.Second

// Approve votes yes, and returns when the vote is committed to the log. A vote on a spend can be delayed for days, for
// example by the daily limit. Approve then returns immediately, and Proposal.own_wait describes when the member will
// vote.
func Approve(ctx context.Context, c Client, name string) (*pb.Proposal, error) {
	get := &pb.GetProposalRequest{Name: name}
	mayHaveVoted := false
	for limit := promptVote; ; limit *= 2 {
		attempt, cancel := context.WithTimeout(ctx, limit)
		p, err := c.VoteProposal(attempt, &pb.VoteProposalRequest{Name: name, Vote: pb.Vote_VOTE_YES})
		isLate := attempt.Err() != nil || reason(err) == pb.ErrorInfo_REASON_TIMEOUT
		cancel()
		switch why := reason(err); {
		case err == nil:
			return p, nil
		case why == pb.ErrorInfo_REASON_POLICY || why == ended:
			if p, _ := c.GetProposal(ctx, get); p.GetOwnVote() == pb.Vote_VOTE_NO {
				return nil, fmt.Errorf("%w: %s", ErrObjection, cmp.Or(p.OwnObjection, "it has rejected the proposal"))
			}
			return nil, err
		case why == pb.ErrorInfo_REASON_OUTCOME_UNKNOWN: // the member has the operator's approval
			p, getErr := c.GetProposal(ctx, get)
			if getErr == nil && p.OwnWait != nil && p.OwnWait.Reason != pb.Wait_REASON_OPERATOR {
				return p, nil
			}
			isLate = getErr == nil
		}
		mayHaveVoted = mayHaveVoted || errors.As(IfSent(err), new(*UncertainError))
		if deadline, ok := ctx.Deadline(); isLate && ctx.Err() == nil && (!ok || time.Until(deadline) > time.Second) {
			continue
		}
		if mayHaveVoted {
			return nil, &UncertainError{err}
		}
		return nil, err
	}
}
