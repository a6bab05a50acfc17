package rfc9591

import (
	"bytes"

	"github.com/bytemare/ecc"

	"github.com/frostfed/frostfed/crypto/chilldkg"
)

// NewKey returns the key with threshold t and the given encoded public key and public shares, as resharing yields
// them. Zeros stand for the identity. The caller must know that the shares lie on one polynomial. NewKey returns
// ErrSuite or chilldkg.ErrMalformed.
func NewKey(suite Suite, t int, publicKey []byte, publicShares [][]byte) (*Key, error) {
	if !suite.Valid() {
		return nil, ErrSuite
	}
	if n := len(publicShares); t < 2 || t > n || n > chilldkg.MaxParticipants {
		return nil, malformed("key for %d of %d", t, n)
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

// NewShare returns the share of participant id from its encoding, which it copies. It returns ErrShare unless secret
// matches that participant's public share and can sign.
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
// Each element has [Suite.PublicKeySize] bytes. A public share that cannot sign is encoded as zeros.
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

// ParseKey is the inverse of [Key.Encode]. It does not check that the public shares lie on one polynomial, so the bytes
// must come from a trusted source.
func ParseKey(b []byte) (*Key, error) {
	const keyHeadSize = 3 // suite, t and n
	if len(b) < keyHeadSize || !Suite(b[0]).Valid() {
		return nil, malformed("key")
	}
	suite := Suite(b[0])
	t, n := int(b[1]), int(b[2])
	size := suite.PublicKeySize()
	if t < 2 || t > n || len(b) != keyHeadSize+size*(1+n) {
		return nil, malformed("key of %d bytes, %d of %d", len(b), t, n)
	}

	public := &publicKeys{usable: make([]bool, n), shares: make([]*ecc.Element, n)}
	var err error
	if public.key, err = suite.element(b[keyHeadSize:][:size]); err != nil {
		return nil, err
	}
	for i := range n {
		share := b[keyHeadSize+size*(1+i):][:size]
		if allZero(share) {
			continue
		}
		if public.shares[i], err = suite.element(share); err != nil {
			return nil, err
		}
		public.usable[i] = true
	}

	k, err := newKey(suite, t, public)
	if err != nil || !bytes.Equal(k.Encode(), b) {
		return nil, malformed("key is not canonically encoded, or FROST cannot use it")
	}
	return k, nil
}
