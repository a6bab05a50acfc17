package reshare

import (
	"errors"
	"fmt"
)

// Every error returned by this package wraps one of these.
var (
	// ErrParams means the parameters are malformed or out of range, or public shares don't belong to their key.
	ErrParams = errors.New("invalid resharing parameters")

	// ErrLength means a dealing, transcript or record is the wrong length.
	ErrLength = errors.New("wrong length")

	// ErrEncoding means a point, scalar or index isn't canonically encoded.
	ErrEncoding = errors.New("invalid encoding")

	// ErrDealer means the dealer is unknown, or the dealings aren't exactly t dealings from this session.
	ErrDealer = errors.New("invalid dealer")

	// ErrProof means a dealing has an invalid proof of knowledge of its encryption nonce, or an invalid proof for the
	// absent receivers. See [EncryptionError] for the latter.
	ErrProof = errors.New("invalid proof")

	// ErrHostKey means a host secret key is malformed or doesn't belong to a receiver.
	ErrHostKey = errors.New("invalid host secret key")

	// ErrShare means a secret share doesn't match its public share.
	ErrShare = errors.New("share does not match its public share")

	// ErrAck means an acknowledgement is missing or invalid, or would come from an absent receiver.
	ErrAck = errors.New("invalid acknowledgement")

	// ErrComplaint means a complaint doesn't prove anything, or there's nothing to complain about.
	ErrComplaint = errors.New("unfounded complaint")
)

// An EncryptionError lists the dealers that didn't prove that the absent receivers can decrypt their shares.
type EncryptionError struct {
	Dealers []int // ascending
}

func (e *EncryptionError) Error() string {
	return fmt.Sprintf("%v for the absent receivers from dealers %v", ErrProof, e.Dealers)
}

// Unwrap returns ErrProof.
func (e *EncryptionError) Unwrap() error { return ErrProof }
