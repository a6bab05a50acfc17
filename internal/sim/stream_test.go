package sim

import (
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/protocols/replica"
)

// TestStreamsAreIndependent stands in for a fix by making the other parties draw more.
func TestStreamsAreIndependent(t *testing.T) {
	t.Parallel()
	choices := func(change func(w *World)) string {
		w := New(t, Config{Seed: 1, Founders: 4})
		w.Settle()
		w.NewKey("k", keys.Bitcoin, keys.Options{})
		w.Settle()
		w.restartStream()
		change(w)
		w.Run(Minute)
		return fmt.Sprint(w.randomBytes(8), w.addNode().ID)
	}
	want := choices(func(*World) {})

	tactics := []Tactic{AddRandomOps, SendSelectively, Replay, SeekFewApprovals}
	changes := map[string]func(w *World){
		"more frames": func(w *World) { w.Cut(w.Nodes[0], w.Nodes[1], Second) },
		"an attack":   func(w *World) { w.Corrupt(w.Nodes[0], tactics...) },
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

// TestFaultsAtEventsIgnoreTheirOrder checks that the faults that follow an event don't depend on other nodes' events.
func TestFaultsAtEventsIgnoreTheirOrder(t *testing.T) {
	t.Parallel()
	doomed := func(order ...int) []string {
		s := &scenario{World: New(t, Config{Seed: 1, Founders: 4})}
		var crashes []string
		for round := range 30 {
			for _, i := range order {
				n := s.Nodes[i]
				s.disturbAtEvent(n, replica.HandedOver{})
				if n.process.isDoomed {
					crashes = append(crashes, fmt.Sprint(n, round, n.process.downtime))
					n.process.isDoomed = false
				}
			}
		}
		return slices.Sorted(slices.Values(crashes))
	}

	want := doomed(0, 1, 2, 3)
	if len(want) == 0 {
		t.Fatal("no event caused a crash")
	}
	if got := doomed(3, 2, 1, 0); !slices.Equal(got, want) {
		t.Errorf("the crashes are %q in reverse order and %q otherwise, want the same ones", got, want)
	}
}
