//go:build !toygroup && !exponents

package secp

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"

	"github.com/frostfed/frostfed/internal/testutil/level"
)

func TestDLEQProofs(t *testing.T) {
	level.FewCases(t)
	rapid.Check(t, func(t *rapid.T) {
		a := drawScalar(t, "a")
		B := drawPoint(t, "B")
		var m *[32]byte
		if rapid.Bool().Draw(t, "message") {
			m = &[32]byte{1}
		}

		proof, A, C, err := DLEQProve(a, B, [32]byte{7}, m)
		if a.IsZero() || B.IsInfinity() {
			if err == nil {
				t.Fatal("DLEQProve succeeded, want an error")
			}
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		if want := SecretBaseMul(a); !A.Equal(want) {
			t.Fatalf("A = %x, want %x", A.BytesOrInfinity(), want.BytesOrInfinity())
		}
		if want := secretMul(a, B); !C.Equal(want) {
			t.Fatalf("C = %x, want %x", C.BytesOrInfinity(), want.BytesOrInfinity())
		}
		if !DLEQVerify(A, B, C, proof[:], m) {
			t.Fatal("rejected our own proof")
		}

		other := [32]byte{2}
		bad := proof
		bad[rapid.IntRange(0, 63).Draw(t, "byte")] ^= 1
		accepted := map[string]bool{
			"another message": DLEQVerify(A, B, C, proof[:], &other),
			"altered proof":   DLEQVerify(A, B, C, bad[:], m),
			"C negated":       DLEQVerify(A, B, C.Neg(), proof[:], m),
			"C shifted":       DLEQVerify(A, B, C.Add(Generator()), proof[:], m),
			"A negated":       DLEQVerify(A.Neg(), B, C, proof[:], m),
			"all negated":     DLEQVerify(A.Neg(), B, C.Neg(), proof[:], m),
		}
		for name, ok := range accepted {
			if ok {
				t.Fatal(name + " was accepted")
			}
		}
	})
}

// TestDLEQHostileInputs tries values on which a careless verifier would crash, or which it would reduce.
func TestDLEQHostileInputs(t *testing.T) {
	a := ScalarFromUint(5)
	proof, A, C, err := DLEQProve(a, Generator(), [32]byte{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	G := Generator()
	O := Infinity()
	if !DLEQVerify(A, G, C, proof[:], nil) {
		t.Fatal("rejected our own proof")
	}

	ones := bytes.Repeat([]byte{0xff}, 32)
	// s + order is congruent to s, but must be rejected so that a proof has only one encoding.
	orderBytes := unhex(t, order)
	accepted := map[string]bool{
		"A infinity":   DLEQVerify(O, G, C, proof[:], nil),
		"B infinity":   DLEQVerify(A, O, C, proof[:], nil),
		"C infinity":   DLEQVerify(A, G, O, proof[:], nil),
		"all infinity": DLEQVerify(O, O, O, make([]byte, 64), nil),
		"zero proof":   DLEQVerify(A, G, C, make([]byte, 64), nil),
		"e all ones":   DLEQVerify(A, G, C, append(bytes.Clone(ones), proof[32:]...), nil),
		"e = order":    DLEQVerify(A, G, C, append(bytes.Clone(orderBytes), proof[32:]...), nil),
		"s = order":    DLEQVerify(A, G, C, append(bytes.Clone(proof[:32]), orderBytes...), nil),
		"s all ones":   DLEQVerify(A, G, C, append(bytes.Clone(proof[:32]), ones...), nil),
		"short":        DLEQVerify(A, G, C, proof[:63], nil),
		"empty":        DLEQVerify(A, G, C, nil, nil),
	}
	for name, ok := range accepted {
		if ok {
			t.Errorf("%s was accepted", name)
		}
	}
}
