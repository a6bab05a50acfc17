package member

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestAwaitedRequestsAreNotStored checks rule signer-10 for transient requests.
func TestAwaitedRequestsAreNotStored(t *testing.T) {
	var mu sync.Mutex
	var vote atomic.Int32
	asked := make(map[module.Hash]bool)
	configure := func(cfg *LoopConfig) {
		cfg.Validator = func(_ context.Context, v signer.Validate, _ string) signer.Verdict {
			mu.Lock()
			defer mu.Unlock()
			asked[v.Request.ID] = true
			return signer.Verdict{Vote: signer.Vote(vote.Load())}
		}
	}

	inFederationWith(t, nil, configure, func(t *testing.T, f *federation) {
		n := f.nodes[3]
		p := f.messageRequest([]byte("message"))
		p.Deadline = time.Now().Add(time.Hour).UnixMilli() // so that only the serial number tells requests apart
		sign := func(p signer.RequestParams, v signer.Vote) error {
			vote.Store(int32(v))
			_, err := n.Signing().Sign(f.context(), p)
			return err
		}
		wantListed := func(n *testNode, want string) {
			t.Helper()
			page, _, err := n.Signing().List(f.context(), signer.Query{NewestFirst: true})
			var states []string
			for _, s := range page {
				states = append(states, s.State.String())
			}
			if got := strings.Join(states, " "); err != nil || got != want {
				t.Fatalf("requests = %q, %v; want %q", got, err, want)
			}
		}

		// There are more callers than the quota allows, so some requests are opened from the queue.
		var callers sync.WaitGroup
		for range signer.MaxOpen {
			callers.Go(func() {
				if err := sign(p, signer.Approve); err != nil {
					t.Error(err)
				}
			})
		}
		callers.Wait()
		wantListed(n, "")

		kept := p
		kept.IdempotencyKey = "kept"
		must.Do(t, sign(kept, signer.Approve))
		if sign(p, signer.Refuse) == nil {
			t.Fatal("a refused request was signed")
		}
		wantListed(n, "refused signed")

		// Each restart leaves an open request behind. The others must drop it, and its ID must not be used again.
		for range 3 {
			result := inBackground(func() error { return sign(p, signer.RetryLater) })
			f.pass()
			wantListed(f.nodes[0], "open")
			f.restartLast()
			if _, ok := errors.AsType[*UnknownOutcomeError](<-result); !ok {
				t.Error("the caller wasn't told that the outcome is unknown")
			}
			f.pass()
			wantListed(f.nodes[0], "")
		}
		must.Do(t, sign(kept, signer.Refuse)) // returns the stored signature
		wantListed(n, "refused signed")

		mu.Lock()
		defer mu.Unlock()
		if want := signer.MaxOpen + 5; len(asked) != want {
			t.Errorf("validators saw %d IDs, want %d", len(asked), want)
		}
	})
}
