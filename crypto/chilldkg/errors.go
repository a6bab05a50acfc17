package chilldkg

import (
	"errors"
	"fmt"
)

// These errors don't blame another participant. The draft's exception names are in parentheses.
var (
	// ErrMalformed means an argument or message is the wrong length or has a field that can't be decoded (ValueError).
	ErrMalformed = errors.New("malformed")
	// ErrHostSeckey means the host secret key is out of range or doesn't belong to the session (HostSeckeyError).
	ErrHostSeckey = errors.New("invalid host secret key")
	// ErrRandomness means the randomness is all zeros (RandomnessError).
	ErrRandomness = errors.New("randomness is zero")
	// ErrThresholdOrCount means the parameters don't satisfy 1 <= t <= n <= 128 (ThresholdOrCountError).
	ErrThresholdOrCount = errors.New("threshold or participant count out of range")
	// ErrRecoveryData means the recovery data is invalid and none of it can be trusted (RecoveryDataError). The
	// returned error may also wrap another error from this list, so check for ErrRecoveryData first.
	ErrRecoveryData = errors.New("invalid recovery data")
	// ErrOwnMessage means the dealing attributed to this participant isn't the one it sent. Another process may be
	// using the same host key. The participant must leave the session.
	ErrOwnMessage = errors.New("dealing attributed to this participant differs from the one it sent")
	// ErrShareValid is returned for an attempt to complain about a valid share, which would incriminate the
	// complainant.
	ErrShareValid = errors.New("accused participant's share is valid")
)

// InvalidHostPubkeyError reports that a participant's host public key is not a valid compressed point.
type InvalidHostPubkeyError struct{ Participant int }

func (e *InvalidHostPubkeyError) Error() string {
	return fmt.Sprintf("host public key %d is invalid", e.Participant)
}

// DuplicateHostPubkeyError reports two participants whose host public keys have the same x coordinate.
type DuplicateHostPubkeyError struct{ Participant1, Participant2 int }

func (e *DuplicateHostPubkeyError) Error() string {
	return fmt.Sprintf("host public keys %d and %d are the same", e.Participant1, e.Participant2)
}

// FaultyParticipantError reports that a participant violated the protocol. The blame is sound as long as the
// participant's messages were authenticated.
type FaultyParticipantError struct {
	Participant int
	Reason      string
}

func (e *FaultyParticipantError) Error() string {
	return fmt.Sprintf("participant %d is faulty: %s", e.Participant, e.Reason)
}

// FaultyParticipantOrCoordinatorError reports a fault that could have been caused by either the participant or a
// coordinator.
type FaultyParticipantOrCoordinatorError struct {
	Participant int
	Reason      string
}

func (e *FaultyParticipantOrCoordinatorError) Error() string {
	return fmt.Sprintf("participant %d or the coordinator is faulty: %s", e.Participant, e.Reason)
}

// BadSharesError lists, in ascending order, the dealers whose share for the local participant doesn't match their
// commitments. See [Round1.Complain].
type BadSharesError struct{ Dealers []int }

func (e *BadSharesError) Error() string {
	return fmt.Sprintf("shares from participants %v do not match their commitments", e.Dealers)
}

// InfiniteShareError reports that a participant's public share is the point at infinity even though the caller's own
// shares are valid. If that participant is honest, it received a bad share and will complain. Otherwise it caused the
// fault itself.
type InfiniteShareError struct{ Participant int }

func (e *InfiniteShareError) Error() string {
	return fmt.Sprintf("public share of participant %d is the point at infinity", e.Participant)
}

// malformed wraps ErrMalformed with a description.
func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrMalformed, fmt.Sprintf(format, args...))
}
