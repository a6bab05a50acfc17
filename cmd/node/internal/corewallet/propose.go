package corewallet

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/internal/base/repeat"
)

// retryPause is the time between two attempts to reach the member.
const retryPause = 200 * time.Millisecond

// payoutName returns the name of the order's payout. Its reference is the txid, which the log accepts only once.
func (o *order) payoutName() string { return "payouts/" + o.TxID }

// A proposer drives one order until the log has decided it.
type proposer struct {
	member frostfedv1connect.MemberServiceClient
	order  *order

	// maybeSent is true if a call of this or an earlier process may have created the proposal.
	maybeSent bool
}

// awaitMember waits until the member answers, at most until the order's deadline. It changes nothing.
func (p *proposer) awaitMember(ctx context.Context) error {
	ctx, cancel := context.WithDeadline(ctx, p.order.Deadline)
	defer cancel()
	_, err := persist(ctx, func() (*pb.Status, error) { return p.member.GetStatus(ctx, &pb.GetStatusRequest{}) })
	return err
}

// decide returns nil if the members have approved the order, and an error that wraps ErrNotPaid if they never will.
// Any other error leaves the outcome open.
func (p *proposer) decide(ctx context.Context) error {
	err := p.propose(ctx)
	if err != nil && !errors.Is(err, ErrNotPaid) {
		return err
	}
	if err != nil && p.maybeSent {
		if err := p.checkNoneOpen(ctx); err != nil {
			return err
		}
	}
	// The payout decides the outcome. Another proposal may have paid the same transaction, the member may have skipped
	// the end of the proposal by a snapshot, and an approved payout may have been cancelled.
	payout, lookUpErr := persist(ctx, func() (*pb.Payout, error) {
		return p.member.GetPayout(ctx, &pb.GetPayoutRequest{Name: p.order.payoutName()})
	})
	switch {
	case lookUpErr == nil && payout.State == pb.Payout_STATE_CANCELLED:
		return notPaid(errors.New("the transaction was cancelled or replaced"))
	case lookUpErr == nil && payout.FromPsbt:
		return nil
	case lookUpErr == nil, connect.CodeOf(lookUpErr) == connect.CodeNotFound, isDenied(lookUpErr) && !p.maybeSent:
		return err
	}
	return lookUpErr
}

// checkNoneOpen returns an error if any open proposal has the order's transaction. Each token has request IDs of its
// own, so repeating a call does not find a proposal that was created with another token. And any member can copy the
// transaction into a proposal without a deadline, under any reference.
func (p *proposer) checkNoneOpen(ctx context.Context) error {
	request := &pb.ListProposalsRequest{Filter: "state = STATE_OPEN"}
	for {
		page, err := persist(ctx, func() (*pb.ListProposalsResponse, error) {
			return p.member.ListProposals(ctx, request)
		})
		if err != nil {
			return err
		}
		for _, open := range page.Proposals {
			if strings.Contains(open.RequestId, p.order.TxID) || open.Spend.GetTxid() == p.order.TxID {
				return fmt.Errorf("%s is still open", open.Name)
			}
		}
		if request.PageToken = page.NextPageToken; request.PageToken == "" {
			return nil
		}
	}
}

// propose is decide for this order's own proposal. A transaction whose proposal has failed can be proposed again, so
// the request ID is the txid with the number of the attempt.
func (p *proposer) propose(ctx context.Context) error {
	for attempt := 1; ; attempt++ {
		proposal, err := p.create(ctx, fmt.Sprintf("%s/%d", p.order.TxID, attempt))
		if err != nil {
			return err
		}
		isEarlier := !proposal.ExpireTime.AsTime().Equal(p.order.Deadline)
		if isEarlier && proposal.State != pb.Proposal_STATE_OPEN && proposal.State != pb.Proposal_STATE_APPROVED {
			continue
		}
		if proposal, err = p.awaitEnd(ctx, proposal); err != nil {
			return err
		}
		return outcomeOf(proposal)
	}
}

// create returns the proposal with a request ID, and creates it if there is none.
func (p *proposer) create(ctx context.Context, requestID string) (*pb.Proposal, error) {
	request := &pb.CreateProposalRequest{RequestId: requestID, SkipVote: true, Proposal: &pb.Proposal{
		ExpireTime: timestamppb.New(p.order.Deadline),
		Change: &pb.Proposal_CreatePayout_{CreatePayout: &pb.Proposal_CreatePayout{
			PayoutId: p.order.TxID, Order: &pb.Order{Psbt: p.order.PSBT},
		}},
	}}
	proposal, err := persist(ctx, func() (*pb.Proposal, error) {
		proposal, err := p.member.CreateProposal(ctx, request)
		p.maybeSent = p.maybeSent || err == nil || client.OutcomeUnknown(err) && !isDenied(err)
		return proposal, err
	})
	// An error shows only that one call has changed nothing. An earlier call may have created the proposal
	// anyway, unless the member has looked the request ID up before it refused.
	switch reason := client.ErrorInfo(err).GetReason(); {
	case err == nil || reason == pb.ErrorInfo_REASON_REQUEST_ID_REUSED:
		return proposal, err
	case !p.maybeSent,
		reason == pb.ErrorInfo_REASON_INVALID_ARGUMENT, // as after the deadline
		reason == pb.ErrorInfo_REASON_REJECTED,
		reason == pb.ErrorInfo_REASON_PAYOUT_ID_USED:
		return nil, notPaid(err)
	}
	return nil, err
}

// awaitEnd waits until a proposal has ended, and withdraws it at the order's deadline.
func (p *proposer) awaitEnd(ctx context.Context, proposal *pb.Proposal) (_ *pb.Proposal, err error) {
	name := proposal.Name
	for err == nil && proposal.State == pb.Proposal_STATE_OPEN {
		proposal, err = persist(ctx, func() (*pb.Proposal, error) {
			wait := time.Until(p.order.Deadline)
			if wait <= 0 {
				// A failure does no harm, because the members now vote against the proposal by themselves.
				_, _ = p.member.WithdrawProposal(ctx, &pb.WithdrawProposalRequest{Name: name})
				wait = retryPause
			}
			return p.member.WaitProposal(ctx, &pb.WaitProposalRequest{Name: name, Timeout: durationpb.New(wait)})
		})
	}
	if err != nil {
		return nil, fmt.Errorf("the log does not show the end of %s: %w", name, err)
	}
	return proposal, nil
}

func outcomeOf(p *pb.Proposal) error {
	switch {
	case p.State == pb.Proposal_STATE_APPROVED:
		return nil
	case p.State == pb.Proposal_STATE_FAILED:
		return notPaid(fmt.Errorf("%s has failed: %s", p.Name, p.Failure))
	case !p.EndTime.AsTime().Before(p.ExpireTime.AsTime()):
		return notPaid(fmt.Errorf("%w (%s)", ErrExpired, p.Name))
	case p.State == pb.Proposal_STATE_REFUSED:
		var names []string
		for _, voter := range p.NoVoters {
			names = append(names, voter.DisplayName)
		}
		err := fmt.Errorf("%w: %s voted against %s", ErrRefused, strings.Join(names, ", "), p.Name)
		if p.OwnObjection != "" {
			err = fmt.Errorf("%w; this member's reason: %s", err, p.OwnObjection)
		}
		return notPaid(err)
	}
	return notPaid(fmt.Errorf("%s has ended without approval", p.Name))
}

// persist repeats a call that is safe to repeat, until the member gives a definite answer or ctx ends.
func persist[T any](ctx context.Context, call func() (T, error)) (T, error) {
	result, err := call()
	for isTransient(err) && repeat.Pause(ctx, retryPause) {
		next, nextErr := call()
		if isTransient(nextErr) && ctx.Err() != nil {
			break // the previous error is more informative than the end of ctx
		}
		result, err = next, nextErr
	}
	return result, err
}

func isTransient(err error) bool {
	isStopped := client.ErrorInfo(err).GetReason() == pb.ErrorInfo_REASON_STOPPED
	return isStopped || client.OutcomeUnknown(err) && !isDenied(err)
}

// isDenied reports whether the token was refused, so that the call has not reached the member.
func isDenied(err error) bool {
	code := connect.CodeOf(err)
	return code == connect.CodeUnauthenticated || code == connect.CodePermissionDenied
}
