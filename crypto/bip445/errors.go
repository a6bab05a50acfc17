package bip445

import (
	"errors"
	"fmt"
)

// ErrPrecondition is wrapped by errors that blame no other party: the caller's own configuration, signer IDs, key
// material or tweaks are wrong.
var ErrPrecondition = errors.New("bip445: precondition")

// ErrNonceUsed reports a secret nonce that was already used or wiped, or that did not come from [NonceGen]. It wraps
// [ErrPrecondition].
var ErrNonceUsed = fmt.Errorf("%w: secret nonce already used", ErrPrecondition)

// ErrInvalidSignature reports that well-formed partial signatures do not add up to a valid signature.
// [Session.Culprits] then identifies the signers at fault.
var ErrInvalidSignature = errors.New("bip445: aggregate signature is invalid")

// The values of [ContributionError.Contribution]. They are the names that BIP 445 uses.
const (
	ContribPubNonce = "pubnonce"
	ContribAggNonce = "aggnonce"
	ContribPartial  = "psig"
)

// Coordinator is the Index of a [ContributionError] that identifies no signer. Either the value came from the
// coordinator, or it was decoded alone and only the caller knows its sender.
const Coordinator = -1

// ContributionError reports an invalid contribution to a signing session.
type ContributionError struct {
	Index        int    // the position in the list of signers (not a signer ID), or Coordinator
	Contribution string // one of the Contrib constants
}

func (e *ContributionError) Error() string {
	if e.Index == Coordinator {
		return "bip445: invalid " + e.Contribution
	}
	return fmt.Sprintf("bip445: invalid %s at index %d", e.Contribution, e.Index)
}

func precondition(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrPrecondition, fmt.Sprintf(format, args...))
}
