package channels

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

func TestRosterChangeSpreadsAlongALine(t *testing.T) {
	level.Need(t, level.CI)
	// Node 5 is admitted, and then node 0 leaves. Each time only one node has decided the entry.
	w := newNetwork(t, 6, upTo(5), upTo(6), upTo(6)[1:]).link(0, 1, 2, 3, 4).run(3 * second)
	w.wantConnected(second, upTo(5)...)

	w.advance(0, 1)
	w.link(4, 5).run(3 * second)
	w.wantConnected(second, upTo(6)...)

	w.advance(3, 2)
	w.run(3*second).wantConnected(second, 1, 2, 3, 4, 5)
	if w.nodes[0].position != 2 || w.nodes[5].up[0] {
		t.Errorf("node 0 is at %d and up for node 5: %t; want 2 and down", w.nodes[0].position, w.nodes[5].up[0])
	}
	w.wantFaultsOnlyOf()
}

func TestNoMessageIsLostOrRepeatedWhileRostersChange(t *testing.T) {
	w := newNetwork(t, 5, upTo(4), upTo(5), upTo(4), upTo(5)).link(0, 1, 2, 3).run(3 * second)
	var want []string
	for k := range 60 {
		if k%20 == 5 {
			w.advance(2, 1+k/20)
		}
		want = append(want, fmt.Sprint(k))
		w.send(0, 1, protocols.Module, want[k])
		w.send(0, 3, protocols.Module, want[k])
		w.run(100)
	}
	w.run(3 * second)
	for _, to := range []int{1, 3} {
		if got := w.nodes[to].inbox[0]; !slices.Equal(got, want) {
			t.Errorf("node %d received %v, want %v", to, got, want)
		}
	}
	if downs := w.nodes[0].downs[1]; downs > 0 {
		t.Errorf("the neighbor was reported down %d times, want never", downs)
	}
}

// Nodes 1 and 2 skip from the first roster to the last, which is equal. Node 0 gets only halfway.
func TestNeighborThatIsStuckHalfwayCatchesUp(t *testing.T) {
	w := newNetwork(t, 4, upTo(3), upTo(4), upTo(3)).link(0, 1, 2).run(3 * second)
	w.advance(1, 2)
	w.advance(2, 2)
	w.advance(0, 1)
	w.run(21*second).wantConnected(second, 0, 1, 2)
}

func TestOfflineNodeCatchesUpFromANeighborThatItDoesNotKnow(t *testing.T) {
	// While node 0 is offline, all other founders are replaced.
	w := newNetwork(t, 5, []int{0, 1, 2}, []int{0, 1, 2, 3}, []int{0, 2, 3}, []int{0, 2, 3, 4}, []int{0, 3, 4})
	w.advance(3, 4)
	w.advance(4, 4)
	w.link(3, 4).run(second).link(0, 4).run(6 * second)
	w.wantConnected(second, 0, 3, 4)
	w.wantFaultsOnlyOf()
}

func TestNeighborOutsideTheRosterCanUseOnlyTheLog(t *testing.T) {
	w := newNetwork(t, 3, upTo(2), upTo(3)).link(1, 2).run(2 * second)
	w.send(2, 1, protocols.Module, "too early")
	w.run(second)
	if got := w.nodes[1].inbox[2]; got != nil {
		t.Fatalf("node 1 received %q from outside its roster, want nothing", got)
	}

	// Both nodes now have the same roster, so only the loss of the message can cause an Up event at node 2.
	ups := w.nodes[2].ups[1]
	w.advance(1, 1)
	w.run(3 * second)
	if w.nodes[2].ups[1] == ups {
		t.Error("the sender got no Up event for its discarded message")
	}
	w.wantConnected(second, 1, 2)
}

func TestNodeOutsideTheRosterIsForgottenWithItsLink(t *testing.T) {
	w := newNetwork(t, 3, upTo(3), upTo(2)).link(0, 1, 2).run(3 * second)
	w.advance(1, 1)
	w.run(second).setLink(1, 2, false)
	w.send(1, 2, protocols.Module, "dropped")
	for _, i := range []int{0, 1} {
		if got := w.nodes[i].Status(); len(got) != 1 || w.nodes[i].up[2] {
			t.Errorf("node %d has %d peers and node 2 up: %t; want 1 peer and node 2 down",
				i, len(got), w.nodes[i].up[2])
		}
	}
}

func TestEquivalentRosterHasNoEffect(t *testing.T) {
	w := newNetwork(t, 4, upTo(4)).link(0, 1, 2, 3).run(3 * second)
	same := []Peer{w.nodes[3].card, w.nodes[1].card, w.nodes[2].card, w.nodes[1].card}
	if e := w.nodes[0].SetRoster(w.now, same); len(e.Persist)+len(e.Out) > 0 {
		t.Errorf("effects of a reordered roster without this node = %+v, want none", e)
	}
}

func TestNeighborWithAnotherRosterIsDirectButDoesNotForward(t *testing.T) {
	w := newNetwork(t, 3, upTo(3))
	w.handle(0, w.nodes[0].SetRoster(w.now, []Peer{w.nodes[1].card}))
	w.link(0, 1, 2).run(3 * second)
	if s := w.status(1, 0); s.Path != Direct || w.nodes[2].up[0] {
		t.Errorf("status = %+v, want a direct path and no forwarding", s)
	}
}

func TestIncarnationIncreasesWithEachRosterAndRestart(t *testing.T) {
	w := newNetwork(t, 4, upTo(3), upTo(4), upTo(2), upTo(3))
	last := w.nodes[0].disk[0].Value
	for name, step := range []func(){
		func() { w.advance(0, 1) },
		func() { w.start(0) },
		func() { w.advance(0, 2); w.advance(0, 3) }, // through a roster without an overlay, back to the first roster
	} {
		step()
		record := w.nodes[0].disk[0]
		if bytes.Compare(record.Value, last) <= 0 || record.Deferred {
			t.Fatalf("step %d persisted %+v, want a durable incarnation above %x", name, record, last)
		}
		last = record.Value
	}
}

func TestLargestRosterStillForwards(t *testing.T) {
	w := newNetwork(t, 3, upTo(3))
	var roster []Peer
	for i := range protocols.MaxRoster - 3 {
		roster = append(roster, Peer{ID: protocols.IDOf(bytes.Repeat([]byte{byte(i)}, 32))})
	}
	roster = append(roster, w.nodes[0].card, w.nodes[1].card, w.nodes[2].card)
	for i, nd := range w.nodes {
		w.handle(i, nd.SetRoster(w.now, roster))
	}
	w.link(0, 1, 2).run(maxPause+3*second).wantConnected(second, 0, 1, 2)

	roster = append(roster, Peer{ID: "one too many"})
	for i, nd := range w.nodes {
		w.handle(i, nd.SetRoster(w.now, roster))
	}
	w.run(3*second).wantConnected(second, 0, 1)
}

// TestNodesReconnectAfterRandomTrouble changes rosters and links and restarts nodes, some from old disks, while frames
// are being lost. Afterwards all nodes must reach each other along a line.
func TestNodesReconnectAfterRandomTrouble(t *testing.T) {
	seeds := level.Pick[uint64](1, 4, 100)
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			w := newNetwork(t, 5, upTo(4), upTo(5), upTo(5)[1:], upTo(5)[2:], upTo(5)).link(0, 1, 2, 3, 4)
			w.tamper = func(f frame) []frame {
				if random.IntN(10) == 0 {
					return nil
				}
				return []frame{f}
			}
			backups := xslices.Map(w.nodes, func(nd *node) []protocols.Record { return nd.disk })

			for range 25 {
				i, j := random.IntN(5), random.IntN(4)
				nd := w.nodes[i]
				switch random.IntN(5) {
				case 0:
					w.advance(i, min(nd.position+1, 4))
				case 1:
					w.kill(i)
					if j == 0 {
						nd.disk = backups[i]
						nd.position = 0
					}
					w.start(i)
				case 2:
					w.setLink(j, j+1, false)
				default:
					w.link(j, j+1)
				}
				w.run(protocols.Time(random.IntN(3000)))
			}

			w.tamper = nil
			w.advance(2, 4)
			w.link(0, 1, 2, 3, 4).run(40*second).wantConnected(2*second, upTo(5)...)
			w.wantFaultsOnlyOf()
		})
	}
}

// Node 4 leaves. The others find out at different times, and their only route goes through all of them.
func TestRosterChangeDoesNotInterruptForwarding(t *testing.T) {
	w := newNetwork(t, 5, upTo(5), upTo(4)).link(0, 1, 2, 3, 4).run(3 * second)
	w.advance(1, 1)
	for end := w.now + overlap + second; w.now < end; {
		w.wantConnected(second/2, 0, 3)
	}
	if nd := w.nodes[0]; nd.downs[3] > 0 || len(nd.previous) > 0 {
		t.Errorf("node 3 was down %d times, old mesh kept: %t; want 0 and false", nd.downs[3], len(nd.previous) > 0)
	}
	w.wantFaultsOnlyOf()
}

// Nodes 5 and 4 leave. The second change comes before or while the mesh of the first one forms.
func TestQuickRosterChangesDoNotInterruptForwarding(t *testing.T) {
	level.Need(t, level.CI)
	for _, gap := range []protocols.Time{joinDelay / 2, joinDelay + 3*latency} {
		t.Run(fmt.Sprint(gap), func(t *testing.T) {
			w := newNetwork(t, 6, upTo(6), upTo(5), upTo(4)).link(0, 1, 2, 3, 4, 5).run(3 * second)
			w.advance(1, 1)
			w.run(gap).advance(1, 2)
			for end := w.now + 3*second; w.now < end; {
				w.wantConnected(second/2, 0, 3)
			}
			if downs := w.nodes[0].downs[3]; downs > 0 {
				t.Errorf("node 3 was down %d times, want never", downs)
			}
			w.wantFaultsOnlyOf()
		})
	}
}

// Node 0 returns with old records while its only neighbor restarts, so only node 2 knows its later incarnation.
func TestRestoredNodeLearnsItsIncarnationFromBeyondItsNeighbors(t *testing.T) {
	w := newNetwork(t, 3, upTo(3))
	backup := w.nodes[0].disk
	w.start(0)
	w.start(0)
	w.link(0, 1, 2).run(3 * second)
	w.kill(0)
	w.kill(1)
	w.nodes[0].disk = backup
	w.start(0)
	w.start(1)
	w.link(0, 1, 2).run(20*second).wantConnected(second, 0, 2)
}

// Only node 0 knows that node 3 has left, so the others still forward for it.
func TestPreviousMeshDeliversNothingFromANodeThatHasLeft(t *testing.T) {
	w := newNetwork(t, 4, upTo(4)).link(0, 1, 2, 3).run(3 * second)
	w.handle(0, w.nodes[0].SetRoster(w.now, []Peer{w.nodes[1].card, w.nodes[2].card}))
	w.send(3, 0, protocols.Module, "too late")
	w.run(second).kill(3)
	w.run(6*second).wantConnected(second, 0, 2)
	if nd := w.nodes[0]; nd.inbox[3] != nil || nd.up[3] {
		t.Errorf("node 0 received %q from node 3, which is up: %t; want nothing and down", nd.inbox[3], nd.up[3])
	}
	w.run(overlap)
	if w.nodes[0].up[2] {
		t.Error("node 2 is still up after the previous mesh ended, although it has a different roster")
	}
}
