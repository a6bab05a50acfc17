//go:build legacy

package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
)

var graphSeeds = flag.Int("graphseeds", 0, "how many seeds TestGraphs runs on each graph")

// TestGraphs runs worlds in which most members have no connection with each other, and
// faulty ones forward wrongly: all that holds otherwise holds there.
//
//	go test ./internal/legacy/sim -run '^TestGraphs$' -graphseeds=200 -timeout=0 -v
func TestGraphs(t *testing.T) {
	if *graphSeeds == 0 {
		t.Skip("no -graphseeds")
	}
	for _, graph := range graphs {
		t.Run(graph, func(t *testing.T) {
			var group sync.WaitGroup
			work := make(chan uint64)
			var mutex sync.Mutex
			sum := newSummary()
			for range 2 {
				group.Go(func() {
					for seed := range work {
						knobs := "Graph=" + graph
						if rand.New(rand.NewPCG(seed, 1)).IntN(2) == 0 {
							knobs += ",N=5,T=3" // the usual size; others are drawn
						}
						r := Run(seed, Options{Knobs: knobs})
						differs := ""
						if seed%8 == 1 {
							differs = difference(seed, knobs, r.Hash)
						}
						mutex.Lock()
						sum.add(&r)
						if r.Err != nil {
							t.Errorf("seed %d: %v\nknobs %v\n  %s", seed, r.Err, r.Knobs, command(seed, knobs))
						}
						if differs != "" {
							t.Errorf("seed %d is not deterministic: %s", seed, differs)
						}
						mutex.Unlock()
					}
				})
			}
			for seed := range uint64(*graphSeeds) {
				work <- *start + seed
			}
			close(work)
			group.Wait()
			t.Logf("%s", sum)
		})
	}
}

// Each kind of faulty forwarder, in a graph that stays connected without it: keys and
// payouts come about, and nobody honest is named.
func TestForwarders(t *testing.T) {
	if !*full {
		t.Skip("takes long; -full runs it")
	}
	for i, kind := range forwarders {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			knobs := fmt.Sprintf("%s,Graph=%s,N=5,Early=true,Adversaries=%s", small, []string{"ring", "random"}[i%2], kind)
			if r := Run(1, Options{Knobs: knobs}); r.Err != nil || len(r.Stats.Excuses) > 0 {
				t.Errorf("%v %v\nknobs %v\n  %s", r.Err, r.Stats.Excuses, r.Knobs, command(1, knobs))
			}
		})
	}
}

// The graphs are what they are called, and random ones survive their faulty members.
func TestGraphShapes(t *testing.T) {
	for _, r := range []struct {
		graph    string
		links    int
		survives int // as many of five may go, at least
	}{{"line", 4, 0}, {"ring", 5, 1}, {"star", 4, 0}, {"mesh", 10, 3}} {
		w := &world{seed: 7, knobs: Knobs{N: 5, Graph: r.graph}}
		g := w.graph()
		if got := countLinks(g); got != r.links || !survives(g, r.survives) || r.survives < 3 && survives(g, r.survives+1) {
			t.Errorf("%s: %d links", r.graph, got)
		}
	}
	for seed := range uint64(50) {
		w := &world{seed: seed, knobs: Knobs{N: 7, Graph: "random", Adversaries: "dropper+linkliar"}}
		if g := w.graph(); !survives(g, 2) || countLinks(g) == 21 {
			t.Errorf("seed %d: %d links", seed, countLinks(g))
		}
	}
}

func countLinks(g [][]bool) (links int) {
	for i := range g {
		for j := range i {
			if g[i][j] {
				links++
			}
		}
	}
	return links
}
