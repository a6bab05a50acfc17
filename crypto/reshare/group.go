package reshare

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/crypto/internal/rfcgroup"
	"github.com/frostfed/frostfed/crypto/internal/shamir"
)

// scalarSize is the length of an encoded scalar in every suite, in bytes.
const scalarSize = 32

// A group implements one suite's arithmetic. That's the only difference between suites, so the protocol can ignore it.
type group interface {
	pointSize() int
	// parsePoint only accepts canonical encodings, plus all zeros for the identity.
	parsePoint(b []byte) (point, error)
	// parseScalar accepts only canonical encodings.
	parseScalar(b []byte) (scalar, error)
	// integer returns a new scalar. Arithmetic modifies its receiver, so use integer(0).add(s) to copy s.
	integer(v int) scalar

	// coefficient, pad and verifiablePad derive secret scalars from fixed-length parts.
	coefficient(parts ...[]byte) scalar
	pad(parts ...[]byte) scalar
	verifiablePad(parts ...[]byte) scalar

	// The remaining methods run in variable time and only take public values.

	// lagrange returns the coefficients that interpolate the secret from the shares of distinct members.
	lagrange(members []int) []scalar
	// weightedSum returns the sum of weights[i]·points[i].
	weightedSum(weights []scalar, points []point) point
	// difference returns p - q.
	difference(p, q point) point
	// publicShare evaluates a committed polynomial at a member's coordinate.
	publicShare(commitments []point, member int) point
}

// A scalar may be secret. Arithmetic modifies and returns the receiver, so there are no copies to wipe.
type scalar interface {
	add(scalar) scalar
	sub(scalar) scalar
	mul(scalar) scalar
	// matches reports whether this scalar times G is p, and reveals nothing else.
	matches(p point) bool
	// commit returns this scalar times G, which becomes public.
	commit() point
	// secretBytes returns the encoding, which the caller must clear.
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

// secretShare evaluates a secret polynomial at a member's coordinate.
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

// as converts a scalar or point to its concrete type. Values from different groups are never mixed.
func as[T any](v any) T { return v.(T) }
