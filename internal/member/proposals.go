package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/frostfed/frostfed/internal/member/archive"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// ErrUnknownProposal means that a proposal doesn't exist or is no longer retained.
var ErrUnknownProposal = errors.New("unknown proposal")

// Proposals groups the operations that open, look up and vote on proposals.
type Proposals struct{ m *Member }

// Proposals returns the operations on proposals.
func (m *Member) Proposals() Proposals { return Proposals{m} }

// Get returns an open or archived proposal. It fails with ErrUnverified or ErrUnknownProposal if there isn't one to
// return.
func (ps Proposals) Get(ctx context.Context, id module.ProposalID) (Proposal, error) {
	return query(ctx, ps.m, func(lc LoopContext) (Proposal, error) {
		p, err := lc.proposal(id)
		if err != nil {
			return Proposal{}, err
		}
		return lc.review(p), nil
	})
}

// List returns a page of open and archived proposals. The page is empty until the state is trusted (spec replica-11).
func (ps Proposals) List(ctx context.Context, q archive.ProposalQuery, limit int) (Page[Proposal], error) {
	return query(ctx, ps.m, func(lc LoopContext) (Page[Proposal], error) {
		if !lc.Core.IsTrusted() {
			return Page[Proposal]{}, nil
		}
		return PageOf(lc.loop.archive.Proposals(q), limit, lc.review), nil
	})
}

// ListOpen returns all open proposals, oldest first. Unlike [Proposals.List], it doesn't decode them, and it
// fails with ErrUnverified until the state is trusted.
func (ps Proposals) ListOpen(ctx context.Context) ([]archive.Proposal, error) {
	return query(ctx, ps.m, func(lc LoopContext) ([]archive.Proposal, error) {
		if !lc.Core.IsTrusted() {
			return nil, ErrUnverified
		}
		return slices.Collect(lc.loop.archive.Proposals(archive.ProposalQuery{OpenOnly: true})), nil
	})
}

// Await blocks until a proposal is no longer open.
func (ps Proposals) Await(ctx context.Context, id module.ProposalID) error {
	return ps.m.Await(ctx, func(lc LoopContext) (bool, error) { return !lc.loop.archive.IsOpen(id), nil })
}

func (lc LoopContext) proposal(id module.ProposalID) (archive.Proposal, error) {
	if !lc.Core.IsTrusted() {
		return archive.Proposal{}, ErrUnverified
	}
	p, ok := lc.loop.archive.Get(id)
	if !ok {
		return p, fmt.Errorf("%w: %d", ErrUnknownProposal, id)
	}
	return p, nil
}

// Reject votes against a proposal, retracting any earlier approval. It returns once the vote is committed.
func (ps Proposals) Reject(ctx context.Context, id module.ProposalID) error {
	vote := func(lc LoopContext) (replica.Ticket, error) {
		lc.LeaveTrace()
		return lc.Core.Replica.Vote(lc.Now, id, false) // no
	}
	op := &pendingOp{proposal: id, start: vote, isRejection: true}
	return ps.m.perform(ctx, op, op.step)
}

// Withdraw ends one of this member's proposals, provided no other member has approved it. It returns once the
// withdrawal is committed.
func (ps Proposals) Withdraw(ctx context.Context, id module.ProposalID) error {
	withdraw := func(lc LoopContext) (replica.Ticket, error) { return lc.Core.Replica.Withdraw(lc.Now, id) }
	op := &pendingOp{proposal: id, start: withdraw}
	return ps.m.perform(ctx, op, op.step)
}

// unknownOutcome returns an [*UnknownOutcomeError] for a proposal. id is 0 if the proposal number isn't known.
func unknownOutcome(id module.ProposalID, reason error) error {
	if id == 0 {
		return &UnknownOutcomeError{Err: reason}
	}
	return &UnknownOutcomeError{Request: strconv.FormatUint(uint64(id), 10), Err: reason}
}

// endOf looks for a proposal's Ended event among the current step's events.
func endOf(lc LoopContext, id module.ProposalID) (replica.Ended, bool) {
	for _, event := range lc.Events {
		if ended, ok := event.(replica.Ended); ok && ended.ID == id {
			return ended, true
		}
	}
	return replica.Ended{}, false
}

// outcomeError returns nil if a proposal took effect, or the reason it didn't. objection is this member's reason for
// voting against it, or nil.
func (v view) outcomeError(e replica.Ended, objection error) error {
	switch e.Outcome {
	case replica.Approved:
		return e.Err
	case replica.Refused:
		return v.proposalRefused(e.Proposal, objection)
	case replica.Lapsed:
		return fmt.Errorf("proposal %d lapsed: %w", e.ID, membership.ErrLapsed)
	case replica.Withdrawn, replica.Orphaned:
	}
	return fmt.Errorf("%w: proposal %d was %s", ErrNoResult, e.ID, e.Outcome)
}
