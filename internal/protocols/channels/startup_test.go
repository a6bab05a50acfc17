package channels

import (
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

// TestStartupDelaysForwarding checks when node 0 of 100 first uses the overlay.
func TestStartupDelaysForwarding(t *testing.T) {
	level.Need(t, level.CI)
	const n, f, quiet = 100, 33, 4 * 99 * 99
	// link adds unresponsive links, pausing before each one.
	link := func(w *network, count int, pause protocols.Time) {
		for i := range count {
			w.run(pause).link(0, 2+i)
		}
	}

	forward := func(w *network, count int) {
		link(w, count, 0)
		for i := range 2 * count {
			w.handle(0, w.nodes[0].Step(w.now, w.id(2+i/2), protocols.Overlay, []byte{0}))
		}
	}

	tests := []struct {
		name   string
		events func(w *network)
		want   protocols.Time
	}{
		{"all links come", func(w *network) { link(w, n-2, 20) }, (n - 2) * 20},
		{"one link is missing", func(w *network) { link(w, n-3, 20) }, (n-3)*20 + quiet},
		{"a peer reconnects", func(w *network) {
			link(w, 1, 0)
			link(w, 1, quiet/2)
		}, quiet},
		{"a node outside the roster connects", func(w *network) { w.run(quiet/2).link(0, n) }, quiet},
		{"peers connect one at a time", func(w *network) { link(w, 12, quiet-1) }, 10 * quiet},
		{"f neighbors forward", func(w *network) { forward(w, f) }, quiet},
		{"f+1 neighbors forward", func(w *network) { forward(w, f+1) }, joinDelay},
		{"a link comes after the end", func(w *network) {
			forward(w, f+1)
			w.link(0, n-1)
		}, joinDelay},
	}

	for _, c := range tests {
		t.Run(c.name, func(t *testing.T) {
			w := newNetwork(t, n+1, nil, upTo(n))
			for i := 2; i <= n; i++ {
				w.kill(i)
			}
			w.advance(0, 1)
			w.advance(1, 1)

			got := protocols.Never
			w.tamper = func(f frame) []frame {
				if f.from == 0 && f.protocol == protocols.Overlay {
					got = min(got, w.now)
				}
				if f.to > 1 {
					return nil
				}
				return []frame{f}
			}

			c.events(w.link(0, 1))
			w.run(c.want + second)
			if got != c.want {
				t.Errorf("the first frame of the overlay left at %d ms, want %d ms", got, c.want)
			}
		})
	}
}
