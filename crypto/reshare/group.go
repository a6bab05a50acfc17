package reshare

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/crypto/internal/rfcgroup"
	"github.com/frostfed/frostfed/crypto/internal/shamir"
)

// scalarSize is the length of an encoded scalar in every suite, in bytes.
const scalarSize = 32

// A group is the arithmetic of one suite. It hides the only difference between the suites from the protocol.
type group interface {
	pointSize() int
	// parsePoint accepts only canonical encodings, and zeros for the identity.
	parsePoint(b []byte) (point, error)
	// parseScalar accepts only canonical encodings.
	parseScalar(b []byte) (scalar, error)
	// integer returns a new scalar. Arithmetic changes its receiver, so integer(0).add(s) is the way to copy s.
	integer(v int) scalar

	// coefficient and pad derive secret scalars from parts of fixed lengths.
	coefficient(parts ...[]byte) scalar
	pad(parts ...[]byte) scalar

	// The remaining methods take public values only, and run in variable time.

	// lagrange returns the coefficients that interpolate the secret from the shares of distinct members.
	lagrange(members []int) []scalar
	// weightedSum returns the sum of weights[i]·points[i].
	weightedSum(weights []scalar, points []point) point
	// publicShare evaluates a committed polynomial at the coordinate of a member.
	publicShare(commitments []point, member int) point
}

// A scalar may be secret. Its arithmetic changes the receiver and returns it, so that it leaves no copies to wipe.
type scalar interface {
	add(scalar) scalar
	sub(scalar) scalar
	mul(scalar) scalar
	// matches reports whether this scalar times G is p, and reveals nothing else.
	matches(p point) bool
	// commit returns this scalar times G, which becomes public.
	commit() point
	// secretBytes returns the encoding. The caller clears it.
	secretBytes() []byte
	// publish returns the encoding of a scalar that the protocol makes public.
	publish() []byte
	wipe()
}

// A point is public and immutable.
type point interface {
	// encode returns zeros for the identity.
	encode() []byte
}

func groupOf(suite Suite) (group, error) {
	switch {
	case suite == Bitcoin:
		return bitcoinGroup{}, nil
	case suite.Valid():
		return rfcGroup{rfcgroup.Groups[suite]}, nil
	}
	return nil, fmt.Errorf("%w: unknown %v", ErrParams, suite)
}

// secretShare evaluates a secret polynomial at the coordinate of a member.
func secretShare(g group, coefficients []scalar, member int) scalar {
	x := g.integer(shamir.X(member))
	y := g.integer(0)
	for _, a := range slices.Backward(coefficients) {
		y.mul(x).add(a)
	}
	return y
}

func wipe(scalars ...scalar) {
	for _, s := range scalars {
		s.wipe()
	}
}

// as returns a scalar or point as its concrete type. Values of different groups never meet.
func as[T any](v any) T { return v.(T) }
