package treasury

import (
	"fmt"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/protocols/module"
)

// An Outcome tells the caller who ordered a payout what it can rely on (spec treasury-13). It belongs to the payout ID,
// whatever happened to the proposals that used that ID.
type Outcome string

// Payout outcomes. Only OutcomeCanceled rules out a payment.
const (
	OutcomePossible    Outcome = "possible"     // the payout may or may not be paid
	OutcomeAccepted    Outcome = "accepted"     // it's paid, or will be unless the operators cancel it
	OutcomeNeedsReview Outcome = "needs_review" // a person must find out who was paid
	OutcomeCanceled    Outcome = "canceled"     // the wallet hasn't paid it, and never will
)

// PayoutFor is like [Module.Payout] for the list's payout ID, but the outcome is for a caller who ordered that list.
func (m *Module) PayoutFor(list bitcoin.PayoutList) (Payout, bool) {
	return m.payoutFor(list.PayoutID, list.Hash())
}

func (m *Module) payoutFor(id string, hash bitcoin.ListHash) (Payout, bool) {
	p := m.payouts.find(id)
	if p == nil {
		return Payout{}, false
	}

	status := m.status(p)
	status.Outcome, status.OutcomeDescription = p.outcome(status, hash)
	return status, true
}

// Orders reports whether an open proposal would pay the payout ID. It uses the cache of decoded proposals.
func (m *Module) Orders(number module.ProposalID, body []byte, payoutID string) bool {
	p, err := m.decode(module.Motion{Kind: module.Proposal, ID: number, Body: body})
	return err == nil && p.Action == PayList && p.PayoutID == payoutID
}

// outcome decides the outcome for a caller who ordered the list with the given hash, and explains it.
func (p *payout) outcome(status Payout, hash bitcoin.ListHash) (outcome Outcome, description string) {
	isPaid := status.State == Confirmed || status.State == Paid
	switch {
	case status.State == Canceled && p.wasAbandoned:
		return OutcomeNeedsReview, "it was canceled, but an abandoned transaction may have paid it, or can at any time"
	case status.State == Canceled && p.mayBePaidElsewhere:
		return OutcomeNeedsReview, "it was canceled, but a transaction that the wallet didn't make may have paid it"
	case status.State == Canceled:
		return OutcomeCanceled, "it was canceled, so the federation will never pay it"
	case hash != p.hash:
		return OutcomeNeedsReview, "the members approved this payout ID with different payees or amounts"
	case status.State == PartlyPaid && p.wasAbandoned:
		return OutcomeNeedsReview, "it was partly paid, and an abandoned transaction may pay the rest at any time"
	case status.State == PartlyPaid && p.mayBePaidElsewhere:
		return OutcomeNeedsReview, "it was partly paid, and the rest may have been paid outside the wallet"
	case status.State == PartlyPaid:
		return OutcomeNeedsReview, "it was canceled after some of its payees were paid"
	case p.cancelApproved && !isPaid:
		return OutcomePossible, "it's being canceled, but may still be paid until the cancellation is final"
	}
	return OutcomeAccepted, "the members have approved it, so don't pay it any other way"
}

// Err returns the error for a caller who orders this payout again, or nil if the outcome is [OutcomeAccepted]. It wraps
// [ErrCanceled], [ErrNeedsReview] or [ErrBeingCanceled].
func (p Payout) Err() error {
	var kind error
	switch p.Outcome {
	case OutcomeAccepted:
		return nil
	case OutcomeCanceled:
		kind = ErrCanceled
	case OutcomeNeedsReview:
		kind = ErrNeedsReview
	case OutcomePossible:
		kind = ErrBeingCanceled
	}
	return &outcomeError{kind: kind, text: fmt.Sprintf("payout %q: %s", p.ID, p.OutcomeDescription)}
}

// An outcomeError matches kind without repeating its text, which the outcome's description already covers.
type outcomeError struct {
	kind error
	text string
}

func (e *outcomeError) Error() string { return e.text }

func (e *outcomeError) Unwrap() error { return e.kind }
