package treasury

import (
	"os"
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
// be parallel. It does nothing while logs are being recorded, because they're replayed with the real size.
func ShrinkVolumes(t testing.TB) {
	if os.Getenv("FROSTFED_TEST_LOGS") != "" {
		return
	}

	normal := volumeSize
	volumeSize = 300
	t.Cleanup(func() { volumeSize = normal })
}

// Archive returns the number of volumes, and the size of the ended payouts that aren't in one yet.
func (m *Module) Archive() (volumes, endedSize int) {
	return len(m.payouts.volumes), m.payouts.endedSize
}
