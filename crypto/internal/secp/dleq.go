package secp

import "errors"

// ErrDLEQ means a proof can't be generated because the secret is 0 or the base is the point at infinity.
var ErrDLEQ = errors.New("dleq: cannot generate a proof for these inputs")

var (
	dleqAux       = NewTag("BIP0374/aux")
	dleqNonce     = NewTag("BIP0374/nonce")
	dleqChallenge = NewTag("BIP0374/challenge")
)

// DLEQProve proves that A = aG and C = aB have the same discrete logarithm a, without revealing it. The proof is bound
// to the optional 32-byte message m, and aux is fresh randomness. It returns the 64-byte proof, A and C. Source:
// BIP 374, GenerateProof.
//
// C is treated as public, so only call DLEQProve after deciding to reveal it.
func DLEQProve(a Scalar, B Point, aux [32]byte, m *[32]byte) (proof [64]byte, A, C Point, err error) {
	return dleqProve(a, B, aux, m, generator)
}

// DLEQVerify reports whether the 64-byte proof shows that A and C are the same multiple of G and B, respectively.
// Source: BIP 374, VerifyProof.
func DLEQVerify(A, B, C Point, proof []byte, m *[32]byte) bool {
	return dleqVerify(A, B, C, proof, m, generator)
}

// The generator G is a parameter because it varies in the BIP 374 test vectors.

func dleqProve(a Scalar, B Point, aux [32]byte, m *[32]byte, G Point) (proof [64]byte, A, C Point, err error) {
	if a.IsZero() || B.IsInfinity() {
		return proof, A, C, ErrDLEQ
	}
	A, C = secretMul(a, G), secretMul(a, B)

	masked := a.Bytes()
	defer clear(masked[:])
	mask := dleqAux.Hash(aux[:])
	for i := range masked {
		masked[i] ^= mask[i]
	}

	encA, encC := A.Bytes(), C.Bytes()
	k := dleqNonce.Scalar(masked[:], encA[:], encC[:], optional(m))
	defer k.Wipe()
	if k.IsZero() {
		return proof, Point{}, Point{}, ErrDLEQ
	}

	e := dleqHash(A, B, C, G, secretMul(k, G), secretMul(k, B), m)
	s := Declassify(k.Add(ReduceScalar(e).Mul(a))).Bytes()
	copy(proof[:32], e[:])
	copy(proof[32:], s[:])
	if !dleqVerify(A, B, C, proof[:], m, G) {
		return [64]byte{}, Point{}, Point{}, ErrDLEQ
	}
	return proof, A, C, nil
}

func dleqVerify(A, B, C Point, proof []byte, m *[32]byte, G Point) bool {
	if len(proof) != 64 {
		return false
	}
	if A.IsInfinity() || B.IsInfinity() || C.IsInfinity() || G.IsInfinity() {
		return false
	}
	s, err := ParseScalar(proof[32:])
	if err != nil {
		return false
	}

	// e is only reduced for the multiplication. It's compared as unreduced bytes so that each proof has exactly one
	// encoding.
	minusE := ReduceScalar([32]byte(proof[:32])).Neg()
	r1 := MultiMulVartime([]Scalar{s, minusE}, []Point{G, A})
	r2 := MultiMulVartime([]Scalar{s, minusE}, []Point{B, C})
	if r1.IsInfinity() || r2.IsInfinity() {
		return false
	}
	return dleqHash(A, B, C, G, r1, r2, m) == [32]byte(proof[:32])
}

func dleqHash(A, B, C, G, R1, R2 Point, m *[32]byte) [32]byte {
	buf := make([]byte, 0, 6*PointSize+32)
	for _, p := range []Point{A, B, C, G, R1, R2} {
		enc := p.Bytes()
		buf = append(buf, enc[:]...)
	}
	return dleqChallenge.Hash(append(buf, optional(m)...))
}

func optional(m *[32]byte) []byte {
	if m == nil {
		return nil
	}
	return m[:]
}
