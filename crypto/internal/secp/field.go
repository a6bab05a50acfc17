//go:build !toygroup && !exponents

package secp

import (
	"encoding/binary"
	"math/bits"
)

// fe is an element of the curve's field, the integers modulo p = 2^256 - fold. It has four words, the least significant
// first. Any value below 2^256 is valid and represents its residue, so only the result of reduced is canonical. An fe
// holds only public values. On amd64, field_amd64.s computes the products, with identical results.
type fe [4]uint64

// fold is 2^256 modulo p. A carry out of the fourth word is multiplied by fold and added to the first word.
const fold = 1<<32 + 977

var feOne = fe{1}

// mulPortable sets r to a*b. Arguments may overlap.
func (r *fe) mulPortable(a, b *fe) {
	a0, a1, a2, a3 := a[0], a[1], a[2], a[3]
	var c uint64

	// One row per word of b. No row overflows: it adds at most (2^64-1)(2^256-1).
	y := b[0]
	h0, t0 := bits.Mul64(a0, y)
	h1, t1 := bits.Mul64(a1, y)
	h2, t2 := bits.Mul64(a2, y)
	t4, t3 := bits.Mul64(a3, y)
	t1, c = bits.Add64(t1, h0, 0)
	t2, c = bits.Add64(t2, h1, c)
	t3, c = bits.Add64(t3, h2, c)
	t4 += c

	y = b[1]
	h0, l0 := bits.Mul64(a0, y)
	h1, l1 := bits.Mul64(a1, y)
	h2, l2 := bits.Mul64(a2, y)
	h3, l3 := bits.Mul64(a3, y)
	l1, c = bits.Add64(l1, h0, 0)
	l2, c = bits.Add64(l2, h1, c)
	l3, c = bits.Add64(l3, h2, c)
	h3 += c
	t1, c = bits.Add64(t1, l0, 0)
	t2, c = bits.Add64(t2, l1, c)
	t3, c = bits.Add64(t3, l2, c)
	t4, c = bits.Add64(t4, l3, c)
	t5 := h3 + c

	y = b[2]
	h0, l0 = bits.Mul64(a0, y)
	h1, l1 = bits.Mul64(a1, y)
	h2, l2 = bits.Mul64(a2, y)
	h3, l3 = bits.Mul64(a3, y)
	l1, c = bits.Add64(l1, h0, 0)
	l2, c = bits.Add64(l2, h1, c)
	l3, c = bits.Add64(l3, h2, c)
	h3 += c
	t2, c = bits.Add64(t2, l0, 0)
	t3, c = bits.Add64(t3, l1, c)
	t4, c = bits.Add64(t4, l2, c)
	t5, c = bits.Add64(t5, l3, c)
	t6 := h3 + c

	y = b[3]
	h0, l0 = bits.Mul64(a0, y)
	h1, l1 = bits.Mul64(a1, y)
	h2, l2 = bits.Mul64(a2, y)
	h3, l3 = bits.Mul64(a3, y)
	l1, c = bits.Add64(l1, h0, 0)
	l2, c = bits.Add64(l2, h1, c)
	l3, c = bits.Add64(l3, h2, c)
	h3 += c
	t3, c = bits.Add64(t3, l0, 0)
	t4, c = bits.Add64(t4, l1, c)
	t5, c = bits.Add64(t5, l2, c)
	t6, c = bits.Add64(t6, l3, c)
	t7 := h3 + c

	// Reduce by adding the upper four words, times fold, to the lower four. The overflow of that sum is below 2^34, and
	// its product with fold is below 2^67. If adding this product carries again, less than 2^67 remains, so the final
	// carry ends in the second word.
	h0, l0 = bits.Mul64(t4, fold)
	h1, l1 = bits.Mul64(t5, fold)
	h2, l2 = bits.Mul64(t6, fold)
	h3, l3 = bits.Mul64(t7, fold)
	l1, c = bits.Add64(l1, h0, 0)
	l2, c = bits.Add64(l2, h1, c)
	l3, c = bits.Add64(l3, h2, c)
	h3 += c
	t0, c = bits.Add64(t0, l0, 0)
	t1, c = bits.Add64(t1, l1, c)
	t2, c = bits.Add64(t2, l2, c)
	t3, c = bits.Add64(t3, l3, c)
	h0, l0 = bits.Mul64(h3+c, fold)
	t0, c = bits.Add64(t0, l0, 0)
	t1, c = bits.Add64(t1, h0, c)
	t2, c = bits.Add64(t2, 0, c)
	t3, c = bits.Add64(t3, 0, c)
	t0, c = bits.Add64(t0, fold&-c, 0)
	r[0], r[1], r[2], r[3] = t0, t1+c, t2, t3
}

// squarePortable sets r to a*a.
func (r *fe) squarePortable(a *fe) {
	a0, a1, a2, a3 := a[0], a[1], a[2], a[3]
	var c uint64

	// The products of different words, which count twice.
	t2, t1 := bits.Mul64(a0, a1)
	h, l := bits.Mul64(a0, a2)
	t2, c = bits.Add64(t2, l, 0)
	t4, t3 := bits.Mul64(a0, a3)
	t3, c = bits.Add64(t3, h, c)
	t4 += c
	h, l = bits.Mul64(a1, a2)
	t3, c = bits.Add64(t3, l, 0)
	t4, c = bits.Add64(t4, h, c)
	t5 := c
	h, l = bits.Mul64(a1, a3)
	t4, c = bits.Add64(t4, l, 0)
	t5, _ = bits.Add64(t5, h, c)
	t6, l := bits.Mul64(a2, a3)
	t5, c = bits.Add64(t5, l, 0)
	t6 += c

	t1, c = bits.Add64(t1, t1, 0)
	t2, c = bits.Add64(t2, t2, c)
	t3, c = bits.Add64(t3, t3, c)
	t4, c = bits.Add64(t4, t4, c)
	t5, c = bits.Add64(t5, t5, c)
	t6, c = bits.Add64(t6, t6, c)
	t7 := c

	h, t0 := bits.Mul64(a0, a0)
	t1, c = bits.Add64(t1, h, 0)
	h, l = bits.Mul64(a1, a1)
	t2, c = bits.Add64(t2, l, c)
	t3, c = bits.Add64(t3, h, c)
	h, l = bits.Mul64(a2, a2)
	t4, c = bits.Add64(t4, l, c)
	t5, c = bits.Add64(t5, h, c)
	h, l = bits.Mul64(a3, a3)
	t6, c = bits.Add64(t6, l, c)
	t7, _ = bits.Add64(t7, h, c)

	// This is the reduction of mulPortable. It is repeated here because a function call would add 10% to the time.
	h0, l0 := bits.Mul64(t4, fold)
	h1, l1 := bits.Mul64(t5, fold)
	h2, l2 := bits.Mul64(t6, fold)
	h3, l3 := bits.Mul64(t7, fold)
	l1, c = bits.Add64(l1, h0, 0)
	l2, c = bits.Add64(l2, h1, c)
	l3, c = bits.Add64(l3, h2, c)
	h3 += c
	t0, c = bits.Add64(t0, l0, 0)
	t1, c = bits.Add64(t1, l1, c)
	t2, c = bits.Add64(t2, l2, c)
	t3, c = bits.Add64(t3, l3, c)
	h0, l0 = bits.Mul64(h3+c, fold)
	t0, c = bits.Add64(t0, l0, 0)
	t1, c = bits.Add64(t1, h0, c)
	t2, c = bits.Add64(t2, 0, c)
	t3, c = bits.Add64(t3, 0, c)
	t0, c = bits.Add64(t0, fold&-c, 0)
	r[0], r[1], r[2], r[3] = t0, t1+c, t2, t3
}

// squaresPortable sets r to a^(2^n), n > 0.
func (r *fe) squaresPortable(a *fe, n int) {
	r.squarePortable(a)
	for range n - 1 {
		r.squarePortable(r)
	}
}

// squareEachPortable raises each element to the power 2^n. It interleaves the squarings of different elements.
func squareEachPortable(es []fe, n int) {
	for range n {
		for i := range es {
			es[i].squarePortable(&es[i])
		}
	}
}

// add sets r to a+b.
func (r *fe) add(a, b *fe) {
	t0, c := bits.Add64(a[0], b[0], 0)
	t1, c := bits.Add64(a[1], b[1], c)
	t2, c := bits.Add64(a[2], b[2], c)
	t3, c := bits.Add64(a[3], b[3], c)
	t0, c = bits.Add64(t0, fold&-c, 0)
	t1, c = bits.Add64(t1, 0, c)
	t2, c = bits.Add64(t2, 0, c)
	t3, c = bits.Add64(t3, 0, c)
	// A second carry leaves less than fold.
	r[0], r[1], r[2], r[3] = t0+fold&-c, t1, t2, t3
}

// sub sets r to a-b.
func (r *fe) sub(a, b *fe) {
	t0, c := bits.Sub64(a[0], b[0], 0)
	t1, c := bits.Sub64(a[1], b[1], c)
	t2, c := bits.Sub64(a[2], b[2], c)
	t3, c := bits.Sub64(a[3], b[3], c)
	t0, c = bits.Sub64(t0, fold&-c, 0)
	t1, c = bits.Sub64(t1, 0, c)
	t2, c = bits.Sub64(t2, 0, c)
	t3, c = bits.Sub64(t3, 0, c)
	// A second borrow leaves at least 2^256-fold.
	r[0], r[1], r[2], r[3] = t0-fold&-c, t1, t2, t3
}

// neg sets r to -a.
func (r *fe) neg(a *fe) { r.sub(&fe{}, a) }

// half sets r to a/2. If a is odd, it halves the even number a+p.
func (r *fe) half(a *fe) {
	odd := -(a[0] & 1)
	t0, c := bits.Add64(a[0], (1<<64-fold)&odd, 0)
	t1, c := bits.Add64(a[1], odd, c)
	t2, c := bits.Add64(a[2], odd, c)
	t3, c := bits.Add64(a[3], odd, c)
	r[0], r[1], r[2], r[3] = t0>>1|t1<<63, t1>>1|t2<<63, t2>>1|t3<<63, t3>>1|c<<63
}

// reduced returns the value of a that is below p.
func (a *fe) reduced() fe {
	t0, c := bits.Add64(a[0], fold, 0)
	t1, c := bits.Add64(a[1], 0, c)
	t2, c := bits.Add64(a[2], 0, c)
	t3, c := bits.Add64(a[3], 0, c)
	m := -c // all ones if a is p or more
	return fe{a[0]&^m | t0&m, a[1]&^m | t1&m, a[2]&^m | t2&m, a[3]&^m | t3&m}
}

func (a *fe) isZero() bool  { return a.reduced() == fe{} }
func (a *fe) isOdd() bool   { return a.reduced()[0]&1 == 1 }
func (a *fe) is(b *fe) bool { return a.reduced() == b.reduced() }

// setBytes reads 32 bytes, big-endian, and reports whether they are below p.
func (r *fe) setBytes(b []byte) bool {
	for i := range r {
		r[i] = binary.BigEndian.Uint64(b[24-8*i:])
	}
	return *r == r.reduced()
}

// putBytes writes 32 bytes, big-endian, below p.
func (a *fe) putBytes(b []byte) {
	v := a.reduced()
	for i := range v {
		binary.BigEndian.PutUint64(b[24-8*i:], v[i])
	}
}

// lanes is the number of exponentiations that are interleaved, so that the processor can work on one product while
// another waits for its carries.
const lanes = 4

// fes holds up to lanes field elements that undergo the same operations.
type fes struct {
	n int
	e [lanes]fe
}

func (r *fes) mul(a, b *fes) {
	r.n = a.n
	for i := range a.n {
		r.e[i].mul(&a.e[i], &b.e[i])
	}
}

// squares sets r to a^(2^n).
func (r *fes) squares(a *fes, n int) {
	*r = *a
	if r.n == 1 {
		r.e[0].squares(&r.e[0], n)
		return
	}
	squareEach(r.e[:r.n], n)
}

// power223 returns a^(2^223-1), a^(2^22-1) and a^(2^2-1). Inversion and square roots build on these powers, because
// their exponents begin with 223 ones, a zero and 22 ones.
func power223(a *fes) (x223, x22, x2 fes) {
	// xN is a^(2^N-1), and joined is xM^(2^n)*xn = x(M+n).
	joined := func(x *fes, n int, y *fes) (r fes) {
		r.squares(x, n)
		r.mul(&r, y)
		return r
	}
	x2 = joined(a, 1, a)
	x3 := joined(&x2, 1, a)
	x6 := joined(&x3, 3, &x3)
	x9 := joined(&x6, 3, &x3)
	x11 := joined(&x9, 2, &x2)
	x22 = joined(&x11, 11, &x11)
	x44 := joined(&x22, 22, &x22)
	x88 := joined(&x44, 44, &x44)
	x176 := joined(&x88, 88, &x88)
	x220 := joined(&x176, 44, &x44)
	return joined(&x220, 3, &x3), x22, x2
}

// invert sets r to 1/a = a^(p-2), and to 0 for 0.
func (r *fe) invert(a *fe) {
	x := fes{1, [lanes]fe{*a}}
	t, x22, x2 := power223(&x)
	t.squares(&t, 23)
	t.mul(&t, &x22)
	t.squares(&t, 5)
	t.mul(&t, &x)
	t.squares(&t, 3)
	t.mul(&t, &x2)
	t.squares(&t, 2)
	t.mul(&t, &x)
	*r = t.e[0]
}

// sqrt replaces each element a with a^((p+1)/4), and reports for each whether the result is a square root of a.
func (r *fes) sqrt() (ok [lanes]bool) {
	x := *r
	t, x22, x2 := power223(r)
	t.squares(&t, 23)
	t.mul(&t, &x22)
	t.squares(&t, 6)
	t.mul(&t, &x2)
	r.squares(&t, 2)
	t.squares(r, 1)
	for i := range r.n {
		ok[i] = t.e[i].is(&x.e[i])
	}
	return ok
}
