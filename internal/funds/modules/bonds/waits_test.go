package bonds_test

import (
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
)

// TestWaitShowsWhyEndorsingFailed checks rule bonds-11.
func TestWaitShowsWhyEndorsingFailed(t *testing.T) {
	w := newWorld(t, 2)
	for _, m := range w.Members {
		w.deposit(m)
		m.Secrets.Host.Wipe()
	}

	w.mine(bond.Confirmations) // The first bond transaction begins.
	w.mine(1)

	wait := w.wantWait(bonds.WaitEndorsements, true, "without host keys")
	if !strings.Contains(wait.Until, "failed to sign") {
		t.Errorf("the bonds wait until %q, want the signing error", wait.Until)
	}
}
