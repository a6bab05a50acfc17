//go:build !toygroup && !exponents

package secp

import (
	"encoding/binary"
	"math/big"
	"math/bits"
	"math/rand/v2"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"

	"github.com/frostfed/frostfed/test/testutil/level"
)

// cases returns the number of cases that a test tries: few by default, and more at level long.
func cases(few, many int) int {
	if level.AtLeast(level.Long) {
		return many
	}
	return few
}

// random returns a source that gives the same in each run.
func random() *rand.Rand { return rand.New(rand.NewPCG(1, 0)) }

var prime = new(big.Int).Sub(new(big.Int).Lsh(big.NewInt(1), 256), big.NewInt(fold))

// number returns the integer that the words represent, without reducing it modulo p.
func number(a *fe) *big.Int {
	var b [32]byte
	for i, w := range a {
		binary.BigEndian.PutUint64(b[24-8*i:], w)
	}
	return new(big.Int).SetBytes(b[:])
}

// extreme returns a number of 256 bits: mostly one of long runs of ones and of zeros, at which
// carries begin and end, or of such words, or next to 0, p or the order.
func extreme(rng *rand.Rand) (a fe) {
	switch rng.IntN(8) {
	case 0:
		for i := range a {
			a[i] = rng.Uint64()
		}
	case 1, 2:
		for i := range a {
			a[i] = edgeWords[rng.IntN(len(edgeWords))]
		}
	case 3:
		near := []fe{
			{}, {1<<64 - fold, 1<<64 - 1, 1<<64 - 1, 1<<64 - 1},
			{0xbfd25e8cd0364141, 0xbaaedce6af48a03b, 1<<64 - 2, 1<<64 - 1},
		}
		a = near[rng.IntN(len(near))]
		var by fe
		by[rng.IntN(2)] = uint64(rng.IntN(8)) << (32 * rng.IntN(2))
		add, c := bits.Add64, uint64(0)
		if rng.IntN(2) == 0 {
			add = bits.Sub64
		}
		for i := range a {
			a[i], c = add(a[i], by[i], c)
		}
	default:
		for at, one := 0, rng.Uint64()&1; at < 256; one ^= 1 {
			for n := 1 + rng.IntN(1<<rng.IntN(8)); n > 0 && at < 256; n, at = n-1, at+1 {
				a[at/64] |= one << (at % 64)
			}
		}
	}
	return a
}

// TestFieldIsModuloP compares the field arithmetic with math/big, on extreme values and on results computed from them.
func TestFieldIsModuloP(t *testing.T) {
	rng := random()
	a, b := extreme(rng), extreme(rng)
	var want big.Int
	for i := range cases(50_000, 2_000_000) {
		x, y := number(&a), number(&b)
		check := func(name string, got fe, want *big.Int) {
			if g := number(&got); g.Sub(g, want).Mod(g, prime).Sign() != 0 {
				t.Fatalf("%s of %x and %x is %x", name, a, b, got)
			}
		}
		var product, square, sum, difference, half fe
		product.mul(&a, &b)
		check("product", product, want.Mul(x, y))
		square.square(&a)
		check("square", square, want.Mul(x, x))
		var portable, square8, portable8 fe
		if portable.mulPortable(&a, &b); portable != product {
			t.Fatalf("product of %x and %x is %x, and %x by portable code", a, b, product, portable)
		}
		square8.squares(&a, 8)
		if portable8.squaresPortable(&a, 8); portable8 != square8 {
			t.Fatalf("%x squared 8 times is %x, and %x by portable code", a, square8, portable8)
		}
		each, portableEach := [3]fe{a, b, a}, [3]fe{a, b, a} // the last one stays
		squareEach(each[:2], 8)
		if squareEachPortable(portableEach[:2], 8); each != portableEach || each[0] != square8 {
			t.Fatalf("%x and %x squared 8 times are %x, and %x by portable code", a, b, each, portableEach)
		}
		sum.add(&a, &b)
		check("sum", sum, want.Add(x, y))
		difference.sub(&a, &b)
		check("difference", difference, want.Sub(x, y))
		half.half(&a)
		half.add(&half, &half)
		check("half twice", half, x)
		reduced := a.reduced()
		if number(&reduced).Cmp(x.Mod(x, prime)) != 0 ||
			a.isZero() != (x.Sign() == 0) || a.isOdd() != (x.Bit(0) == 1) ||
			a.is(&b) != (x.Cmp(y.Mod(y, prime)) == 0) {
			t.Fatalf("%x reduced is %x, or comparisons with %x err", a, reduced, b)
		}
		switch i % 4 {
		case 0:
			a, b = product, difference
		case 1:
			a, b = sum, square
		default:
			a, b = extreme(rng), extreme(rng)
		}
	}
}

// extremeScalar returns one that is extreme itself or in the halves that split makes.
func extremeScalar(rng *rand.Rand) Scalar {
	a := extreme(rng)
	if rng.IntN(2) == 0 {
		return words(a[:]...)
	}
	k, j := words(a[0], a[1]&(1<<63-1)), words(a[2], a[3]&(1<<63-1))
	return k.NegIf(a[1]>>63 == 1).Sub(j.NegIf(a[3]>>63 == 1).Mul(minusLambda))
}

// TestMultiplicationIsThatOfOthers compares multiplications and their sums with both libraries. The points are small
// multiples of each other, some by lambda, and half of the scalars are small. Partial sums therefore often meet an
// equal point, a negated point or the point at infinity.
func TestMultiplicationIsThatOfOthers(t *testing.T) {
	rng := random()
	lambda := minusLambda.Neg()
	for range cases(200, 20_000) {
		base := extremeScalar(rng)
		ks, ps := make([]Scalar, 1+rng.IntN(4)), make([]Point, 0, 4)
		logs := make([]Scalar, len(ks))
		var sum Scalar
		for i := range ks {
			logs[i] = base.Mul(ScalarFromUint(uint64(rng.IntN(4)))).NegIf(rng.IntN(2) == 0)
			if rng.IntN(2) == 0 {
				logs[i] = logs[i].Mul(lambda)
			}
			if ks[i] = extremeScalar(rng); rng.IntN(2) == 0 {
				ks[i] = ScalarFromUint(uint64(rng.IntN(40))).NegIf(rng.IntN(2) == 0)
			}
			if i > 0 && rng.IntN(4) == 0 {
				ks[i] = ks[i-1].NegIf(rng.IntN(2) == 0)
			}
			p := SecretBaseMul(logs[i])
			if rng.IntN(2) == 0 { // in another form
				p = p.Add(benchPoint).Sub(benchPoint)
			}
			ps = append(ps, p)
			sum = sum.Add(ks[i].Mul(logs[i]))
		}
		want := SecretBaseMul(sum)
		fail := func(name string) {
			t.Fatalf("%s differs from the reference for scalars %x and points %x G", name, encoded(ks), encoded(logs))
		}
		if !MultiMulVartime(ks, ps).Equal(want) {
			fail("sum")
		}
		if !BaseMulVartime(sum).Equal(want) {
			fail("multiple of G")
		}
		var btcecs btcec.JacobianPoint
		if btcec.ScalarBaseMultNonConst(btcecScalar(sum), &btcecs); !same(want, &btcecs) {
			fail("btcec")
		}
		one := secretMul(ks[0], ps[0])
		if !MulVartime(ks[0], ps[0]).Equal(one) {
			fail("the first product")
		}
		if !DoubleMulVartime(base, ks[0], ps[0]).Equal(SecretBaseMul(base.Add(ks[0].Mul(logs[0])))) {
			fail("double")
		}
	}
}

func encoded(ks []Scalar) (all [][32]byte) {
	for _, k := range ks {
		all = append(all, k.Bytes())
	}
	return all
}
