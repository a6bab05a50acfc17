package treasury

import (
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/testutil/recording"
)

// RejectNewPayments makes the wallet reject every new payment, by demanding a conflict input that none of them spends.
// It changes a global, so the test must not be parallel. It returns a function that undoes the change.
func RejectNewPayments(t testing.TB) (undo func()) {
	recording.Discard(t)
	terms.Conflict = wire.OutPoint{Index: 1}
	undo = func() { terms.Conflict = wire.OutPoint{} }
	t.Cleanup(undo)
	return undo
}

// ShrinkVolumes makes the treasury archive its ended payouts a few at a time. It changes a global, so the test must not
// be parallel.
func ShrinkVolumes(t testing.TB) {
	recording.Discard(t)
	normal := volumeSize
	volumeSize = 300
	t.Cleanup(func() { volumeSize = normal })
}
