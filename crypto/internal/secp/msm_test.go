//go:build !toygroup && !exponents

package secp

import (
	"encoding/binary"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// TestMultiMulMatchesSum includes points at infinity, zero and extreme scalars. Terms that
// come again, cancel, or have points with the same y meet in the buckets of long sums.
func TestMultiMulMatchesSum(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(0, 12).Draw(t, "n")
		var ks []Scalar
		var ps []Point
		var want Point
		for len(ks) < n {
			k, p := drawScalar(t, "k"), drawPoint(t, "p")
			ks, ps = append(ks, k), append(ps, p)
			want = want.Add(secretMul(k, p))
			switch rapid.IntRange(0, 3).Draw(t, "next") {
			case 1:
				k = k.Neg()
			case 2:
				p.x.mul(&p.x, &beta)
			case 3:
				continue
			}
			ks, ps = append(ks, k), append(ps, p)
			want = want.Add(secretMul(k, p))
		}
		if !MultiMulVartime(ks, ps).Equal(want) {
			t.Fatalf("sum of %d terms differs", len(ks))
		}
		if !pippenger(ks, ps).Equal(want) {
			t.Fatalf("sum of %d terms differs by Pippenger's method", len(ks))
		}
	})
}

// TestLongSum has more terms than are summed up at once.
func TestLongSum(t *testing.T) {
	ks, ps := make([]Scalar, 2*maxPippenger+3), make([]Point, 2*maxPippenger+3)
	k, p, sum := benchScalar, benchPoint, Scalar{}
	for i := range ks {
		ks[i], ps[i] = k, secretMul(k, p)
		sum = sum.Add(k.Mul(k))
		k = k.Mul(benchScalar)
	}
	if !MultiMulVartime(ks, ps).Equal(secretMul(sum, p)) {
		t.Error("the sum differs")
	}
}

var (
	minusLambda = words(0xe0cfc810b51283cf, 0xa880b9fc8ec739c2, 0x5ad9e3fd77ed9ba4, 0xac9c52b33fa3cf1f)
	minusB1     = words(splitB[:]...)
	minusB2     = words(splitA[:]...).Neg()
)

// words returns the scalar of four words, the least significant first.
func words(w ...uint64) Scalar {
	var b [ScalarSize]byte
	for i, v := range w {
		binary.BigEndian.PutUint64(b[24-8*i:], v)
	}
	return ReduceScalar(b)
}

// hardScalars are those that a split could get wrong: multiples of what it divides by, their
// halves, and their neighbours.
func hardScalars() (ks []Scalar) {
	half := ScalarFromUint(2).InverseVartime()
	lambda := minusLambda.Neg()
	for _, k := range []Scalar{
		{}, minusB1, minusB2, lambda, lambda.Mul(lambda), words(0, 0, 1), words(0, 1<<63),
		words(^uint64(0), ^uint64(0)),
	} {
		for _, k := range []Scalar{k, k.Neg(), k.Mul(half), k.Mul(half).Neg(), k.Mul(lambda)} {
			ks = append(ks, k, k.Add(ScalarFromUint(1)), k.Sub(ScalarFromUint(1)))
		}
	}
	return ks
}

// TestSplit joins the halves again.
func TestSplit(t *testing.T) {
	check := func(t interface{ Fatalf(string, ...any) }, k Scalar) {
		halves := split(k)
		value := func(h half) Scalar { return words(h.lo, h.hi).NegIf(h.negative != 0) }
		if !value(halves[0]).Sub(value(halves[1]).Mul(minusLambda)).Equal(k) {
			t.Fatalf("%x is split into %v", k.Bytes(), halves)
		}
	}
	for _, k := range hardScalars() {
		check(t, k)
	}
	rapid.Check(t, func(t *rapid.T) { check(t, drawScalar(t, "k")) })
}

// TestEndomorphism: multiplying x by beta is multiplying the point by lambda.
func TestEndomorphism(t *testing.T) {
	p := SecretBaseMul(benchScalar)
	want := secretMul(minusLambda.Neg(), p)
	if p.x.mul(&p.x, &beta); !p.Equal(want) {
		t.Error("beta does not belong to lambda")
	}
}

// TestTable multiplies by tables of several widths, one of which has room in its last digit and
// one of which needs that for a carry.
func TestTable(t *testing.T) {
	p := SecretBaseMul(benchScalar)
	for _, width := range []int{1, 5, 8} {
		table := newTable(p, width)
		for _, k := range hardScalars() {
			if !table.MulVartime(k).Equal(secretMul(k, p)) {
				t.Fatalf("width %d: %x times a point differs", width, k.Bytes())
			}
		}
		rapid.Check(t, func(t *rapid.T) {
			if k := drawScalar(t, "k"); !table.MulVartime(k).Equal(secretMul(k, p)) {
				t.Fatalf("width %d: a multiple differs", width)
			}
		})
	}
}

// TestRecodeIsTheScalar adds the digits up again and checks their form.
func TestRecodeIsTheScalar(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := half{
			rapid.Uint64().Draw(t, "lo"), rapid.Uint64().Draw(t, "hi"), -rapid.Uint64Range(0, 1).Draw(t, "negative"),
		}
		k := words(h.lo, h.hi).NegIf(h.negative != 0)
		var digits [nafDigits]int8
		used := h.recode(&digits)
		var sum Scalar
		last := nafDigits
		for i := nafDigits - 1; i >= 0; i-- {
			d := digits[i]
			sum = sum.Add(sum)
			if d == 0 {
				continue
			}
			if i >= used {
				t.Fatalf("digit %d is not zero, but only %d are in use", i, used)
			}
			if d%2 == 0 || d >= 1<<(nafWidth-1) || d <= -1<<(nafWidth-1) {
				t.Fatalf("digit %d = %d, want an odd digit within the window", i, d)
			}
			if last != nafDigits && last-i < nafWidth && last != nafDigits-1 {
				t.Fatalf("digits %d and %d are both nonzero", i, last)
			}
			last = i
			if d > 0 {
				sum = sum.Add(ScalarFromUint(uint64(d)))
			} else {
				sum = sum.Sub(ScalarFromUint(uint64(-d)))
			}
		}
		if !sum.Equal(k) {
			t.Fatal("digits do not add up to the scalar")
		}
	})
}

// TestVerifyBatchMatchesSingle damages at most one signature of a batch.
func TestVerifyBatchMatchesSingle(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(0, 20).Draw(t, "n")
		items := make([]BatchItem, n)
		for i := range items {
			d := ScalarFromUint(uint64(rapid.IntRange(1, 1000).Draw(t, "d")))
			msg := rapid.SliceOfN(rapid.Byte(), 0, 40).Draw(t, "msg")
			sig, err := BIP340.Sign(d, msg, [32]byte{byte(i)})
			if err != nil {
				t.Fatal(err)
			}
			items[i] = BatchItem{SecretBaseMul(d), msg, sig[:]}
		}
		want := true
		if n > 0 && rapid.Bool().Draw(t, "damage") {
			it := &items[rapid.IntRange(0, n-1).Draw(t, "victim")]
			switch rapid.IntRange(0, 3).Draw(t, "how") {
			case 0:
				it.Sig[rapid.IntRange(0, 63).Draw(t, "byte")] ^= 1
			case 1:
				it.Msg = append(it.Msg, 0)
			case 2:
				it.Pubkey = Point{}
			case 3:
				it.Sig = it.Sig[:63]
			}
			want = false
		}
		if got := BIP340.VerifyBatch(items); got != want {
			t.Fatalf("batch of %d: valid = %v, want %v", n, got, want)
		}
	})
}

// TestVerifyBatchRejectsCancellingErrors shifts one s up and another down, so that the plain sum of
// the equations would still hold, or that with the coefficients of the batch as it was before.
func TestVerifyBatchRejectsCancellingErrors(t *testing.T) {
	items := make([]BatchItem, 2*batchMin)
	for i := range items {
		d := ScalarFromUint(uint64(i) + 1)
		sig, err := BIP340.Sign(d, nil, [32]byte{})
		if err != nil {
			t.Fatal(err)
		}
		items[i] = BatchItem{SecretBaseMul(d), nil, sig[:]}
	}
	if !BIP340.VerifyBatch(items) {
		t.Fatal("valid batch is refused")
	}
	seed, _, _ := BIP340.batchSeed(items)
	one := ScalarFromUint(1)
	for name, by := range map[string][2]Scalar{
		"plain sum":          {one, one.Neg()},
		"known coefficients": {batchCoefficient(&seed, 4), batchCoefficient(&seed, 3).Neg()},
	} {
		changed := slices.Clone(items)
		for i := range by {
			sig := slices.Clone(items[3+i].Sig)
			s, err := ParseScalar(sig[32:])
			if err != nil {
				t.Fatal(err)
			}
			b := s.Add(by[i]).Bytes()
			copy(sig[32:], b[:])
			changed[3+i].Sig = sig
		}
		if BIP340.VerifyBatch(changed) {
			t.Errorf("%s: errors that cancel are accepted", name)
		}
	}
}
