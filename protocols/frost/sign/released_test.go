package sign

import (
	"os"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

// A coordinator can keep an honest member's attestation forever, and present it as a proof after an upgrade. A release
// that verifies partial signatures differently, as under a new draft of BIP 445, must therefore refuse the attestations
// of earlier releases; see docs/development/releasing.md. Each file holds a correct answer in the form of a proof, and
// must never be recorded again.
func TestHonestAnswersOfEarlierReleasesConvictNobody(t *testing.T) {
	for scheme := range keysByScheme(t) {
		proof, err := os.ReadFile("testdata/honest-0.2.0-" + scheme + ".bin")
		must.Do(t, err)
		// The reason shows that the file passes all other checks. It changes with the tag of digestItems.
		const want = "partial signatures are valid"
		if _, err := VerifyProof([32]byte{1}, proof, verifyHost); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: VerifyProof = %v, want an error with %q", scheme, err, want)
		}
	}
}
