//go:build !toygroup

package rfc9591

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"
)

// TestKeyGenerationVectors compares the hash of a whole key generation with a stored answer of this package. The key
// generation is our own, so there is no other source. The test notices a changed tag, suite name or encoding, after
// which existing recovery data would no longer yield its shares.
func TestKeyGenerationVectors(t *testing.T) {
	want := map[Suite]string{
		Ed25519:      "61a187aac8f437742bed964d3510038dd837a849bf51592fd9042930e7d45f12",
		Ristretto255: "1c58ce666627a16752eea7b381373e2f3e8f49559de08b13f14ce3bce9830f4b",
		P256:         "0e4b68b7d5f73fcac781de0b794ff1e225e232db21043e53c92a1d0d3b89eef9",
		Secp256k1:    "ee588919081f5207181d2286ad0c51dcfb9266d68f916f56e99514b58ba0417c",
	}
	eachSuite(t, func(t *testing.T, suite Suite) {
		f := newFixture(t, suite, 2, 3)
		dealings := f.dealAll(t)
		transcript := slices.Concat(append(dealings, f.certify(t, dealings))...)
		if got := fmt.Sprintf("%x", sha256.Sum256(transcript)); got != want[suite] {
			t.Errorf("SHA-256 of the dealings and the recovery data is %s, want %s", got, want[suite])
		}
	})
}
