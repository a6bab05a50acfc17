package secp

import (
	"crypto/sha256"
	"errors"
)

// This file has the code that the real curve and the groups for tests share; see doc.go.

// ErrPoint reports bytes that are not the canonical encoding of a point on the curve.
var ErrPoint = errors.New("invalid point")

// PointSize is the length of a compressed point.
const PointSize = 33

// The first byte of a compressed point gives the parity of y.
const (
	evenY = 0x02
	oddY  = 0x03
)

// Infinity returns the point at infinity, which the comments of this package write as O.
func Infinity() Point { return Point{} }

// Generator returns the base point G.
func Generator() Point { return generator }

// ParsePointOrInfinity is ParsePoint that reads 33 zero bytes as O. No other
// encoding that starts with 00 is accepted.
func ParsePointOrInfinity(b []byte) (Point, error) {
	if len(b) == PointSize && [PointSize]byte(b) == [PointSize]byte{} {
		return Point{}, nil
	}
	return ParsePoint(b)
}

// LiftX returns the point with the given 32-byte x coordinate and even y. It
// fails if there is none. Source: BIP 340, lift_x.
func LiftX(x []byte) (Point, error) {
	if len(x) != 32 {
		return Point{}, ErrPoint
	}
	var b [PointSize]byte
	b[0] = evenY
	copy(b[1:], x)
	return ParsePoint(b[:])
}

// Sub returns p - q.
func (p Point) Sub(q Point) Point { return p.Add(q.Neg()) }

// Neg returns -p.
func (p Point) Neg() Point { return p.NegIf(true) }

// HasOddY reports whether the y coordinate is odd; false for O.
func (p Point) HasOddY() bool { return p.BytesOrInfinity()[0] == oddY }

// BytesOrInfinity is Bytes with O encoded as 33 zero bytes.
func (p Point) BytesOrInfinity() [33]byte {
	if p.IsInfinity() {
		return [33]byte{}
	}
	return p.Bytes()
}

// X returns the x coordinate, 32 bytes big-endian. It panics for O.
func (p Point) X() [32]byte {
	b := p.Bytes()
	return [32]byte(b[1:])
}

// RevealedECDH returns the key that ECDH gives, from a Diffie-Hellman point that has been published. It panics for O.
func RevealedECDH(shared Point) [32]byte {
	enc := shared.Bytes()
	return sha256.Sum256(enc[:])
}
