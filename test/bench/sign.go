package bench

import (
	"slices"
	"sync"

	"github.com/frostfed/frostfed/crypto/bip445"
)

// Signing operations.
const (
	OpSign        = "sign"        // signer set cached, self-verification included
	OpCoordinator = "coordinator" // from encoded nonces to the verified signature
)

// signCases returns the cases for one signing session.
func signCases(size Size) []Case {
	inputs := sync.OnceValues(func() (*session, error) { return newSession(size) })
	coordinate := func(s *session) Round { return repeat(s.coordinate) }
	return []Case{
		{Op: OpSign, Size: size, Impl: Ours, Setup: setup(inputs, (*session).sign)},
		{Op: OpCoordinator, Size: size, Impl: Ours, Setup: setup(inputs, coordinate)},
	}
}

// setup combines inputs shared by several cases with one case's operation.
func setup[T any](inputs func() (T, error), round func(T) Round) func() (Round, error) {
	return func() (Round, error) {
		in, err := inputs()
		if err != nil {
			return nil, err
		}
		return round(in), nil
	}
}

// sign measures a signer's online work: decoding the aggregate nonce, creating the session, computing the partial
// signature and verifying it.
func (s *session) sign() Round {
	i := len(s.ids) - 1
	type input struct {
		secret *bip445.SecNonce
		agg    [bip445.AggNonceSize]byte
	}
	others := slices.Clone(s.nonces)
	return stock(func() (in input, err error) {
		in.secret, others[i], err = s.nonce(s.last())
		in.agg = bip445.NonceAgg(others).Bytes()
		return in, err
	}, func(in input) error {
		agg, err := bip445.ParseAggNonce(in.agg[:])
		if err != nil {
			return err
		}
		now, err := bip445.NewSession(s.set, s.key, agg, message)
		if err != nil {
			return err
		}
		_, err = s.signer.Sign(&now, in.secret)
		return err
	})
}

// coordinate performs the coordinator's work, up to and including verifying the signature.
func (s *session) coordinate() error {
	nonces, err := bip445.ParsePubNonces(s.raw)
	if err != nil {
		return err
	}
	now, err := bip445.NewSession(s.set, s.key, bip445.NonceAgg(nonces), message)
	if err != nil {
		return err
	}
	_, err = now.PartialSigAgg(s.psigs)
	return err
}
