package member

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// A resumeCounter counts how often the member looks for a vote to resume.
type resumeCounter struct {
	noExtension
	calls *atomic.Int64
}

func (c resumeCounter) IsResume(Change) bool {
	c.calls.Add(1)
	return false
}

// TestSigningDoesNotScanTheProposals checks that a member only looks for votes to take back after an entry. A faulty
// member chooses how many proposals are open, and signing with an ordinary key doesn't use the log.
func TestSigningDoesNotScanTheProposals(t *testing.T) {
	var calls atomic.Int64
	configure := func(cfg *LoopConfig) { cfg.Extension = resumeCounter{calls: &calls} }

	inFederationWith(t, nil, configure, func(t *testing.T, f *federation) {
		alice := f.nodes[0]
		f.each(f.nodes[:4], func(ctx context.Context, n *testNode) error {
			_, err := n.Keys().Ensure(ctx, "key", KeySpec{})
			return err
		})
		brief, cancel := context.WithTimeout(f.context(), time.Second)
		defer cancel()
		_, _ = alice.Keys().Ensure(brief, "other", KeySpec{}) // It times out, and leaves her vote open.
		f.pass()
		calls.Store(0)

		payload := signer.Payload{Kind: signer.BIP322, Data: []byte("hello")}
		must.Get(alice.Signing().Request(f.context(), signer.RequestParams{Key: "key", Payload: payload}))
		f.pass()

		if got := calls.Load(); got != 0 {
			t.Errorf("IsResume was called %d times, want 0", got)
		}
	})
}
