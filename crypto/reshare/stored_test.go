//go:build !toygroup

package reshare

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestStoredAnswerVectors pins the encodings and hash tags of the RFC 9591 suites, which the independent vectors do not
// cover. The hashes are what this package computed when it was written. A change would make stored records unreadable.
func TestStoredAnswerVectors(t *testing.T) {
	for suite, want := range map[Suite]string{
		rfc9591.Ed25519:      "8e1975955b5d6edc0817f2d09ebad539b97f63224e476ba0f04b7d338947228f",
		rfc9591.Ristretto255: "37512f8abb60c9839a62aac67382ae032e53f8e947cff35ac62b95c9dd89d018",
		rfc9591.P256:         "47ad70dc8aef0724d9be9d1f2d00871f4e4226530e4b31e941e51fab198fef10",
		rfc9591.Secp256k1:    "60f0ec3537934376408caae4fd36f891e8b4ddfbb1d63939f63c31c9f8beace3",
	} {
		h := newHandover(suite)
		record := h.record(must.Get(h.Combine(h.dealings(0, 2))))
		if got := fmt.Sprintf("%x", sha256.Sum256(record)); got != want {
			t.Errorf("SHA-256 of the %v record = %s, want %s", suite, got, want)
		}
	}
}
