//go:build !toygroup && !exponents

package secp

import voi "gitlab.com/yawning/secp256k1-voi"

// Point is a public point of secp256k1. The zero value is the point at infinity. Its methods run in variable time, so
// a secret point must never be stored in it: see ECDH and SecretMatches.
type Point struct {
	v      voi.Point // valid if finite is set
	finite bool
	enc    [PointSize]byte // the encoding if it is known, which saves a division; else zeros
}

var (
	identity  = voi.NewIdentityPoint()
	generator = publish(voi.NewGeneratorPoint())
)

func wrap(v *voi.Point) Point { return Point{v: *v, finite: v.IsIdentity() == 0} }

// library returns p as the library's point, which the caller must not change.
func (p *Point) library() *voi.Point {
	if !p.finite {
		return identity
	}
	return &p.v
}

// ParsePoint decodes a compressed point: exactly 33 bytes, first byte 02 or 03,
// x below the field prime and on the curve. It never returns O.
func ParsePoint(b []byte) (Point, error) {
	var v voi.Point
	if _, err := v.SetCompressedBytes(b); err != nil {
		return Point{}, ErrPoint
	}
	return Point{v: v, finite: true, enc: [PointSize]byte(b)}, nil
}

// Add returns p + q, for all inputs.
func (p Point) Add(q Point) Point { return wrap(new(voi.Point).Add(p.library(), q.library())) }

// NegIf returns -p if cond, else p.
func (p Point) NegIf(cond bool) Point {
	if cond && p.finite {
		p.v.Negate(&p.v)
		if p.enc[0] != 0 {
			p.enc[0] ^= evenY ^ oddY // -p has the same x, and y of the other parity
		}
	}
	return p
}

// IsInfinity reports p == O.
func (p Point) IsInfinity() bool { return !p.finite }

// Equal reports p == q.
func (p Point) Equal(q Point) bool { return p.library().Equal(q.library()) == 1 }

// Normalized returns p with its encoding stored, so that encoding it again needs no division.
func (p Point) Normalized() Point {
	p.enc = p.BytesOrInfinity()
	return p
}

// Bytes returns the compressed encoding. It panics for O, which has none: a
// caller that can meet O checks IsInfinity or uses BytesOrInfinity.
func (p Point) Bytes() [33]byte {
	if p.IsInfinity() {
		panic("secp: encoding of the point at infinity")
	}
	if p.enc[0] != 0 {
		return p.enc
	}
	return [PointSize]byte(p.v.CompressedBytes())
}
