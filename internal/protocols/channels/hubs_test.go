package channels

import (
	"fmt"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

// isForwarded reports whether a frame belongs to the overlay, and is not a link state.
func (f frame) isForwarded() bool {
	const kindOffset, kindLinkState = 1, 2
	return f.protocol == protocols.Overlay && f.body[kindOffset] != kindLinkState
}

// isRouted reports whether a frame belongs to the overlay, and follows a route.
func (f frame) isRouted() bool {
	const kindOffset, kindRouted, kindRoutedSalvage = 1, 0, 6
	if f.protocol != protocols.Overlay {
		return false
	}
	return f.body[kindOffset] == kindRouted || f.body[kindOffset] == kindRoutedSalvage
}

// isFloodedSalvage reports whether a frame is of the one kind that the proof of delivery relies on.
func (f frame) isFloodedSalvage() bool {
	const kindOffset, kindFloodSalvage = 1, 7
	return f.protocol == protocols.Overlay && f.body[kindOffset] == kindFloodSalvage
}

// newHubs returns the smallest topology that guarantees an honest route: nodes 0 to f are public, and the others
// connect only to them.
func newHubs(t *testing.T, nodes int, tamper func(frame) []frame) *network {
	w := newNetwork(t, nodes, upTo(nodes))
	w.tamper = tamper
	eachPair(upTo(nodes), func(i, j int) {
		if i < j && i <= protocols.MaxFaulty(nodes) {
			w.link(i, j)
		}
	})
	return w
}

// exchange sends a message between every pair of the nodes, and calls step until they've all arrived.
func (w *network) exchange(nodes []int, size int, within protocols.Time, step func()) {
	w.Helper()
	start := w.now
	eachPair(nodes, func(i, j int) {
		w.nodes[j].inbox[i] = nil
		w.send(i, j, protocols.Module, strings.Repeat(".", size))
	})

	for {
		step()
		missing := 0
		eachPair(nodes, func(i, j int) { missing += 1 - w.received(i, j) })
		if missing == 0 {
			w.Logf("the messages took %d s", (w.now-start)/second)
			return
		}
		if w.now >= start+within {
			w.Fatalf("%d messages are missing after %d s, want none", missing, within/second)
		}
	}
}

// All hubs but one stop forwarding, and the honest one is a little further away. The honest nodes exchange rounds of
// messages, as in a key generation.
func TestOneHonestHubIsEnough(t *testing.T) {
	level.Need(t, level.CI)
	tests := []struct{ nodes, size int }{{13, 5000}, {16, 200}, {13, 200}, {16, 5000}, {10, 200}, {10, 5000}}

	for _, test := range tests[:level.Pick(1, 1, len(tests))] {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			honestHub := protocols.MaxFaulty(test.nodes)
			isAttacking := false
			w := newHubs(t, test.nodes, func(f frame) []frame {
				if isAttacking && f.to < honestHub && f.isForwarded() {
					return nil
				}
				if f.from == honestHub || f.to == honestHub {
					f.at += 60
				}
				return []frame{f}
			})
			w.run(3 * minute)
			w.wantConnected(5*second, upTo(test.nodes)...)

			isAttacking = true
			for range 3 {
				w.exchange(upTo(test.nodes)[honestHub:], test.size, 2*minute, func() { w.run(second) })
			}
			w.wantFaultsOnlyOf()
		})
	}
}

// On slow links the honest route also misses timeouts, so senders keep returning to the faulty hubs.
func TestOneHonestHubIsEnoughOnSlowLinks(t *testing.T) {
	level.Need(t, level.Long)
	const step = 50
	tests := []struct {
		nodes    int
		size     int
		rate     int // bandwidth of each uplink, in kB/s
		hopDelay protocols.Time
		within   protocols.Time
	}{
		{nodes: 4, size: 10_000, rate: 8, hopDelay: 1_600, within: 3 * minute},
		{nodes: 7, size: 10_000, rate: 32, within: 3 * minute},
		{nodes: 7, size: 10_000, rate: 125, hopDelay: 400, within: 3 * minute},
		{nodes: 7, size: 10_000, rate: 32, hopDelay: 1_600, within: 20 * minute},
		{nodes: 10, size: 5_000, rate: 125, within: 3 * minute},
	}

	for _, test := range tests {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			honestHub := protocols.MaxFaulty(test.nodes)
			w := newHubs(t, test.nodes, func(f frame) []frame {
				f.at += test.hopDelay
				return []frame{f}
			})
			w.run(4 * minute)

			uplinks := make([]uplink, test.nodes)
			w.tamper = func(f frame) []frame {
				if f.to >= honestHub || !f.isForwarded() {
					uplinks[f.from].push(f)
				}
				return nil
			}
			carry := func() {
				for i := range uplinks {
					for _, f := range uplinks[i].pop(test.rate*step, func(int) bool { return true }) {
						f.at = w.now + latency + test.hopDelay
						w.inFlight = append(w.inFlight, f)
					}
				}
				w.run(step)
			}
			for range 3 {
				w.exchange(upTo(test.nodes)[honestHub:], test.size, test.within, carry)
			}
		})
	}
}
