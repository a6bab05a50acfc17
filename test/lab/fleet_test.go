package lab

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

// These are the ways a Byzantine member can treat its outgoing frames. It doesn't take part in the broadcast.
var behaviors = []struct {
	name string
	rig  func(f *fleet, v int, rng *rand.Rand)
	// loses is true if the member never forwards frames, as if it were absent.
	loses bool
}{
	{"drop", func(f *fleet, v int, _ *rand.Rand) { f.interfere[v] = dropping }, true},
	{"tamper", func(f *fleet, v int, rng *rand.Rand) {
		f.interfere[v] = func(_ int, raw []byte) [][]byte {
			if isLinkState(raw) {
				return [][]byte{raw}
			}
			raw = bytes.Clone(raw)
			raw[rng.IntN(len(raw))] ^= 1 << rng.IntN(8)
			return [][]byte{raw}
		}
	}, true},
	{"drop half", func(f *fleet, v int, rng *rand.Rand) {
		f.interfere[v] = func(to int, raw []byte) [][]byte {
			if rng.IntN(2) == 0 {
				return dropping(to, raw)
			}
			return [][]byte{raw}
		}
	}, false},
	{"replay", func(f *fleet, v int, rng *rand.Rand) {
		var old [][]byte
		f.interfere[v] = func(_ int, raw []byte) [][]byte {
			out := [][]byte{raw, raw}
			if len(old) > 0 {
				out = append(out, old[rng.IntN(len(old))])
			}
			if len(old) < 200 {
				old = append(old, bytes.Clone(raw))
			}
			return out
		}
	}, false},
	{"delay", func(f *fleet, v int, rng *rand.Rand) {
		f.interfere[v] = func(to int, raw []byte) [][]byte {
			raw = bytes.Clone(raw)
			f.after(protocols.Time(3_000+rng.IntN(2_000)), func() { f.carry(v, to, raw) })
			return nil
		}
	}, false},
	{"turn", func(f *fleet, v int, _ *rand.Rand) { // forwards correctly at first, and misbehaves later
		from := f.Now + 20_050
		f.interfere[v] = func(to int, raw []byte) [][]byte {
			if f.Now >= from {
				return dropping(to, raw)
			}
			return [][]byte{raw}
		}
	}, true},
	{"false link", func(f *fleet, v int, _ *rand.Rand) {
		for w := range f.g.size() {
			if w != v {
				f.link(v, w, true)
			}
		}
		f.interfere[v] = dropping
	}, true},
}

// Bracha's broadcast runs over Byzantine forwarders. On any graph, members deliver only the message that was sent,
// and no honest member is blamed. If the honest members are connected, they all deliver.
func TestBroadcastOverByzantineForwarders(t *testing.T) {
	level.Need(t, level.CI)
	const n, b = 7, 2
	graphs := []struct {
		name string
		make func(rng *rand.Rand) graph
	}{
		{"C7(1,2)", func(*rand.Rand) graph { return ring(n, 2) }},
		{"ring", func(*rand.Rand) graph { return ring(n, 1) }},
		{"random", func(rng *rand.Rand) graph { return randomGraph(n, 3, rng) }},
	}
	seeds := level.Pick[uint64](2, 2, 40)

	for _, kind := range behaviors {
		t.Run(kind.name, func(t *testing.T) {
			t.Parallel()
			var connectedRuns, cutRuns, blamed int
			for seed := range seeds {
				for _, graph := range graphs {
					rng := rand.New(seeded(seed, kind.name, graph.name))
					g := graph.make(rng)
					order := rng.Perm(n)
					faulty := make([]bool, n)
					f := newFleet(g, seed, 0)
					f.loss = 0.02
					for _, v := range order[:b] {
						faulty[v] = true
						f.nodes[v].mute = true
						kind.rig(f, v, rng)
					}

					dealer := order[b]
					connected := true
					reach := g.component(dealer, faulty)
					for v := range n {
						connected = connected && (faulty[v] || reach[v])
					}

					f.run(20_000, nil)
					f.meet()
					f.nodes[dealer].broadcast("topic", []byte("the payload"))
					key := string(memberID(dealer)) + "topic"
					done := func() bool {
						for _, v := range order[b:] {
							if f.nodes[v].delivered[key] == nil {
								return false
							}
						}
						return true
					}
					limit := protocols.Time(300_000) // members are congested, so floods have the small budget
					if !connected {
						limit = 30_000
					}
					all := f.run(limit, done)

					where := fmt.Sprintf("%s, seed %d, faulty %v", graph.name, seed, order[:b])
					if connected && !all {
						t.Errorf("%s: the honest members were connected, but not all of them delivered", where)
					}
					if connected {
						connectedRuns++
					} else {
						cutRuns++
						if all && kind.loses {
							t.Errorf("%s: delivered across a cut", where)
						}
					}

					for v, node := range f.nodes {
						for k, payload := range node.delivered {
							if k != key || string(payload) != "the payload" {
								t.Errorf("%s: %d delivered %q", where, v, payload)
							}
						}
					}

					for _, fault := range f.faults {
						switch {
						case !faulty[fault.by] && !faulty[fault.culprit]:
							t.Errorf("%s: %d blamed honest %d: %s", where, fault.by, fault.culprit, fault.kind)
						case !faulty[fault.by]:
							blamed++
						}
					}
				}
			}

			t.Logf("%d connected runs, %d cut runs, %d faults by Byzantine members", connectedRuns, cutRuns, blamed)
			if connectedRuns == 0 || (seeds >= 40 && cutRuns == 0) {
				t.Errorf("%d runs were connected and %d were cut, want both kinds", connectedRuns, cutRuns)
			}
			if kind.name == "tamper" && blamed == 0 {
				t.Error("no member was blamed for the modified frames")
			}
		})
	}
}
