package dkg

import (
	"errors"
	"fmt"
)

// A Key is the public result of a ceremony. Points are in the encoding of the suite: 33 bytes for Bitcoin.
type Key struct {
	// Public is the threshold public key. For Bitcoin it includes ChillDKG's tweak, and so do all shares.
	Public []byte

	// PublicShares has the public share of each participant, in order.
	PublicShares [][]byte
}

// ErrRecord is wrapped by the error for a record that is not the result of the given ceremony.
var ErrRecord = errors.New("invalid key record")

// VerifyRecord checks that all participants have signed a record in this very ceremony, and returns its key. It is
// deterministic and accepts arbitrary bytes. Errors wrap [ErrParams] or [ErrRecord].
//
// A record has at most 37 KiB. For a suite of RFC 9591 it is the recovery data of package rfc9591, which contains the
// session ID. For Bitcoin it is ChillDKG's recovery data followed by a binding (see chilldkg.Round1.Binding).
// ChillDKG's certificate does not cover the session ID. Without the binding, a faulty member could present the record
// of an earlier ceremony among the same participants, and the federation would mistake an old key for a fresh key.
func VerifyRecord(params Params, record []byte) (Key, error) {
	key, _, err := recoverKey(params, record, nil)
	return key, err
}

// RecoverShare verifies a record as [VerifyRecord] does, and returns the secret share of the participant that owns the
// host secret. The share is a scalar of 32 bytes in the encoding of the suite, and the caller wipes it. If the secret
// belongs to no participant, the error also wraps chilldkg.ErrHostSeckey.
func RecoverShare(params Params, record []byte, hostSecret [32]byte) ([]byte, error) {
	defer clear(hostSecret[:])
	_, share, err := recoverKey(params, record, hostSecret[:])
	return share, err
}

func recoverKey(params Params, record, hostSecret []byte) (Key, []byte, error) {
	s, err := newSession(params)
	if err != nil {
		return Key{}, nil, err
	}
	key, share, err := s.scheme.recover(s.id, record, hostSecret)
	if err != nil {
		return Key{}, nil, fmt.Errorf("%w: %w", ErrRecord, err)
	}
	return key, share, nil
}
