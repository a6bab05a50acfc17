//go:build !exponents

package bitcoin

import (
	"crypto/sha256"
	"math/big"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"
)

func TestCurveCheckAgreesWithTheSquareRoot(t *testing.T) {
	prime := btcec.Params().P
	var numbers []*big.Int
	for i := range 256 {
		hash := sha256.Sum256([]byte{byte(i)})
		random, small := new(big.Int).SetBytes(hash[:]), big.NewInt(int64(i))
		numbers = append(numbers, random, small, new(big.Int).Sub(prime, small), new(big.Int).Add(prime, small),
			new(big.Int).Lsh(new(big.Int).Rsh(random, uint(i)), uint(i)), new(big.Int).Rsh(random, uint(i)))
	}
	for _, n := range numbers {
		x := [32]byte(n.FillBytes(make([]byte, 32)))
		if _, err := schnorr.ParsePubKey(x[:]); onCurve(x[:]) != (err == nil) {
			t.Errorf("onCurve(%x) = %t, but parsing it gives %v", x, onCurve(x[:]), err)
		}
		if want := big.Jacobi(n, prime) >= 0; n.Cmp(prime) < 0 && isSquare(&x) != want {
			t.Errorf("isSquare(%x) = %t, want %t", x, !want, want)
		}
	}
}
