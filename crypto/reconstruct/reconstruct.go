// Package reconstruct computes the secret of a Bitcoin threshold key from its shares. That ends the protection of the
// threshold, so only the last resort of a rescue uses this package.
package reconstruct

import (
	"errors"
	"maps"
	"slices"

	"github.com/frostfed/frostfed/crypto/bip445"
	"github.com/frostfed/frostfed/crypto/internal/secp"
	"github.com/frostfed/frostfed/crypto/internal/shamir"
)

// ErrShares reports shares that are malformed, too few, or not of the key.
var ErrShares = errors.New("the shares do not give this key")

// Secret returns x with x·G = public, where public is a compressed point. So x is never negated, and BIP 32 derives
// from it as from the public key. The map has at least a threshold of shares, of 32 bytes each, by participant id.
// The caller wipes the result. The error is ErrShares.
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
