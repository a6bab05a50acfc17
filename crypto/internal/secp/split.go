//go:build !toygroup && !exponents

package secp

import (
	"encoding/binary"
	"math/bits"
)

// The curve has an endomorphism: (βx, y) is λ(x, y). So a number k is split into
// k1 + k2·λ, both of half its length, and kP = k1·P + k2·(βx, y) takes half the
// doublings. Source: Gallant, Lambert and Vanstone, Faster Point Multiplication on
// Elliptic Curves with Efficient Endomorphisms; the constants are those of
// libsecp256k1.
var (
	beta = fe{0xc1396c28719501ee, 0x9cf0497512f58995, 0x6e64479eac3434e9, 0x7ae96a2b657c0710}

	// a and b with a - bλ = 0 and (a+b) + aλ = 0, modulo the order n.
	splitA = [2]uint64{0xe86c90e49284eb15, 0x3086d221a7d46bcd}
	splitB = [2]uint64{0x6f547fa90abfe4c3, 0xe4437ed6010e8828}

	// 2^384·a/n and 2^384·b/n, rounded.
	splitG1 = [4]uint64{0xe893209a45dbb031, 0x3daa8a1471e8ca7f, 0xe86c90e49284eb15, 0x3086d221a7d46bcd}
	splitG2 = [4]uint64{0x1571b4ae8ac47f71, 0x221208ac9df506c6, 0x6f547fa90abfe4c4, 0xe4437ed6010e8828}
)

// half is a number of 128 bits with a sign: negative is all ones or 0.
type half struct{ lo, hi, negative uint64 }

// split returns k1 and k2 with k = k1 + k2·λ, for a public k.
func split(k Scalar) [2]half {
	b := k.Bytes()
	var w [4]uint64
	for i := range w {
		w[i] = binary.BigEndian.Uint64(b[24-8*i:])
	}
	// With c1 and c2 the nearest integers to k·a/n and k·b/n, k1 = k - c1·a - c2·(a+b) and
	// k2 = c1·b - c2·a. Both have at most 128 bits and a sign, so that three words are enough.
	c1, c2 := above384(&w, &splitG1), above384(&w, &splitG2)
	c1a, c2a, c1b, c2b := product(&c1, &splitA), product(&c2, &splitA), product(&c1, &splitB), product(&c2, &splitB)
	k1 := minus(&wide{w[0], w[1], w[2]}, &c1a)
	k1 = minus(&k1, &c2a)
	k1 = minus(&k1, &c2b)
	k2 := minus(&c1b, &c2a)
	return [2]half{k1.half(), k2.half()}
}

// above384 returns a·b/2^384, rounded, which is below 2^128.
func above384(a, b *[4]uint64) [2]uint64 {
	var t [8]uint64
	for i, x := range a {
		var carry uint64
		for j, y := range b {
			t[i+j], carry = multiplyAdd(x, y, t[i+j], carry)
		}
		t[i+4] = carry
	}
	lo, carry := bits.Add64(t[6], t[5]>>63, 0)
	return [2]uint64{lo, t[7] + carry}
}

// multiplyAdd returns x·y + a + b, which two words always hold.
func multiplyAdd(x, y, a, b uint64) (lo, hi uint64) {
	hi, lo = bits.Mul64(x, y)
	lo, c := bits.Add64(lo, a, 0)
	hi += c
	lo, c = bits.Add64(lo, b, 0)
	return lo, hi + c
}

// wide is an integer modulo 2^192.
type wide [3]uint64

func product(a, b *[2]uint64) (r wide) {
	var carry uint64
	r[0], carry = multiplyAdd(a[0], b[0], 0, 0)
	r[1], carry = multiplyAdd(a[0], b[1], carry, 0)
	r[2] = carry
	r[1], carry = multiplyAdd(a[1], b[0], r[1], 0)
	r[2] += a[1]*b[1] + carry
	return r
}

func minus(a, b *wide) (r wide) {
	var borrow uint64
	r[0], borrow = bits.Sub64(a[0], b[0], 0)
	r[1], borrow = bits.Sub64(a[1], b[1], borrow)
	r[2], _ = bits.Sub64(a[2], b[2], borrow)
	return r
}

// half returns the absolute value and the sign of a number between -2^128 and 2^128.
func (a wide) half() half {
	negative := -(a[2] >> 63)
	lo, carry := bits.Add64(a[0]^negative, negative&1, 0)
	return half{lo, a[1] ^ negative + carry, negative}
}
