package reshare

import "errors"

// Every error of this package wraps one of the following errors.
var (
	// ErrParams reports malformed or out-of-range parameters, or public shares that do not belong to their key.
	ErrParams = errors.New("invalid resharing parameters")

	// ErrLength reports a dealing, transcript or record of the wrong length.
	ErrLength = errors.New("wrong length")

	// ErrEncoding reports a point, scalar or index that is not in its canonical encoding.
	ErrEncoding = errors.New("invalid encoding")

	// ErrDealer reports an unknown dealer, or a set of dealings that is not exactly t of this session.
	ErrDealer = errors.New("invalid dealer")

	// ErrProof reports a dealing whose proof of knowledge of the encryption nonce is invalid.
	ErrProof = errors.New("invalid proof of knowledge")

	// ErrHostKey reports a host secret key that is malformed or belongs to no receiver.
	ErrHostKey = errors.New("invalid host secret key")

	// ErrShare reports a secret share that does not match its public share.
	ErrShare = errors.New("share does not match its public share")

	// ErrAck reports a missing or invalid acknowledgement.
	ErrAck = errors.New("invalid acknowledgement")

	// ErrComplaint reports a complaint that proves nothing, or that there is nothing to complain about.
	ErrComplaint = errors.New("unfounded complaint")
)
