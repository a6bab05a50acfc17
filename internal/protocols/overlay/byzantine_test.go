package overlay

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

// behaviors lists what Byzantine members do with the frames they should forward.
var behaviors = []string{"drop", "tamper", "replay", "delay", "drop half", "mix"}

// corrupt makes a member malicious. It doesn't send anything of its own.
func (w *world) corrupt(i int, behavior string) {
	n := w.nodes[i]
	var kept [][]byte
	n.mangle = func(to int, raw []byte) [][]byte {
		f, err := decode(raw)
		if err != nil {
			w.Fatal(err)
		}
		if f.kind == kindLinkState {
			return [][]byte{raw} // so that the routes lead through it
		}

		behavior := behavior
		if behavior == "mix" {
			behavior = behaviors[w.Rand.IntN(5)]
		}
		switch behavior {
		case "drop":
			return nil
		case "tamper":
			b := bytes.Clone(raw)
			b[w.Rand.IntN(len(b))] ^= 1 << w.Rand.IntN(8)
			return [][]byte{b}
		case "replay":
			kept = append(kept, raw)
			return [][]byte{raw, kept[w.Rand.IntN(len(kept))], kept[0]}
		case "delay":
			w.After(3000+protocols.Time(w.Rand.IntN(2000)), to, func() { w.step(i, to, raw) })
			return nil
		default:
			if w.Rand.IntN(2) == 0 {
				return nil
			}
			return [][]byte{raw}
		}
	}
}

// claimAllLinks makes the Byzantine members claim links to all members.
func (w *world) claimAllLinks(byzantine []int) {
	for _, i := range byzantine {
		var links []link
		for j := range w.nodes {
			if j != i {
				links = append(links, link{uint16(j), 1})
			}
		}
		body := encodeLinks(links)
		for j := range w.nodes {
			if w.edges[edgeOf(i, j)] && j != i {
				raw := w.frame(i, frame{kind: kindLinkState, dst: allMembers, incarnation: 5, seq: 1, body: body})
				w.fly(i, j, raw)
			}
		}
	}
}

// randomGraph connects the members so that each has about degree neighbors.
func (w *world) randomGraph(degree int) {
	n := len(w.nodes)
	for i := range n {
		w.connect(i, (i+1)%n)
	}
	for range n * (degree - 2) / 2 {
		a, b := w.Rand.IntN(n), w.Rand.IntN(n)
		if a != b && !w.edges[edgeOf(a, b)] {
			w.connect(a, b)
		}
	}
}

// honestPath reports whether a path of honest members connects two members.
func (w *world) honestPath(from, to int, bad map[int]bool) (connected bool) {
	g := make(graph, len(w.nodes))
	for e := range w.edges {
		if !bad[e[0]] && !bad[e[1]] {
			g[e[0]] = append(g[e[0]], link{uint16(e[1]), 1})
			g[e[1]] = append(g[e[1]], link{uint16(e[0]), 1})
		}
	}
	return g.connected(from, to, 0)
}

// Whatever b Byzantine members do with frames and claim about links:
//
//   - a flood reaches every member to which a path of honest members exists;
//   - one of b+1 disjoint routes in the sender's view delivers the frame;
//   - no honest member is blamed, and no member delivers a body that was not sent.
func TestByzantineForwarders(t *testing.T) {
	runs := level.Pick(1, 4, 40)
	var flooded, routed int
	for run := range runs {
		for _, behavior := range behaviors {
			w := newWorld(t, uint64(run), 10)
			w.randomGraph(3 + run%4)
			b := 1 + run%3
			bad := map[int]bool{}
			var byzantine []int
			for _, i := range w.Rand.Perm(len(w.nodes))[:b] {
				bad[i] = true
				byzantine = append(byzantine, i)
				w.corrupt(i, behavior)
			}

			for _, n := range w.nodes {
				n.cfg.Faulty = b
			}
			w.Run(2_000)
			if run%2 == 0 {
				w.claimAllLinks(byzantine)
			}
			w.Run(20_000)

			for pair := range 6 {
				from, to := w.Rand.IntN(10), w.Rand.IntN(10)
				if from == to || bad[from] || bad[to] {
					continue
				}

				r, _ := w.nodes[from].Route(id(to))
				for try := 1; try <= 2; try++ {
					body := fmt.Sprint("pair ", pair, " try ", try)
					w.send(from, to, body, try)
					w.Run(10_000)
					got := w.arrived(to, from, body)
					switch {
					case try == 1 && r.Disjoint > b:
						routed++
						if got == 0 {
							t.Fatalf("run %d, %s: %d disjoint routes for %d malicious members, and it did not arrive",
								run, behavior, r.Disjoint, b)
						}
					case try == 2 && w.honestPath(from, to, bad):
						flooded++
						if got == 0 {
							t.Fatalf("run %d, %s: a flood did not arrive", run, behavior)
						}
					}
				}
			}

			// Only Byzantine members may have been blamed.
			for _, f := range w.faults {
				var who, culprit int
				var kind string
				if n, err := fmt.Sscanf(f, "%d blames member %d: %s", &who, &culprit, &kind); n != 3 || err != nil {
					t.Fatal(f)
				}
				if !bad[culprit] {
					t.Fatalf("run %d, %s: %s", run, behavior, f)
				}
			}
		}
	}

	if flooded < runs || routed < runs {
		t.Errorf("only %d floods and %d sends over disjoint routes", flooded, routed)
	}
	t.Logf("%d floods, %d sends over disjoint routes", flooded, routed)
}
