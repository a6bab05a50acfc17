//go:build toygroup

package secp

import (
	"errors"
	"testing"
)

// ToyOrder is the order of the group. See toy_point.go.
const ToyOrder = 13

// With just 13 keys, this group is for tests only. The daemon in cmd/node doesn't compile with it, and any other binary
// panics here.
func init() {
	if !testing.Testing() {
		panic("secp: built with the toy group, which is only for tests")
	}
}

// ErrScalar is returned for bytes that don't encode a scalar in the required range.
var ErrScalar = errors.New("invalid scalar")

// ScalarSize is the length of an encoded scalar, as in the real group.
const ScalarSize = 32

// batchMin disables batch verification, because with only 13 possible coefficients it would often accept an invalid
// batch.
const batchMin = 1000

// Scalar is an integer modulo 13. The zero value is 0.
type Scalar struct{ v uint8 }

// toyScalar returns v modulo the group order. v must be at least -13.
func toyScalar(v int) Scalar { return Scalar{uint8((v + ToyOrder) % ToyOrder)} }

// ParseScalar decodes a 32-byte value below the group order, including 0.
func ParseScalar(b []byte) (Scalar, error) {
	if len(b) != ScalarSize || [31]byte(b[:31]) != [31]byte{} || b[31] >= ToyOrder {
		return Scalar{}, ErrScalar
	}
	return Scalar{b[31]}, nil
}

// ParseScalarNonZero is like ParseScalar, but also rejects 0.
func ParseScalarNonZero(b []byte) (Scalar, error) {
	s, err := ParseScalar(b)
	if err == nil && s.IsZero() {
		return Scalar{}, ErrScalar
	}
	return s, err
}

// ReduceScalar returns b modulo the order.
func ReduceScalar(b [32]byte) Scalar { return reduce(&b) }

func reduce(b *[32]byte) Scalar {
	r := 0
	for _, digit := range b {
		r = (r<<8 + int(digit)) % ToyOrder
	}
	return toyScalar(r)
}

// ScalarFromHash reduces the hash and never fails. The real group rejects hashes that aren't below the order, but here
// that would be almost all of them.
func ScalarFromHash(h *[32]byte) (Scalar, error) { return reduce(h), nil }

// ScalarFromUint returns v as a scalar.
func ScalarFromUint(v uint64) Scalar { return toyScalar(int(v % ToyOrder)) }

// Add returns s + o.
func (s Scalar) Add(o Scalar) Scalar { return toyScalar(int(s.v) + int(o.v)) }

// Sub returns s - o.
func (s Scalar) Sub(o Scalar) Scalar { return toyScalar(int(s.v) - int(o.v)) }

// Mul returns s * o.
func (s Scalar) Mul(o Scalar) Scalar { return toyScalar(int(s.v) * int(o.v)) }

// Neg returns -s.
func (s Scalar) Neg() Scalar { return toyScalar(-int(s.v)) }

// NegIf returns -s if cond is true, and s otherwise.
func (s Scalar) NegIf(cond bool) Scalar {
	if cond {
		return s.Neg()
	}
	return s
}

// InverseVartime returns 1/s, computed as s^(ToyOrder-2). It returns 0 for 0.
func (s Scalar) InverseVartime() Scalar {
	r := Scalar{1}
	for range ToyOrder - 2 {
		r = r.Mul(s)
	}
	return r
}

// IsZero reports whether s is 0.
func (s Scalar) IsZero() bool { return s.v == 0 }

// Equal reports whether s equals o.
func (s Scalar) Equal(o Scalar) bool { return s == o }

// Bytes returns the encoding: 32 bytes, big-endian, below the order.
func (s Scalar) Bytes() [32]byte { return [32]byte{31: s.v} }

// Wipe overwrites s with 0.
func (s *Scalar) Wipe() { s.v = 0 }
