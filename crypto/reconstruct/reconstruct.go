// Package reconstruct computes the secret key of a Bitcoin threshold key from its shares. One machine then holds the
// whole key, so this package is only a last resort for rescuing funds.
package reconstruct

import (
	"errors"
	"maps"
	"slices"

	"github.com/frostfed/frostfed/crypto/bip445"
	"github.com/frostfed/frostfed/crypto/internal/secp"
	"github.com/frostfed/frostfed/crypto/internal/shamir"
)

// ErrShares reports that the shares are malformed, are too few, or belong to another key.
var ErrShares = errors.New("the shares do not give this key")

// Secret returns the secret key x with x·G = public, where public is a compressed point. x is not negated for even y,
// so BIP 32 derivation from x matches derivation from the public key. shares maps participant IDs to shares of 32
// bytes, and must have at least t entries. The caller wipes the result. The only error is [ErrShares].
func Secret(public [33]byte, shares map[int][]byte) ([32]byte, error) {
	ids := slices.Sorted(maps.Keys(shares))
	if len(ids) == 0 || ids[0] < 0 || ids[len(ids)-1] >= bip445.MaxParticipants {
		return [32]byte{}, ErrShares
	}
	point, err := secp.ParsePoint(public[:])
	if err != nil {
		return [32]byte{}, ErrShares
	}
	x := secp.ScalarFromUint(0)
	defer x.Wipe()
	for i, weight := range shamir.Lagrange(ids) {
		share, err := secp.ParseScalar(shares[ids[i]])
		if err != nil {
			return [32]byte{}, ErrShares
		}
		x = x.Add(share.Mul(weight))
		share.Wipe()
	}
	if !secp.SecretMatches(x, point) {
		return [32]byte{}, ErrShares
	}
	return x.Bytes(), nil
}
