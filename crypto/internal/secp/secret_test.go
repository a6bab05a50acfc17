//go:build !toygroup && !exponents

package secp

import (
	"crypto/sha256"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
)

// checkSecret multiplies G and p by a secret in every way, and compares the results with those of btcec.
func checkSecret(t *testing.T, k Scalar, p Point) {
	t.Helper()
	var want btcec.JacobianPoint
	public := SecretBaseMul(k)
	btcec.ScalarBaseMultNonConst(btcecScalar(k), &want)
	if !same(public, &want) {
		t.Fatalf("SecretBaseMul(%x) = %x, which differs from btcec", k.Bytes(), public.BytesOrInfinity())
	}
	if !SecretMatches(k, public.Add(benchPoint).Sub(benchPoint)) {
		t.Fatalf("SecretMatches(%x, kG) = false, want true", k.Bytes())
	}
	if SecretMatches(k, public.Add(generator)) || (!k.IsZero() && SecretMatches(k, public.Neg())) {
		t.Fatalf("SecretMatches(%x, another point) = true, want false", k.Bytes())
	}

	product := secretMul(k, p)
	bp := btcecPoint(p)
	btcec.ScalarMultNonConst(btcecScalar(k), &bp, &want)
	if !same(product, &want) {
		t.Fatalf("secretMul(%x, %x) = %x, which differs from btcec",
			k.Bytes(), p.BytesOrInfinity(), product.BytesOrInfinity())
	}
	if product.IsInfinity() {
		return
	}

	key := sha256.Sum256(btcec.NewPublicKey(&want.X, &want.Y).SerializeCompressed())
	if got, revealed := ECDH(k, p), RevealedECDH(product); got != key || revealed != key {
		t.Fatalf("ECDH(%x, %x) = %x and RevealedECDH = %x, want %x", k.Bytes(), p.Bytes(), got, revealed, key)
	}
}

// TestSecretsAgainstBtcec tries extreme scalars, and points in the forms that the conversion to the library meets:
// affine, with another Z, and O.
func TestSecretsAgainstBtcec(t *testing.T) {
	for _, k := range hardScalars() {
		checkSecret(t, k, benchPoint)
	}
	rng := random()
	for range cases(100, 5000) {
		checkSecret(t, extremeScalar(rng), SecretBaseMul(extremeScalar(rng)))
		checkSecret(t, extremeScalar(rng), MulSmallVartime(uint32(rng.IntN(20)), generator))
	}
}

// TestECDHRefusesWeakInputs covers inputs that only a bug can produce: a key from them would be guessable, or would
// reveal the secret modulo a small number.
func TestECDHRefusesWeakInputs(t *testing.T) {
	for name, ecdh := range map[string]func(){
		"the secret 0":          func() { ECDH(Scalar{}, generator) },
		"the point at infinity": func() { ECDH(benchScalar, Point{}) },
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if recover() == nil {
					t.Errorf("ECDH with %s returned a key, want a panic", name)
				}
			}()
			ecdh()
		})
	}
}
