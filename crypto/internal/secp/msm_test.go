//go:build !toygroup && !exponents

package secp

import (
	"encoding/binary"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/frostfed/frostfed/internal/testutil/level"
)

// TestMultiMulMatchesSum covers points at infinity, zero and extreme scalars, and terms that repeat, cancel or have
// points with the same y.
func TestMultiMulMatchesSum(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(0, 12).Draw(t, "n")
		var ks []Scalar
		var ps []Point
		var want Point
		for len(ks) < n {
			k := drawScalar(t, "k")
			p := drawPoint(t, "p")
			ks = append(ks, k)
			ps = append(ps, p)
			want = want.Add(secretMul(k, p))
			switch rapid.IntRange(0, 3).Draw(t, "next") {
			case 1:
				k = k.Neg()
			case 2:
				p = secretMul(minusLambda.Neg(), p)
			case 3:
				continue
			}
			ks = append(ks, k)
			ps = append(ps, p)
			want = want.Add(secretMul(k, p))
		}

		if !MultiMulVartime(ks, ps).Equal(want) {
			t.Fatalf("sum of %d terms differs", len(ks))
		}
	})
}

// TestLongSum uses more terms than fit in one batch.
func TestLongSum(t *testing.T) {
	ks := make([]Scalar, 2*maxTerms+3)
	ps := make([]Point, 2*maxTerms+3)
	k := benchScalar
	p := benchPoint
	sum := Scalar{}
	for i := range ks {
		ks[i] = k
		ps[i] = secretMul(k, p)
		sum = sum.Add(k.Mul(k))
		k = k.Mul(benchScalar)
	}

	if !MultiMulVartime(ks, ps).Equal(secretMul(sum, p)) {
		t.Error("the sum differs")
	}
}

var (
	minusLambda = words(0xe0cfc810b51283cf, 0xa880b9fc8ec739c2, 0x5ad9e3fd77ed9ba4, 0xac9c52b33fa3cf1f)
	minusB1     = words(0x6f547fa90abfe4c3, 0xe4437ed6010e8828)
	minusB2     = words(0xe86c90e49284eb15, 0x3086d221a7d46bcd).Neg()
)

// words builds a scalar from four words, least significant first.
func words(w ...uint64) Scalar {
	var b [ScalarSize]byte
	for i, v := range w {
		binary.BigEndian.PutUint64(b[24-8*i:], v)
	}
	return ReduceScalar(b)
}

// hardScalars returns scalars that a split could get wrong: multiples of its divisors, their halves and their
// neighbors.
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

// TestVerifyBatchMatchesSingle damages at most one signature of a batch.
func TestVerifyBatchMatchesSingle(t *testing.T) {
	level.FewCases(t)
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
			items[i] = BatchItem{Pubkey: SecretBaseMul(d), Msg: msg, Sig: sig[:]}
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

// TestVerifyBatchRejectsCancelingErrors shifts one s up and another down, so that the sum of the equations would still
// hold, either unweighted or with the original batch's coefficients.
func TestVerifyBatchRejectsCancelingErrors(t *testing.T) {
	items := make([]BatchItem, 2*batchMin)
	for i := range items {
		d := ScalarFromUint(uint64(i) + 1)
		sig, err := BIP340.Sign(d, nil, [32]byte{})
		if err != nil {
			t.Fatal(err)
		}
		items[i] = BatchItem{Pubkey: SecretBaseMul(d), Msg: nil, Sig: sig[:]}
	}
	if !BIP340.VerifyBatch(items) {
		t.Fatal("rejected a valid batch")
	}

	seed, _, _ := BIP340.batchSeed(items)
	one := ScalarFromUint(1)
	shifts := map[string][2]Scalar{
		"plain sum":          {one, one.Neg()},
		"known coefficients": {batchCoefficient(&seed, 4), batchCoefficient(&seed, 3).Neg()},
	}
	for name, by := range shifts {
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
			t.Errorf("%s: accepted errors that cancel", name)
		}
	}
}
