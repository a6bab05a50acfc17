package chainstate

import (
	"testing"

	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols/module"
)

// NewStandIns is set by the external tests, because package standin imports this one.
var NewStandIns func(live *[]keys.Key, chain *Module) (ring, user module.Module)

// ShrinkObservations limits an observation to two blocks without transactions, and splits any other block into parts.
// It changes globals, so the test must not be parallel.
func ShrinkObservations(t testing.TB) {
	recording.Discard(t)
	normalBatch, normalPayload := maxBatch, maxPayload
	maxBatch = 2
	maxPayload = 130
	t.Cleanup(func() {
		maxBatch = normalBatch
		maxPayload = normalPayload
	})
}
