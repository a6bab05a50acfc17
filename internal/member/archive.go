package member

import (
	"cmp"
	"context"
	"errors"

	"github.com/frostfed/frostfed/internal/member/archive"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols"
)

// An Opening describes a call that opens at most one proposal, no matter how often it's retried.
type Opening struct {
	RequestID string // 1 to archive.MaxRequestID bytes
	Change

	// ReuseOpen returns an open proposal for the same change, if there is one, instead of opening another.
	ReuseOpen bool

	// Credential identifies the caller for [Member.LeftOpen]. It may be empty.
	Credential string

	// IsRestricted is the same as in [Approval].
	IsRestricted bool
}

// OpenOnce opens a proposal and returns it once it's committed. If the request ID has already opened a proposal, even
// in an earlier process, that proposal is returned instead. OpenOnce doesn't approve the proposal; use
// [Proposals.Approve] for that.
func (ps Proposals) OpenOnce(ctx context.Context, o Opening) (archive.Proposal, error) {
	done := ps.m.inFlight.add(o.Change)
	defer done()

	var proposal archive.Proposal
	var receipt archive.Receipt
	var stepErr error
	err := ps.m.Await(ctx, func(lc LoopContext) (bool, error) {
		receipt, stepErr = lc.advanceOpening(o, receipt.Ticket)
		if stepErr == nil && receipt.Proposal != 0 {
			proposal, stepErr = lc.proposal(receipt.Proposal)
		}
		return receipt.Proposal != 0, stepErr
	})
	if err != nil && stepErr == nil && receipt.WasSent() {
		err = unknownOutcome(receipt.Proposal, err)
	}
	return proposal, err
}

// advanceOpening runs one step of OpenOnce. awaited identifies the operation that the previous step was waiting to see
// in the log.
func (lc LoopContext) advanceOpening(o Opening, awaited replica.Ticket) (archive.Receipt, error) {
	if c, ok := confirmationOf(lc, awaited); ok && c.Err != nil && !errors.Is(c.Err, replica.ErrResultUnknown) {
		return archive.Receipt{}, cmp.Or(lc.checkSlash(o.Change), c.Err)
	}

	receipt, err := lc.loop.archive.Receipt(o.RequestID, o.Module, o.Body)
	switch {
	case err != nil || receipt.Proposal != 0 || receipt.Ticket != 0:
		return receipt, err
	case receipt.IsLost:
		return receipt, unknownOutcome(0, replica.ErrResultUnknown)
	case receipt.WasSent() && lc.Local(replica.Name).LastCommand() == protocols.Never:
		// An earlier process signed a command containing this proposal. That command could be in a log entry we haven't
		// seen, or could still be committed. We can rule out both once a command from this process is committed (spec
		// replica-6).
		if !lc.newestCommittee().Has(lc.Self) {
			return receipt, unknownOutcome(0, ErrNotMember)
		}
		return receipt, nil
	}

	if err := lc.checkSlash(o.Change); err != nil {
		return receipt, err
	}
	if id := lc.Core.Replica.Find(o.Module, o.Body); id != 0 && o.ReuseOpen {
		return archive.Receipt{Proposal: id}, nil
	}
	if o.IsRestricted && !receipt.WasSent() && lc.loop.archive.Receipts() >= maxRestrictedReceipts {
		return receipt, reservedError(archive.ErrFull)
	}

	options := replica.OpenOptions{Key: receipt.Key()}
	ticket, err := lc.openFor(o.IsRestricted, o.Change, options)
	if ticket == 0 {
		return receipt, err
	}
	receipt.Credential = o.Credential
	lc.Effects.Persist = append(lc.Effects.Persist, lc.loop.archive.Send(receipt, ticket))
	return lc.loop.archive.Receipt(o.RequestID, o.Module, o.Body)
}

// confirmationOf looks for the confirmation of a pending operation among the current step's events.
func confirmationOf(lc LoopContext, ticket replica.Ticket) (replica.Confirmed, bool) {
	for _, event := range lc.Events {
		if c, ok := event.(replica.Confirmed); ok && c.Ticket == ticket {
			return c, true
		}
	}
	return replica.Confirmed{}, false
}
