package channels

import (
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

// In a full mesh, link states never need to be forwarded, however slowly a new roster spreads.
func TestSlowRosterChangeInAFullMeshIsCheap(t *testing.T) {
	level.Need(t, level.CI)
	const n = 16
	w := newNetwork(t, n+1, upTo(n))
	w.kill(n)
	for i := range n {
		for j := range i {
			w.link(i, j)
		}
	}
	w.run(2 * second)

	frames := 0
	w.tamper = func(f frame) []frame {
		if f.protocol == protocols.Overlay {
			frames++
		}
		return []frame{f}
	}
	roster := xslices.Map(w.nodes, func(nd *node) Peer { return nd.card })
	for i := range n {
		w.handle(i, w.nodes[i].SetRoster(w.now, roster))
		w.run(20 * second / n)
	}
	w.run(5*second).wantConnected(second, upTo(n)...)

	// Each link carries the first link state and its repetitions, of both rosters.
	if got, want := frames/n, 7*(n-1); got > want {
		t.Errorf("each node received %d frames of the overlay, want at most %d", got, want)
	}
	t.Logf("%d frames for each of %d nodes", frames/n, n)
}
