//go:build exponents && !toygroup

package secp

import "testing"

// Under the build tag exponents, a point is represented by its discrete logarithm, so a point multiplication is a
// multiplication of scalars. The group has the same order as secp256k1, and protocols run in it unchanged. It is about
// a hundred times faster and has no security at all. Simulations of many federations use it.
//
// A point is encoded as the smaller of its logarithm and the negated logarithm, and the parity byte records which was
// chosen. About half of all 32-byte strings are therefore valid x coordinates, as on the curve. The logarithm of G is
// not 1, so that the bytes of a public key differ from the bytes of its secret key.

// Only tests may use this group. The daemon in cmd/node does not compile with it, and any other program panics here.
func init() {
	if !testing.Testing() {
		panic("secp: built with the group of exponents, which is for tests")
	}
}

var generator = Point{ReduceScalar(NewTag("frostfed/v1/exponents").Hash())}

// upper reports whether -k is smaller than k, modulo the order.
func upper(k Scalar) bool {
	a, b := k.Bytes(), k.Neg().Bytes()
	return string(a[:]) > string(b[:])
}

// ParsePoint decodes a compressed point, never O.
func ParsePoint(b []byte) (Point, error) {
	if len(b) != PointSize || (b[0] != evenY && b[0] != oddY) {
		return Point{}, ErrPoint
	}
	k, err := ParseScalarNonZero(b[1:])
	if err != nil || upper(k) {
		return Point{}, ErrPoint
	}
	return Point{k.NegIf(b[0] == oddY)}, nil
}

// Bytes returns the compressed encoding. It panics for O.
func (p Point) Bytes() [33]byte {
	if p.IsInfinity() {
		panic("secp: encoding of the point at infinity")
	}
	odd := upper(p.log)
	x := p.log.NegIf(odd).Bytes()
	prefix := byte(evenY)
	if odd {
		prefix = oddY
	}
	return [33]byte(append([]byte{prefix}, x[:]...))
}
