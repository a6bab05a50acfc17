package sim

import (
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
)

// TestOldKeyProvesReservesDuringItsSweep checks rule signer-24 with a committee that has inherited the key.
func TestOldKeyProvesReservesDuringItsSweep(t *testing.T) {
	level.Need(t, level.CI)
	w := funded(t, Config{Founders: 4}, Funds{})
	w.Rotate()
	w.Until("the sweep begins", Hour, func() bool { return len(w.economy.audit.payments) > 0 })

	proof := w.economy.proveReserves(w.Nodes[0], 0, reachedProofInSweep)

	w.Until("the proof is signed", Minute, func() bool { return proof.isSigned })
	wantSwept(t, w)
}
