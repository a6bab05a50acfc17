//go:build !exponents

package bitcoin

import (
	"encoding/binary"
	"math/bits"
)

// A uint256 holds its least significant word first.
type uint256 [4]uint64

// fieldPrime is the prime of secp256k1's field, 2^256 - 2^32 - 977.
var fieldPrime = uint256{0xfffffffefffffc2f, ^uint64(0), ^uint64(0), ^uint64(0)}

// isSquare reports whether a big-endian number below the field's prime has a square root in the field.
//
// It computes the Jacobi symbol with the binary algorithm, which is several times faster than taking the root. Its time
// depends on the number, so it is only for public data.
func isSquare(number *[32]byte) bool {
	var a uint256
	for i := range a {
		a[i] = binary.BigEndian.Uint64(number[24-8*i:])
	}
	// The result is the symbol (a/n), negated if the lowest bit of flips is set. n is always odd.
	n, flips := fieldPrime, uint64(0)
	for a[0]|a[1]|a[2]|a[3] != 0 {
		if a[0] == 0 { // 2^64 is a square.
			a = uint256{a[1], a[2], a[3], 0}
			continue
		}
		// (2/n) is -1 exactly if n is 3 or 5 modulo 8.
		zeros := uint(bits.TrailingZeros64(a[0]))
		a.shiftRight(zeros)
		flips ^= uint64(zeros) & (n[0]>>1 ^ n[0]>>2)

		// By quadratic reciprocity, swapping a and n changes the sign exactly if both are 3 modulo 4.
		if a.less(&n) {
			a, n = n, a
			flips ^= a[0] & n[0] >> 1
		}
		a.subtract(&n)
	}
	return flips&1 == 0
}

// shiftRight shifts by fewer than 64 bits.
func (a *uint256) shiftRight(n uint) {
	a[0] = a[0]>>n | a[1]<<(64-n)
	a[1] = a[1]>>n | a[2]<<(64-n)
	a[2] = a[2]>>n | a[3]<<(64-n)
	a[3] >>= n
}

func (a *uint256) less(b *uint256) bool {
	for i := 3; i > 0; i-- {
		if a[i] != b[i] {
			return a[i] < b[i]
		}
	}
	return a[0] < b[0]
}

// subtract requires that b is not greater than a.
func (a *uint256) subtract(b *uint256) {
	var borrow uint64
	a[0], borrow = bits.Sub64(a[0], b[0], 0)
	a[1], borrow = bits.Sub64(a[1], b[1], borrow)
	a[2], borrow = bits.Sub64(a[2], b[2], borrow)
	a[3], _ = bits.Sub64(a[3], b[3], borrow)
}
