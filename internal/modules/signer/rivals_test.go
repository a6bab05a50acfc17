package signer

import (
	"testing"

	"github.com/frostfed/frostfed/protocols/module"
)

// TestReasonHidesNoUnknownRival checks rule G21.
func TestReasonHidesNoUnknownRival(t *testing.T) {
	approved := make(map[module.Hash]int)
	var digests []module.Hash
	for count := 1; count <= maxNamedRivals+1; count++ {
		digest := module.Hash{byte(count)}
		approved[digest] = 1
		digests = append(digests, digest)

		reason := rivalReason(approved)

		if len(reason) > MaxReason {
			t.Errorf("the reason for %d rivals has %d bytes, and would be cut off", count, len(reason))
		}
		if !NamesRival(reason, digests[1:]) {
			t.Errorf("%q hides the one unknown rival of %d", reason, count)
		}
		if got, want := NamesRival(reason, digests), count > maxNamedRivals; got != want {
			t.Errorf("with %d known rivals, NamesRival = %t, want %t", count, got, want)
		}
	}
}
