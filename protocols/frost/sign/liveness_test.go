package sign

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

// If the first coordinator has crashed, the next one takes over after the coordinator timeout, or immediately if the
// crash is known.
func TestTakeover(t *testing.T) {
	for _, known := range []bool{false, true} {
		w := newWorld(t, 4, 3, 4, nil)
		id := reqID(1)
		first := w.ranked(id)[0]
		w.Stop(first)
		if known {
			for i, nd := range w.nodes {
				if i != first {
					w.Do(i, nd.M.PeerDown(w.Now, name(first)))
				}
			}
		}

		w.approveAll(id, w.items(3))
		w.Run(1_500)
		if known {
			w.mustSign(id)
			continue
		}
		w.mustNotSign(id)
		w.Run(1_500)
		w.mustSign(id)
		w.mustNotBlame()
	}
}

// A member offers its nonces to the next coordinator as soon as the first one lags.
func TestLaggingCoordinatorIsSkipped(t *testing.T) {
	for now, want := range map[protocols.Time]int{protocols.MinBound - 1: 1, protocols.MinBound: 2} {
		w := newWorld(t, 4, 2, 3, nil)
		m := w.nodes[1].M
		m.cfg.Estimate = func(peer protocols.NodeID) protocols.Estimate {
			return protocols.Estimate{Measured: true, Owes: peer == name(0)}
		}

		m.Approve(now, reqID(1), w.keys[1].ID, w.items(1), name(0))
		if m.open[0].turn != want {
			t.Errorf("at %d ms the member had turned to %d coordinators, want %d", now, m.open[0].turn, want)
		}
	}
}

// A member that seems unreachable but answers only delays the session.
func TestFalseHintExcludesNobody(t *testing.T) {
	w := newWorld(t, 4, 2, 2, nil)
	for i, nd := range w.nodes {
		for _, peer := range []protocols.NodeID{"mallory", name(i), name(1 - i), name(1 - i)} {
			w.Do(i, nd.M.PeerDown(w.Now, peer))
		}
	}

	w.approveAll(reqID(1), w.items(1))
	w.Run(10_000)
	w.mustSign(reqID(1))
	w.mustNotBlame()
}

// If the first coordinator does not approve, the other members sign after the coordinator's timeout.
func TestCoordinatorThatDoesNotApprove(t *testing.T) {
	w := newWorld(t, 4, 3, 4, nil)
	id := reqID(1)
	items := w.items(1)
	first := w.ranked(id)[0]
	for i, nd := range w.nodes {
		if i != first {
			w.Do(i, nd.M.Approve(w.Now, id, w.keys[i].ID, items, ""))
		}
	}

	w.Run(1_500)
	w.mustNotSign(id)

	w.Run(2 * delta)
	for i, nd := range w.nodes {
		if signed := nd.signed[id] != nil; signed != (i != first) {
			t.Errorf("member %d has the signatures: %t, want %t", i, signed, i != first)
		}
	}
}

// A coordinator withholds the signature from one member. That member gets it from the other members, even though it
// sent them READY before they approved.
func TestDoneWithheld(t *testing.T) {
	for i := range byte(6) { // each request has a different order of coordinators
		w := newWorld(t, 3, 2, 4, nil)
		id := reqID(i)
		items := w.items(1)
		order := w.ranked(id)
		w.nodes[order[0]].tamper = func(to int, msg *message) []*message {
			if to == order[1] && msg.kind == kindDone {
				return nil
			}
			return []*message{msg}
		}

		w.approve(order[0], id, items)
		w.approve(order[1], id, items)
		w.Run(10_000)

		w.approve(order[2], id, items)
		w.Run(1_000)
		w.mustSign(id, order[:3]...)
	}
}

// During signing, a member dies, restarts or loses its messages, at every possible moment and in each role. In the last
// two cases t = n, so the others need that member. They must still finish within the first coordinator's timeout,
// unless that coordinator is the one that restarted.
func TestLostAtEveryMoment(t *testing.T) {
	level.Need(t, level.CI)
	for after := range protocols.Time(24) {
		for rank := range 3 {
			for how, threshold := range map[string]int{"dies": 2, "restarts": 3, "is cut off": 3} {
				w := newWorld(t, 5, threshold, 3, nil)
				id := reqID(1)
				victim := w.ranked(id)[rank]
				w.approveAll(id, w.items(1))
				w.Run(7 * after)

				limit := protocols.Time(1_700)
				switch how {
				case "dies":
					w.Stop(victim)
					limit = 10_000
				case "restarts":
					w.restart(victim, id)
					if rank == 0 {
						limit = 10_000
					}
				case "is cut off":
					w.cutOff(victim)
				}
				w.Run(limit)

				t.Run(fmt.Sprintf("coordinator %d %s after %d", rank, how, 7*after), func(t *testing.T) {
					w.TB = t
					w.mustSign(id)
					w.mustNotBlame()
				})
				if t.Failed() {
					return
				}
			}
		}
	}
}

// A coordinator restarts after it has the signatures, and its DONE is lost. The other member has answered it and waits.
func TestCoordinatorDiesWhenDone(t *testing.T) {
	w := newWorld(t, 7, 2, 2, nil)
	id := reqID(1)
	first := w.ranked(id)[0]
	w.approveAll(id, w.items(1))
	w.Until(10_000, func() bool { return w.nodes[first].signed[id] != nil })

	w.Lose(func(from, _ int) bool { return from == first })
	w.restart(first)
	w.Run(10_000)
	w.mustSign(id)
	w.mustNotBlame()
}

// All members coordinate at the same time. watch checks that no pair of nonces is used twice.
func TestAllCoordinateAtOnce(t *testing.T) {
	for seed := range level.Pick[uint64](1, 4, 4) {
		w := newWorld(t, seed, 4, 5, withTurnTime(1))
		for i := range byte(5) {
			w.approveAll(reqID(i), w.items(1))
		}
		w.Run(30_000)
		for i := range byte(5) {
			w.mustSign(reqID(i))
		}
		w.mustNotBlame()
	}
}

// With only t-1 approvals, the members stop sending and hold nonces for only one coordinator. They sign when one more
// member approves.
func TestTooFew(t *testing.T) {
	w := newWorld(t, 10, 4, 5, impatient)
	id := reqID(1)
	items := w.items(2)
	order := w.ranked(id)
	for _, i := range order[2:] {
		w.approve(i, id, items)
	}

	w.Run(600_000)
	w.mustNotSign(id)
	for _, i := range order[2:] {
		m := w.nodes[i].M
		if at := m.Deadline(); at != protocols.Never {
			t.Errorf("member %d still wants a tick at %d", i, at)
		}
		if made := len(m.open[0].offers); made != 1 {
			t.Errorf("member %d made nonces for %d coordinators", i, made)
		}
	}

	w.approve(order[1], id, items)
	w.Run(10_000)
	w.mustSign(id, order[1:]...)

	w.approve(order[0], id, items)
	w.Run(1_000)
	w.mustSign(id)
	w.mustNotBlame()
}

// Signers and coordinators crash repeatedly during signing and lose their nonces. No member is blamed.
func TestRestarts(t *testing.T) {
	for seed := range level.Seeds(level.Pick(4, 16, 16)) {
		keys := dealBitcoin(seed, 3, 4, all(4))
		if seed%4 == 0 {
			keys = dealSuite(t, rfc9591.Ristretto255, 3, 4)
		}
		w := newKeyWorld(t, seed, keys, nil)
		w.approveAll(reqID(1), w.items(2))
		for range 1 + w.rng.Uint64()%6 {
			w.Run(protocols.Time(w.rng.Uint64() % 120))
			w.restart(int(w.rng.Uint64()%4), reqID(1))
		}

		w.Run(120_000)
		w.mustSign(reqID(1))
		w.mustNotBlame()
	}
}

// Signing completes despite all of these together: a Byzantine member, a member that restarts at random times, a
// disconnected member, several requests, and slow jobs.
func TestChaos(t *testing.T) {
	for seed := range level.Seeds(level.Pick(3, 12, 12)) {
		w := newWorld(t, 100+seed, 3, 5, func(m *Machine) { m.inlineLimit = 0 })
		roles := rand.New(w.rng).Perm(5)
		byzantine, restarting, disconnected := roles[0], roles[1], roles[2]
		w.nodes[byzantine].tamper = w.byzantine(byzantine, func(to int, m *message) bool {
			flip(to, m)
			return w.rng.Uint64()%2 == 0 // half of the answers are dropped
		})
		ids := []requestID{reqID(0), reqID(1), reqID(2)}
		for _, id := range ids {
			w.approveAll(id, w.items(1))
		}

		for range 4 {
			w.Run(protocols.Time(w.rng.Uint64() % 200))
			w.restart(restarting, ids...)
			w.cutOff(disconnected)
		}

		w.Run(60_000)
		for _, id := range ids {
			w.mustSign(id)
		}
		for _, i := range roles[1:] {
			for _, f := range w.nodes[i].faults {
				if f.Culprit != name(byzantine) {
					t.Errorf("seed %d: member %d blames %q: %s", seed, i, f.Culprit, f.Kind)
				}
			}
		}
	}
}

// A request is canceled at every possible moment, as after a reorganization, and approved again. Late answers are not
// reported as faults.
func TestGivenUpAndApprovedAgain(t *testing.T) {
	for after := range protocols.Time(20) {
		w := newWorld(t, 22, 3, 3, nil)
		id := reqID(1)
		items := w.items(1)
		c := w.ranked(id)[int(after)%3]
		w.approveAll(id, items)
		w.Run(8 * after)

		w.Do(c, w.nodes[c].M.Cancel(w.Now, id))
		w.Run(after % 5 * 10)
		w.approve(c, id, items)
		w.Run(30_000)
		w.mustSign(id)
		w.mustNotBlame()
	}
}

// A key works when only some of the members hold shares of it.
func TestParticipants(t *testing.T) {
	for _, participants := range [][]int{{1, 2, 3, 4}, {0, 2, 3}, {0, 1, 4}, {0, 1, 2, 3}} {
		t.Run(fmt.Sprint(participants), func(t *testing.T) {
			w := newKeyWorld(t, 1, dealBitcoin(1, 3, 5, participants), nil)
			for k := range byte(4) { // several orders of coordinators
				w.approveAll(reqID(k), w.items(2))
				w.Run(60_000)
				w.mustSign(reqID(k), participants...)
			}
			w.mustNotBlame()
		})
	}
}

// Hundreds of small requests and one large request arrive together. Each still takes only four message delays.
func TestBurst(t *testing.T) {
	level.Need(t, level.CI)
	w := newWorld(t, 41, 3, 4, nil)
	w.Delay = func(from, to int) protocols.Time {
		if from == to {
			return 0
		}
		return 50
	}

	messages := 30
	if level.AtLeast(level.Long) {
		messages = 500
	}
	payout := w.items(70)
	for k := range messages {
		id := requestID{byte(k), byte(k >> 8), 1}
		w.approveAll(id, w.items(1))
		if k == messages/2 {
			w.approveAll(reqID(0), payout)
		}
	}

	w.Run(4 * 50)
	w.mustSign(reqID(0))
	for k := range messages {
		w.mustSign(requestID{byte(k), byte(k >> 8), 1})
	}
	w.mustNotBlame()
}

// The same seed gives the same bytes, in the same order.
func TestDeterministic(t *testing.T) {
	run := func() [32]byte {
		w := newWorld(t, 17, 3, 5, withTurnTime(300))
		w.nodes[2].tamper = w.byzantine(2, flip)
		var ids []requestID
		for i := range byte(4) {
			ids = append(ids, reqID(i))
			w.approveAll(ids[i], w.items(3))
		}

		w.Run(120)
		w.restart(1, ids...)
		w.Run(60_000)
		for _, id := range ids {
			w.mustSign(id)
		}
		return w.trace
	}

	if a, b := run(), run(); a != b {
		t.Errorf("two runs have the traces %x and %x, want the same", a, b)
	}
}

// TestTraffic checks the network cost of one signature: READY, SIGN, PSIG and DONE.
func TestTraffic(t *testing.T) {
	level.Need(t, level.CI)
	tests := []struct{ t, n, messages int }{
		{t: 3, n: 4, messages: 10},
		{t: 4, n: 5, messages: 14},
		{t: 7, n: 10, messages: 30},
		{t: 34, n: 50, messages: 164},
	}

	for _, row := range tests {
		w := newWorld(t, 1, row.t, row.n, nil)
		w.Delay = func(from, to int) protocols.Time {
			if from == to {
				return 0
			}
			return 50
		}

		id := reqID(1)
		w.approveAll(id, w.items(1))
		w.Until(10_000, func() bool {
			return !slices.ContainsFunc(w.nodes, func(nd *node) bool { return nd.signed[id] == nil })
		})

		t.Logf("%d of %d: %d messages, %d bytes, %d delays", row.t, row.n, w.sent, w.bytes, w.Now/50)
		if w.sent != row.messages {
			t.Errorf("%d messages, want %d", w.sent, row.messages)
		}
		if w.Now != 4*50 {
			t.Errorf("signing took %d ms, want four delays of 50 ms", w.Now)
		}
	}
}

// Every signing member learns who is blocking a request, whichever step is missing.
func TestAwaitedNamesWhoOwesAStep(t *testing.T) {
	withholdings := map[string]func(*message) bool{
		"approval": func(*message) bool { return true },
		"nonces": func(msg *message) bool {
			msg.list = nil
			return msg.kind != kindReady
		},
		"right digest": func(msg *message) bool {
			msg.digest[0] ^= byte(len(msg.list)) // so it approves first, and is excluded when it sends nonces
			return msg.kind != kindReady
		},
		"partial signature": func(msg *message) bool { return msg.kind != kindReady },
	}

	for step, withhold := range withholdings {
		w := newWorld(t, 4, 3, 3, nil)
		id := reqID(1)
		w.nodes[2].tamper = func(_ int, msg *message) []*message { return slices.DeleteFunc([]*message{msg}, withhold) }

		w.approveAll(id, w.items(1))
		w.Run(60_000)

		for i, nd := range w.nodes[:2] {
			if got := nd.M.Awaited(id); !slices.Equal(got, []protocols.NodeID{name(2)}) {
				t.Errorf("without the %s of %s, member %d awaits %v", step, name(2), i, got)
			}
		}
	}
}
