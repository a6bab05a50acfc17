package consensus

import (
	"maps"
	"math"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

// oneWay is the delay of every message in the tests that measure time, in milliseconds.
const oneWay = 50

// baseTimeout is the first timeout of a member that has no estimates.
const baseTimeout = 2 * protocols.InitialBound

func newTimedWorld(t *testing.T, n int) *world {
	w := newWorld(t, 1, n)
	w.Delay = func(int, int) protocols.Time { return oneWay }
	return w.start()
}

// timeToDecide submits a command and returns how long it takes all running honest members to apply it.
func (w *world) timeToDecide() protocols.Time {
	w.Helper()
	start := w.Now
	honest := w.honest()
	w.submit()
	w.Until(600_000, func() bool {
		return !slices.ContainsFunc(honest, func(n *node) bool { return len(n.state.applied) < len(w.commands) })
	})
	w.wantAllApplied()
	return w.Now - start
}

// TestDeadLeadersCostOneMessageDelay checks rule consensus-6. Counted from the broadcast of a command, a slot takes
// four message delays, and five if it begins with up to f dead leaders in a row.
func TestDeadLeadersCostOneMessageDelay(t *testing.T) {
	for _, n := range []int{4, 7, 16, 31} {
		for _, dead := range []int{1, protocols.MaxFaulty(n)} {
			w := newTimedWorld(t, n)
			for _, x := range w.nodes[:dead] {
				x.kill()
			}

			for slot := range dead + 2 {
				want := protocols.Time(4 * oneWay)
				if slot < dead {
					want += oneWay
				}
				if got := w.timeToDecide(); got != want {
					t.Errorf("n=%d, %d dead: slot %d took %d ms, want %d ms", n, dead, slot, got, want)
				}
			}
		}
	}
}

// TestSkippedRoundsDoNotLengthenTheTimeout checks rule consensus-7: a silent leader after four dead leaders costs one
// short timeout.
func TestSkippedRoundsDoNotLengthenTheTimeout(t *testing.T) {
	w := newTimedWorld(t, 16)
	for _, x := range w.nodes[:4] {
		x.kill()
	}
	w.nodes[4].stop()
	// The next leader waits a quarter of its timeout for the silent member's ROUND-CHANGE.
	if got, most := w.timeToDecide(), baseTimeout+2*baseTimeout/4+6*oneWay; got > most {
		t.Errorf("the slot took %d ms, want at most %d ms", got, most)
	}
}

// TestTimeoutGrowsUntilMessagesArriveInTime checks rule consensus-7 on a network that's far too slow for the first
// timeout, even at maximum backoff.
func TestTimeoutGrowsUntilMessagesArriveInTime(t *testing.T) {
	w := newTimedWorld(t, 4)
	w.Delay = func(int, int) protocols.Time { return baseTimeout << maxDoublings }
	w.timeToDecide()
}

// TestSilentLeadersAreReplaced checks rule consensus-5: with f members connected but silent, a slot takes at most f+1
// rounds.
func TestSilentLeadersAreReplaced(t *testing.T) {
	for n := 4; n <= 10; n++ {
		w := newWorld(t, 1, n).start()
		f := protocols.MaxFaulty(n)
		for _, x := range w.nodes[:f] {
			x.stop()
		}

		for slot := range uint64(n) {
			w.timeToDecide()
			if round := w.nodes[f].decidedRound(slot); round > uint32(f) {
				t.Errorf("n=%d: slot %d took %d rounds, want at most %d", n, slot, round+1, f+1)
			}
		}
	}
}

// TestMembersMayDisagreeAboutWhoIsDown checks rule consensus-6. The first two of seven leaders are silent, and each
// honest member considers some subset of them down. This must never take longer than waiting for both leaders.
func TestMembersMayDisagreeAboutWhoIsDown(t *testing.T) {
	const most = baseTimeout + 2*baseTimeout + 3*baseTimeout/4 + 8*oneWay
	for opinions := 0; opinions < 1<<10; opinions += level.Pick(11, 3, 3) {
		w := newTimedWorld(t, 7)
		w.nodes[0].stop()
		w.nodes[1].stop()
		for bit := range 10 {
			if opinions>>bit&1 == 1 {
				w.nodes[2+bit/2].M.PeerDown(w.Now, name(bit%2))
			}
		}
		if got := w.timeToDecide(); got > most {
			t.Errorf("opinions %010b: the slot took %d ms, want at most %d ms", opinions, got, most)
		}
	}
}

// TestFlappingMemberDelaysOnlyItsOwnRounds checks rule consensus-6: a silent member that keeps connecting and
// disconnecting costs at most one timeout in the slots it leads, and nothing in the others.
func TestFlappingMemberDelaysOnlyItsOwnRounds(t *testing.T) {
	w := newTimedWorld(t, 4)
	w.nodes[0].stop()
	for _, x := range w.nodes[1:] {
		var flap func()
		flap = func() {
			if x.M.peers[0].up {
				x.M.PeerDown(w.Now, name(0))
			} else {
				x.do(x.M.PeerUp(w.Now, name(0)))
			}
			w.After(protocols.Time(1+w.Rand.IntN(1500)), x.i, flap)
		}
		flap()
	}

	for slot := range 200 {
		most := protocols.Time(4 * oneWay)
		if slot%4 == 0 {
			most += baseTimeout + 2*baseTimeout/4 + oneWay
		}
		if got := w.timeToDecide(); got > most {
			t.Errorf("slot %d took %d ms, want at most %d ms", slot, got, most)
		}
	}
}

// TestIsolatedMemberSkipsNobody checks rule consensus-6: a member that has just started, or is cut off, stays in the
// round.
func TestIsolatedMemberSkipsNobody(t *testing.T) {
	n := alone(t)
	n.M.PeerDown(0, name(0))
	n.M.PeerDown(0, name(2))
	if out := n.M.Tick(0); len(out.Send) > 0 {
		t.Errorf("with one peer of three reachable: sent %v, want nothing", sentKinds(out))
	}

	n.M.PeerUp(0, name(2))
	if got, want := sentKinds(n.M.Tick(0)), []kind{kindRoundChange, kindRoundChange}; !slices.Equal(got, want) {
		t.Errorf("with a quorum reachable: sent %v, want %v", got, want)
	}
}

// TestRoundChangeIsRepeatedForLatecomer checks rule consensus-5. A member was too far behind to store its peers' round
// changes. They're now waiting for it in a later round and aren't sending anything else.
func TestRoundChangeIsRepeatedForLatecomer(t *testing.T) {
	w := newWorld(t, 1, 4).start()
	w.nodes[3].stop()
	w.decide(8, 2000)

	w.filter = func(_, _ int, msg *message) bool { return msg.kind != kindPrecommit }
	w.submit()
	w.Until(10_000, func() bool { return w.nodes[1].M.round == 1 && w.nodes[2].M.round == 1 })
	w.nodes[0].stop()
	w.filter = nil
	w.Run(10_000)
	w.require(w.nodes[1].M.own().roundChange == 2 && w.Quiet(), "two members that wait for round 2")

	w.nodes[3].start()
	w.Run(20_000)
	w.wantAllApplied()
}

// TestRoundChangeIsRepeatedForOlderDisk checks rule consensus-5 for a member with an older database. Its peers already
// have its ROUND-CHANGE, and it has forgotten theirs.
func TestRoundChangeIsRepeatedForOlderDisk(t *testing.T) {
	w := newWorld(t, 1, 4).start()
	backup := maps.Clone(w.nodes[3].Disk)
	w.decide(8, 2000)

	w.nodes[0].stop() // It leads the next slot.
	w.filter = func(_, _ int, msg *message) bool { return msg.kind == kindRoundChange }
	w.submit()
	w.Until(10_000, func() bool { return w.nodes[1].M.round == 1 && w.nodes[2].M.round == 1 })
	w.nodes[3].rollBack(backup)
	w.Run(10_000)
	ballots := w.nodes[1].M.ballots[0]
	w.require(ballots[1].roundChange == 2 && ballots[3].roundChange == 1, "two members that wait for round 2")

	w.filter = nil
	w.nodes[3].start()
	w.Run(20_000)
	w.nodes[3].do(w.nodes[3].M.ForceVoting(w.Now))
	w.Run(60_000)
	w.wantAllApplied()
}

// Three members can't tolerate a Byzantine one, which can drive them into the last round. The log halts, but Tick must
// still return.
func TestTickReturnsInTheLastRound(t *testing.T) {
	n := newWorld(t, 1, 3).start().nodes[1]
	n.known = []uint32{1}
	n.receive(0, roundChange(0, math.MaxUint32, nil))
	n.w.require(n.M.round == math.MaxUint32, "the last round")
	n.M.now += 60_000
	for steps := 0; n.M.act(new(Effects)); steps++ { // as Tick does
		if steps == 100 {
			t.Fatal("act still has a step to take after 100 steps")
		}
	}
}
