package agree

import (
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

// TestCost prints what one entry of 216 bytes costs when all is well, over all members,
// and holds the formulas that doc.go states.
func TestCost(t *testing.T) {
	t.Log("  n  messages      bytes  signatures checked by each")
	for _, n := range []int{4, 7, 16, 50, 100} {
		w := newWorld(t, 1, n)
		w.delay = 1
		w.start()
		w.Run(1000)
		for range 48 {
			w.commands = append(w.commands, uint32(len(w.commands)+1))
		}
		w.frames, w.bytes = 0, 0
		checks := 0
		for _, x := range w.nodes {
			x.checks = 0
		}
		for _, x := range w.nodes {
			x.known = w.commands
			x.tick()
		}
		w.Run(1000)
		w.wantAll()
		for _, x := range w.nodes {
			checks = max(checks, x.checks)
		}
		t.Logf("%3d  %8d  %9d  %d", n, w.frames, w.bytes, checks)
		if want := (n - 1) * 2 * n; w.frames != want {
			t.Errorf("n=%d: %d messages, want %d", n, w.frames, want)
		}
		if most := 2 * protocols.EchoQuorum(n); checks > most {
			t.Errorf("n=%d: %d signatures checked, want at most %d", n, checks, most)
		}
	}
}
