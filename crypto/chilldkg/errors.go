package chilldkg

import (
	"errors"
	"fmt"
)

// These errors blame no other participant. The names in parentheses are the draft's exceptions.
var (
	// ErrMalformed reports an argument or a message of the wrong length or with
	// an undecodable field (ValueError).
	ErrMalformed = errors.New("malformed")
	// ErrHostSeckey reports a host secret key that is out of range or does not
	// belong to the session (HostSeckeyError).
	ErrHostSeckey = errors.New("invalid host secret key")
	// ErrRandomness reports all-zero randomness (RandomnessError).
	ErrRandomness = errors.New("randomness is zero")
	// ErrThresholdOrCount reports parameters outside 1 <= t <= n <= 128
	// (ThresholdOrCountError).
	ErrThresholdOrCount = errors.New("threshold or participant count out of range")
	// ErrRecoveryData reports invalid recovery data, no part of which can be trusted (RecoveryDataError). The returned
	// error may also wrap another error of this list as its cause, so test for ErrRecoveryData first.
	ErrRecoveryData = errors.New("invalid recovery data")
	// ErrOwnMessage reports that the dealing which was delivered in this participant's name differs from the dealing
	// that it sent. Another process may be using the same host key. The participant must leave the session.
	ErrOwnMessage = errors.New("the dealing delivered in this participant's name differs from the dealing that it sent")
	// ErrShareValid reports an attempt to complain about a valid share. Such a complaint would convict its author.
	ErrShareValid = errors.New("share of the accused is valid")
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

// FaultyParticipantError reports that a participant has broken the protocol. The blame is sound if the participant's
// messages were authenticated.
type FaultyParticipantError struct {
	Participant int
	Reason      string
}

func (e *FaultyParticipantError) Error() string {
	return fmt.Sprintf("participant %d is faulty: %s", e.Participant, e.Reason)
}

// FaultyParticipantsError reports several faulty participants, in ascending order of their IDs.
type FaultyParticipantsError struct{ Faults []*FaultyParticipantError }

func (e *FaultyParticipantsError) Error() string { return errors.Join(e.Unwrap()...).Error() }

// Unwrap returns the individual faults, for errors.As.
func (e *FaultyParticipantsError) Unwrap() []error {
	errs := make([]error, len(e.Faults))
	for i, f := range e.Faults {
		errs[i] = f
	}
	return errs
}

// FaultyParticipantOrCoordinatorError reports a fault that either the participant or a coordinator may have caused.
type FaultyParticipantOrCoordinatorError struct {
	Participant int
	Reason      string
}

func (e *FaultyParticipantOrCoordinatorError) Error() string {
	return fmt.Sprintf("participant %d or the coordinator is faulty: %s", e.Participant, e.Reason)
}

// BadSharesError lists the dealers, in ascending order, whose share for the
// local participant contradicts their commitments. See Round1.Complain.
type BadSharesError struct{ Dealers []int }

func (e *BadSharesError) Error() string {
	return fmt.Sprintf("shares of participants %v contradict their commitments", e.Dealers)
}

// InfiniteShareError reports that a participant's public share is the point at infinity, although the caller's own
// shares are valid. If that participant is honest, it has received a bad share and will complain. If it is dishonest,
// it has caused the fault itself.
type InfiniteShareError struct{ Participant int }

func (e *InfiniteShareError) Error() string {
	return fmt.Sprintf("public share of participant %d is infinite", e.Participant)
}

// malformed returns an error that wraps ErrMalformed with a description.
func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrMalformed, fmt.Sprintf(format, args...))
}
