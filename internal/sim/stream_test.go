package sim

import (
	"fmt"
	"testing"
)

// TestStreamsAreIndependent stands in for a fix by making the other parties draw more.
func TestStreamsAreIndependent(t *testing.T) {
	t.Parallel()
	choices := func(change func(w *World)) string {
		w := New(t, Config{Seed: 1, Founders: 4})
		change(w)
		w.Settle()
		return fmt.Sprint(w.randomBytes(8), w.addNode().ID)
	}
	want := choices(func(*World) {})

	changes := map[string]func(w *World){
		"more frames": func(w *World) { w.Cut(w.Nodes[0], w.Nodes[1], Second) },
		"an attack":   func(w *World) { w.Corrupt(w.Nodes[0], AddRandomOps, SendSelectively, Replay) },
		"a crash": func(w *World) {
			w.Nodes[0].Crash()
			w.Nodes[0].Start()
		},
	}
	for name, change := range changes {
		if got := choices(change); got != want {
			t.Errorf("after %s, the scenario chose %s, want %s", name, got, want)
		}
	}
}
