package member

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/member/archive"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/protocols/replica"
)

// ErrUnknownProposal means that a proposal does not exist, or is no longer kept.
var ErrUnknownProposal = errors.New("unknown proposal")

// An Opening is a call that opens a proposal at most once, however often it is repeated.
type Opening struct {
	RequestID string // of 1 to archive.MaxRequestID bytes
	Change

	// ReuseOpen lets an open proposal with the same change stand for the proposal that the call would open.
	ReuseOpen bool
}

// OpenOnce opens a proposal, and returns it once it is committed. If the request ID has opened a proposal before, even
// in an earlier process, OpenOnce returns that proposal. It gives no approval; see [Member.Approve].
func (m *Member) OpenOnce(ctx context.Context, o Opening) (archive.Proposal, error) {
	var proposal archive.Proposal
	var receipt archive.Receipt
	var stepErr error
	err := m.Await(ctx, func(t Turn) (bool, error) {
		receipt, stepErr = m.advanceOpening(t, o, receipt.Ticket)
		if stepErr == nil && receipt.Proposal != 0 {
			proposal, stepErr = m.proposal(receipt.Proposal)
		}
		return receipt.Proposal != 0, stepErr
	})
	if err != nil && stepErr == nil && receipt.WasSent() {
		err = unknownOutcome(receipt.Proposal, err)
	}
	return proposal, err
}

// advanceOpening is one turn of OpenOnce. awaited is the ticket that the receipt had after the previous turn.
func (m *Member) advanceOpening(t Turn, o Opening, awaited replica.Ticket) (archive.Receipt, error) {
	if c, ok := confirmationOf(t, awaited); ok && c.Err != nil && !errors.Is(c.Err, replica.ErrResultUnknown) {
		return archive.Receipt{}, c.Err
	}

	receipt, err := m.archive.Receipt(o.RequestID, o.Module, o.Body)
	switch {
	case err != nil || receipt.Proposal != 0 || receipt.Ticket != 0:
		return receipt, err
	case receipt.IsLost:
		return receipt, unknownOutcome(0, replica.ErrResultUnknown)
	case receipt.WasSent() && t.Local(replica.Name).LastCommand() == protocols.Never:
		// An earlier process has signed a command with this proposal. That command may be in a log entry that this
		// member has not seen, or may still be committed. Both cases are ruled out once a command of this process is
		// committed (R6).
		if !t.newestCommittee().Has(m.self) {
			return receipt, unknownOutcome(0, ErrNotMember)
		}
		return receipt, nil
	}

	if id := t.Replica.Find(o.Module, o.Body); id != 0 && o.ReuseOpen {
		return archive.Receipt{Proposal: id}, nil
	}

	options := replica.OpenOptions{Key: receipt.Key()}
	ticket, err := t.open(o.Module, o.Body, options)
	if ticket == 0 {
		return receipt, err
	}
	t.Effects.Persist = append(t.Effects.Persist, m.archive.Send(receipt, ticket))
	return m.archive.Receipt(o.RequestID, o.Module, o.Body)
}

// confirmationOf returns the event for the end of an act, if it is among the events of a turn.
func confirmationOf(t Turn, ticket replica.Ticket) (replica.Confirmed, bool) {
	for _, event := range t.Events {
		if c, ok := event.(replica.Confirmed); ok && c.Ticket == ticket {
			return c, true
		}
	}
	return replica.Confirmed{}, false
}

// Proposal returns a proposal that is open or still kept, or else ErrUnverified or ErrUnknownProposal.
func (m *Member) Proposal(ctx context.Context, id module.ProposalID) (Proposal, error) {
	return query(ctx, m, func(t Turn) (Proposal, error) {
		p, err := m.proposal(id)
		if err != nil {
			return Proposal{}, err
		}
		return t.review(p), nil
	})
}

// Proposals returns a page of the proposals that are open or still kept. It is empty until the state is trusted (R11).
func (m *Member) Proposals(ctx context.Context, q archive.ProposalQuery, limit int) (Page[Proposal], error) {
	return query(ctx, m, func(t Turn) (Page[Proposal], error) {
		if !t.IsTrusted() {
			return Page[Proposal]{}, nil
		}
		return PageOf(m.archive.Proposals(q), limit, t.review), nil
	})
}

// OpenProposals returns all open proposals, oldest first. Unlike [Member.Proposals] it decodes none of them.
func (m *Member) OpenProposals(ctx context.Context) ([]archive.Proposal, error) {
	return query(ctx, m, func(t Turn) ([]archive.Proposal, error) {
		if !t.IsTrusted() {
			return nil, nil
		}
		return slices.Collect(m.archive.Proposals(archive.ProposalQuery{OpenOnly: true})), nil
	})
}

// AwaitProposal returns when a proposal is no longer open.
func (m *Member) AwaitProposal(ctx context.Context, id module.ProposalID) error {
	return m.Await(ctx, func(Turn) (bool, error) { return !m.archive.IsOpen(id), nil })
}

func (m *Member) proposal(id module.ProposalID) (archive.Proposal, error) {
	if !m.core.IsTrusted() {
		return archive.Proposal{}, ErrUnverified
	}
	p, ok := m.archive.Get(id)
	if !ok {
		return p, fmt.Errorf("%w: %d", ErrUnknownProposal, id)
	}
	return p, nil
}
