package treasury

import (
	"errors"
	"fmt"
)

// Errors for rejected proposals and direct operations. A payout list can also fail with an error from package bitcoin.
var (
	ErrMalformed = errors.New("treasury: malformed operation or motion")
	ErrWatch     = errors.New("treasury: invalid address limits")

	// These errors mean that the payout ID is already in use, and correspond to its [Outcome]. A caller that's retrying
	// a proposal can treat ErrDuplicate as success.
	ErrDuplicate     = errors.New("treasury: payout was already accepted")
	ErrBeingCanceled = errors.New("treasury: payout is being canceled")
	ErrNeedsReview   = errors.New("treasury: payout needs review")
	ErrCanceled      = errors.New("treasury: payout was canceled")

	ErrPayee   = errors.New("treasury: invalid payee")
	ErrUnknown = errors.New("treasury: unknown payout ID")
	ErrTooLate = errors.New("treasury: too late to cancel")
	ErrVersion = errors.New("treasury: the federation runs too old a version of the treasury")
	ErrSweep   = errors.New("treasury: the sweep's UTXOs are unavailable or not worth their fee")

	ErrNoKey = errors.New("treasury: the federation has no usable key yet")
	ErrQuota = errors.New("treasury: this member can't reserve more addresses right now")
	// ErrUnpaid means that too many of the member's addresses are unpaid. It wraps ErrQuota, but isn't reset per block.
	ErrUnpaid = fmt.Errorf("%w: too many of its addresses are unpaid", ErrQuota)
)
