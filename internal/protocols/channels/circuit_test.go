package channels

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

const minute = 60 * second

// A pipe carries a slow link's frames in order. Its value is the time when it's next free.
type pipe protocols.Time

// carry returns a frame's arrival time, given a rate in kB/s.
func (p *pipe) carry(f frame, rate int) protocols.Time {
	*p = pipe(max(protocols.Time(*p), f.at) + protocols.Time(len(f.body)/rate))
	return protocols.Time(*p)
}

// A relay returns the arrival time of a frame in one direction of a circuit, or Never.
type relay func(f frame, p *pipe) protocols.Time

func stall(frame, *pipe) protocols.Time { return protocols.Never }

func throttle(rate int) relay {
	return func(f frame, p *pipe) protocols.Time { return p.carry(f, rate) }
}

// passOnly holds back a rejected frame and everything behind it, because a gap would break the encrypted connection.
func passOnly(passes func(frame) bool) relay {
	return func(f frame, p *pipe) protocols.Time {
		if !passes(f) {
			*p = pipe(protocols.Never)
		}
		return max(f.at, protocols.Time(*p))
	}
}

// openCircuit links two nodes through a relay. It replaces an earlier circuit, whose frames are lost.
func (w *network) openCircuit(a, b int) {
	w.setLink(a, b, false)
	w.inFlight = slices.DeleteFunc(w.inFlight, func(f frame) bool { return f.ends() == [2]int{a, b} })
	w.setLink(a, b, true)
	eachPair([]int{a, b}, func(i, j int) { w.handle(i, w.nodes[i].SetRelayed(w.now, w.id(j), true)) })
}

func (f frame) ends() [2]int { return [2]int{min(f.from, f.to), max(f.from, f.to)} }

// Node 0 sends to node 1, and each message must arrive within a minute, once and in order.
func TestHonestRouteTakesOverFromACircuit(t *testing.T) {
	level.Need(t, level.CI)
	const begin = 30 * second
	small := passOnly(func(f frame) bool { return len(f.body) < 100 })
	relays := []struct {
		name       string
		relay      relay
		early      bool           // it misbehaves before the nodes have exchanged link states
		again      bool           // it then behaves until it's trusted again, and repeats the attack
		resetEvery protocols.Time // 0 means never
		hop        protocols.Time // the extra delay of each honest link
	}{
		{name: "stalls", relay: stall},
		{name: "never carries", relay: stall, early: true},
		{name: "passes only at first", relay: passOnly(func(f frame) bool { return f.at < second }), early: true},
		{name: "passes 1 kB a second", relay: throttle(1)},
		{name: "passes 3 kB a second", relay: throttle(3)},
		{name: "passes small frames", relay: small},
		{name: "passes only outbound frames", relay: passOnly(func(f frame) bool { return f.from == 0 || f.to == 1 })},
		{name: "passes only return frames", relay: passOnly(func(f frame) bool { return f.from == 1 || f.to == 0 })},
		{name: "delays", relay: func(f frame, _ *pipe) protocols.Time { return f.at + 70*second }},
		{name: "stalls and resets", relay: stall, resetEvery: second},
		{name: "trickles and resets", relay: throttle(1), resetEvery: 9 * second},
		{name: "passes small frames and resets", relay: small, resetEvery: 5 * second},
		{name: "regains trust", relay: stall, again: true},
		{name: "passes 8 kB a second beside a far route", relay: throttle(8), hop: 55},
		{name: "passes 3 kB a second beside a very far route", relay: throttle(3), hop: 330},
		{name: "delays a little", relay: func(f frame, _ *pipe) protocols.Time { return f.at + behindAfter/2 - 250 }},
	}
	graphs := []struct {
		name     string
		nodes    int
		links    []int // nil means honest circuits to node 2
		circuits [][2]int
		faulty   []int // these only forward link states
	}{
		{name: "one circuit", nodes: 3, links: []int{0, 2, 1}, circuits: [][2]int{{0, 1}}},
		{name: "on all short routes", nodes: 4, links: []int{0, 2, 3, 1}, circuits: [][2]int{{0, 1}, {0, 3}, {1, 2}}},
		{name: "beside an honest relay", nodes: 3, circuits: [][2]int{{0, 1}}},
		{name: "inside a route", nodes: 4, links: []int{0, 2, 3, 1}, circuits: [][2]int{{1, 2}}},
		{
			name:     "with an accomplice",
			nodes:    5,
			links:    []int{0, 2, 3, 1, 4, 0},
			circuits: [][2]int{{0, 1}},
			faulty:   []int{4},
		},
	}
	loads := []struct {
		name        string
		count, size int // one message each second
		quiet       bool
	}{{"vote", 1, 200, true}, {"stream", 40, 3_000, false}, {"bulk", 1, 500_000, false}}

	for i, r := range relays {
		for j, g := range graphs {
			for k, load := range loads {
				if (i+j)%len(loads) != k && !level.AtLeast(level.Long) {
					continue // level ci covers all pairs, and level long all cells
				}
				t.Run(r.name+"/"+g.name+"/"+load.name, func(t *testing.T) {
					w := newNetwork(t, g.nodes, upTo(g.nodes)).link(g.links...)
					hostile := r.early
					var pipes [5][5]pipe
					w.tamper = func(f frame) []frame {
						if slices.Contains(g.faulty, f.from) && len(f.body) > 256 {
							return nil
						}
						if hostile && slices.Contains(g.circuits, f.ends()) {
							f.at = r.relay(f, &pipes[f.from][f.to])
						} else {
							f.at += r.hop
						}
						return []frame{f}
					}

					open := func() {
						clear(pipes[:])
						for _, c := range g.circuits {
							w.openCircuit(c[0], c[1])
						}
					}

					attack := func() {
						var sent []string
						hostile = true
						w.nodes[1].inbox[0] = nil
						for s := 0; len(w.nodes[1].inbox[0]) < load.count; s++ {
							if got := len(w.nodes[1].inbox[0]); s-got >= 60 {
								t.Fatalf("message %d didn't arrive within a minute", got)
							}
							if r.resetEvery > 0 && w.now%r.resetEvery == 0 {
								open()
							}
							if s < load.count {
								sent = append(sent, fmt.Sprint(s, strings.Repeat(".", load.size)))
								w.nodes[0].Send(w.now, protocols.Envelope{
									To:       w.id(1),
									Protocol: protocols.Module,
									Body:     []byte(sent[s]),
									Quiet:    load.quiet,
								})
							}
							w.run(second)
						}
						if !slices.Equal(w.nodes[1].inbox[0], sent) {
							t.Fatal("the messages didn't arrive exactly once and in order")
						}
					}

					open()
					if g.links == nil {
						w.openCircuit(0, 2)
						w.openCircuit(1, 2)
					}
					w.run(begin)
					attack()

					if r.again {
						hostile = false
						w.run(avoidFor + minute)
						for _, c := range g.circuits {
							if w.status(c[0], c[1]).Path != Direct || w.nodes[c[0]].peer(w.id(c[1])).isAvoided() {
								t.Fatalf("circuit %v didn't regain trust", c)
							}
						}
						attack()
					}
					w.wantFaultsOnlyOf()
				})
			}
		}
	}
}

// A slow link stays in use and carries each byte once. The exception is a circuit when a route has its own bandwidth: a
// byte may then be sent three times, but the message doesn't arrive any later.
func TestThinLinkThatWorksIsKept(t *testing.T) {
	level.Need(t, level.CI)
	onlyToNode1 := func(f frame) int { return f.to % 2 }
	shared := func(frame) int { return 1 }
	separate := func(f frame) int { return f.to }
	tests := []struct {
		name    string
		relayed bool
		pipeOf  func(frame) int // the pipe that a frame from node 0 goes through, or 0 for none
		route   []int
		hop     protocols.Time // the extra delay of each link
	}{
		{name: "direct, beside a fast route", pipeOf: onlyToNode1, route: []int{0, 2, 1}},
		{name: "without a route", relayed: true, pipeOf: shared, route: []int{2, 1}},
		{name: "the route shares the uplink", relayed: true, pipeOf: shared, route: []int{0, 2, 1}},
		{name: "the route is as thin", relayed: true, pipeOf: separate, route: []int{0, 2, 1}},
		{name: "the route is as thin, and far", relayed: true, pipeOf: separate, route: []int{0, 2, 1}, hop: 330},
	}

	for _, test := range tests {
		for _, rate := range []int{1, 4, 16} {
			t.Run(fmt.Sprint(test.name, "/", rate, " kB a second"), func(t *testing.T) {
				w := newNetwork(t, 3, upTo(3)).link(test.route...).link(0, 1)
				if test.relayed {
					w.openCircuit(0, 1)
				}
				w.run(minute)

				size := 60_000 * rate
				sent := 0
				var pipes [3]pipe
				w.tamper = func(f frame) []frame {
					f.at += test.hop
					if f.from == 0 {
						sent += len(f.body)
						if test.pipeOf(f) > 0 {
							f.at = pipes[test.pipeOf(f)].carry(f, rate)
						}
					}
					return []frame{f}
				}

				w.send(0, 1, protocols.Module, strings.Repeat(".", size))
				w.run(70 * second)

				mayMove := test.relayed && len(test.route) == 3
				if path := w.nodes[0].peer(w.id(1)).path; path != Direct && !mayMove {
					t.Errorf("the path is %v, want direct", path)
				}
				if got := len(w.nodes[1].inbox[0]); got != 1 {
					t.Errorf("%d messages arrived, want 1", got)
				}

				limit := size + size/100 + 32_000
				if strings.Contains(test.name, "as thin") {
					limit = 3 * size
				}
				if sent > limit {
					t.Errorf("node 0 sent %d bytes, want at most %d", sent, limit)
				}
			})
		}
	}
}

func TestBypassEnds(t *testing.T) {
	level.Need(t, level.CI)
	events := map[string]func(w *network){
		"with a direct connection": func(w *network) {
			eachPair(upTo(2), func(i, j int) { w.handle(i, w.nodes[i].SetRelayed(w.now, w.id(j), false)) })
		},
		"if the forwarder passes only small frames": func(w *network) {
			for end := w.now + 2*minute; w.now < end && w.nodes[0].peer(w.id(1)).path == Forwarded; {
				w.run(second)
			}
		},
	}

	for name, event := range events {
		t.Run(name, func(t *testing.T) {
			w := newNetwork(t, 3, upTo(3)).link(0, 2, 1)
			w.openCircuit(0, 1)
			var pipes [2]pipe
			w.run(minute)
			w.tamper = func(f frame) []frame {
				if f.ends() == [2]int{0, 1} {
					f.at = pipes[f.from].carry(f, 4)
				} else if len(f.body) > 8_000 {
					return nil
				}
				return []frame{f}
			}
			wantPath := func(want Path) {
				if got := w.nodes[0].peer(w.id(1)).path; got != want {
					t.Fatalf("the path of node 0 is %v, want %v", got, want)
				}
			}

			w.send(0, 1, protocols.Module, strings.Repeat(".", 600_000))
			w.run(behindAfter + second)
			wantPath(Forwarded)

			event(w)
			wantPath(Direct)

			for s := 0; len(w.run(second).nodes[1].inbox[0]) == 0; s++ {
				if s > 200 { // the link alone needs 150 s
					t.Fatal("the message didn't arrive")
				}
			}
		})
	}
}

// Both ends start sending at random times. The relay stalls and the routes only recover later, so the two ends switch
// paths at different times.
func TestEndsOfACircuitFindEachOther(t *testing.T) {
	for seed := range level.Pick[uint64](1, 6, 30) {
		r := rand.New(rand.NewPCG(seed, 0))
		w := newNetwork(t, 3, upTo(3)).link(0, 2, 1)
		w.openCircuit(0, 1)
		healsAt := 2*minute + protocols.Time(r.IntN(400_000))
		largestPassed := []int{0, 256, 2_000}[seed%3]
		w.run(minute)
		w.tamper = func(f frame) []frame {
			if f.ends() == [2]int{0, 1} || (w.now < healsAt && len(f.body) > largestPassed) {
				return nil
			}
			return []frame{f}
		}

		for i := range 2 {
			w.run(protocols.Time(r.IntN(30_000))).send(i, 1-i, protocols.Module, strings.Repeat(".", 20_000))
		}
		for len(w.nodes[0].inbox[1]) == 0 || len(w.nodes[1].inbox[0]) == 0 {
			w.run(second)
			if w.now > healsAt+3*minute {
				t.Fatalf("seed %d: the messages didn't arrive", seed)
			}
		}
	}
}

// The circuit stalls, and the only route is so slow and busy that no link ever keeps up.
func TestSlowRouteTakesOverInTheEnd(t *testing.T) {
	w := newNetwork(t, 3, upTo(3)).link(0, 2, 1)
	w.openCircuit(0, 1)
	w.run(minute)
	w.tamper = func(f frame) []frame {
		f.at += 4 * second
		if f.ends() == [2]int{0, 1} {
			return nil
		}
		return []frame{f}
	}

	w.send(0, 1, protocols.Module, "vote")
	for len(w.nodes[1].inbox[0]) == 0 {
		if w.now > 15*minute {
			t.Fatal("the message didn't arrive")
		}
		w.send(0, 2, protocols.Log, "busy")
		w.send(1, 2, protocols.Log, "busy")
		w.run(second)
	}
}
