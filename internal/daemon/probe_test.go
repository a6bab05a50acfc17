package daemon

import (
	"context"
	"errors"
	"testing"
	"time"
)

func TestProbeNeedsVotesAndNotOnlyConnections(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		f.must(f.nodes[0].Probe(f.context()))
		mute := func(isMute bool) {
			for _, n := range f.nodes[2:4] {
				n.set(func() { n.isMute = isMute })
			}
		}
		mute(true)
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			err := f.nodes[0].Probe(ctx)
			if cancel(); !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("Probe while two of four members do not vote = %v, want a time-out", err)
			}
		}
		mute(false)
		f.must(f.nodes[0].Probe(f.context()))
	})
}
