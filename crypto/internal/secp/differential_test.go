//go:build !toygroup && !exponents

package secp

import (
	"math/bits"
	"math/rand/v2"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"

	"github.com/frostfed/frostfed/internal/testutil/level"
)

// cases returns the number of cases that a test tries: few by default, and more at level long.
func cases(few, many int) int {
	if level.AtLeast(level.Long) {
		return many
	}
	return few
}

// random returns a deterministic random source.
func random() *rand.Rand { return rand.New(rand.NewPCG(1, 0)) }

// fe is a four-word integer. The field prime is 2^256 - fold.
type fe [4]uint64

const fold = 1<<32 + 977

// extreme returns a 256-bit number that's likely to expose carry bugs. It usually consists of long runs of ones and
// zeros or of edge-case words, or is close to 0, p or the group order.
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
		add := bits.Add64
		c := uint64(0)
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

// extremeScalar returns a scalar that's either extreme itself or has extreme halves when split by the endomorphism.
func extremeScalar(rng *rand.Rand) Scalar {
	a := extreme(rng)
	if rng.IntN(2) == 0 {
		return words(a[:]...)
	}
	k, j := words(a[0], a[1]&(1<<63-1)), words(a[2], a[3]&(1<<63-1))
	return k.NegIf(a[1]>>63 == 1).Sub(j.NegIf(a[3]>>63 == 1).Mul(minusLambda))
}

// TestMultiplicationMatchesReferenceLibraries compares multiplications and their sums with both libraries. The points
// are small multiples of each other, some by lambda, and half of the scalars are small. Partial sums therefore often
// meet an equal point, a negated point or the point at infinity.
func TestMultiplicationMatchesReferenceLibraries(t *testing.T) {
	rng := random()
	lambda := minusLambda.Neg()
	for range cases(200, 20_000) {
		base := extremeScalar(rng)
		ks := make([]Scalar, 1+rng.IntN(4))
		ps := make([]Point, 0, 4)
		logs := make([]Scalar, len(ks))
		var sum Scalar
		for i := range ks {
			logs[i] = base.Mul(ScalarFromUint(uint64(rng.IntN(4)))).NegIf(rng.IntN(2) == 0)
			if rng.IntN(2) == 0 {
				logs[i] = logs[i].Mul(lambda)
			}
			ks[i] = extremeScalar(rng)
			if rng.IntN(2) == 0 {
				ks[i] = ScalarFromUint(uint64(rng.IntN(40))).NegIf(rng.IntN(2) == 0)
			}
			if i > 0 && rng.IntN(4) == 0 {
				ks[i] = ks[i-1].NegIf(rng.IntN(2) == 0)
			}
			p := SecretBaseMul(logs[i])
			if rng.IntN(2) == 0 { // the same point with other projective coordinates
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
		btcec.ScalarBaseMultNonConst(btcecScalar(sum), &btcecs)
		if !same(want, &btcecs) {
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

// Edge-case words for carry propagation.
var edgeWords = []uint64{0, 1, fold - 1, fold, 1 << 63, 1<<64 - 1 - fold, 1<<64 - fold, 1<<64 - fold + 1, 1<<64 - 1}
