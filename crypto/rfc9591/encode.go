package rfc9591

import (
	"bytes"

	"github.com/bytemare/ecc"

	"github.com/frostfed/frostfed/crypto/chilldkg"
)

// NewKey builds a key with threshold t from an encoded public key and public shares, such as those produced by
// resharing. All zeros encodes the identity. The caller must ensure that the shares lie on a single polynomial.
// Possible errors are [ErrSuite] and [chilldkg.ErrMalformed].
func NewKey(suite Suite, t int, publicKey []byte, publicShares [][]byte) (*Key, error) {
	if !suite.Valid() {
		return nil, ErrSuite
	}
	if n := len(publicShares); t < 2 || t > n || n > chilldkg.MaxParticipants {
		return nil, malformed("invalid threshold %d of %d", t, n)
	}

	key, err := suite.element(publicKey)
	if err != nil {
		return nil, malformed("public key is %v", err)
	}
	shares := make([]*ecc.Element, len(publicShares))
	for id, share := range publicShares {
		if shares[id], err = suite.elementOrIdentity(share); err != nil {
			return nil, malformed("public share %d is %v", id, err)
		}
	}

	public, err := newPublicKeys(suite, key, shares)
	if err != nil {
		return nil, malformed("%v", err)
	}
	k, err := newKey(suite, t, public)
	if err != nil {
		return nil, malformed("%v", err)
	}
	return k, nil
}

// NewShare returns participant id's share, copying the encoded secret. It returns [ErrShare] unless secret matches that
// participant's public share and can be used for signing.
func (k *Key) NewShare(id int, secret []byte) (*Share, error) {
	scalar, err := k.suite.scalar(secret)
	if err != nil {
		return nil, ErrShare
	}
	defer scalar.Zero()

	if id < 0 || id >= k.N() {
		return nil, ErrShare
	}
	public := k.suite.group().Base().Multiply(scalar)
	if !bytes.Equal(k.suite.encodeSum(public), k.shares[id]) {
		return nil, ErrShare
	}
	return newShare(k.suite, id, scalar), nil
}

// Encode returns the public part of the key, which [ParseKey] decodes:
//
//	suite 1 | t 1 | n 1 | public key | n * public share
//
// Each element is [Suite.PublicKeySize] bytes long. Public shares that can't sign are encoded as zeros.
func (k *Key) Encode() []byte {
	b := append([]byte{byte(k.suite), byte(k.t), byte(k.N())}, k.encoded...)
	for _, share := range k.shares {
		if share == nil {
			share = make([]byte, k.suite.PublicKeySize())
		}
		b = append(b, share...)
	}
	return b
}

// ParseKey is the inverse of [Key.Encode]. It doesn't check that the public shares lie on a single polynomial, so b
// must come from a trusted source.
func ParseKey(b []byte) (*Key, error) {
	const keyHeadSize = 3 // suite, t and n
	if len(b) < keyHeadSize || !Suite(b[0]).Valid() {
		return nil, malformed("key is truncated or has an unknown suite")
	}
	suite := Suite(b[0])
	t, n := int(b[1]), int(b[2])
	size := suite.PublicKeySize()
	if t < 2 || t > n || len(b) != keyHeadSize+size*(1+n) {
		return nil, malformed("invalid key length or threshold (%d bytes, %d of %d)", len(b), t, n)
	}

	public := &publicKeys{usable: make([]bool, n), shares: make([]*ecc.Element, n)}
	var err error
	if public.key, err = suite.element(b[keyHeadSize:][:size]); err != nil {
		return nil, malformed("public key is %v", err)
	}
	for i := range n {
		share := b[keyHeadSize+size*(1+i):][:size]
		if allZero(share) {
			continue
		}
		if public.shares[i], err = suite.element(share); err != nil {
			return nil, malformed("public share %d is %v", i, err)
		}
		public.usable[i] = true
	}

	k, err := newKey(suite, t, public)
	if err != nil || !bytes.Equal(k.Encode(), b) {
		return nil, malformed("key is not canonically encoded, or FROST cannot use it")
	}
	return k, nil
}
