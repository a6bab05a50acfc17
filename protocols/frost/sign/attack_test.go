package sign

import (
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

// trip is the round-trip time in a timed world.
const trip = 100

// newTimedWorld returns n members that know their round-trip times and compute instantly.
func newTimedWorld(t *testing.T, n int) *world {
	w := newWorld(t, 1, protocols.Threshold(n), n, func(m *Machine) {
		m.cfg.Estimate = func(protocols.NodeID) protocols.Estimate {
			return protocols.Estimate{Measured: true, RTT: trip}
		}
		m.inlineLimit = 1 << 20
	})
	w.Delay = func(int, int) protocols.Time { return protocols.Time(trip/2 - 1 + w.Rand.IntN(3)) }
	return w
}

// propose has all members approve some requests from member 0, and waits until that member has the signatures. It
// returns the number of round trips, including half a round trip for the requests.
func (w *world) propose(requests int) float64 {
	w.Helper()
	start := w.Now
	for r := range byte(requests) {
		w.asked[reqID(r)] = w.items(1)
		for i, nd := range w.nodes {
			w.Do(i, nd.M.Approve(w.Now, reqID(r), w.keys[i].ID, w.asked[reqID(r)], name(0)))
		}
	}

	w.Until(600_000, func() bool { return len(w.nodes[0].signed) == requests })
	for r := range byte(requests) {
		w.mustSign(reqID(r), 0)
	}
	return float64(w.Now-start)/trip + 0.5
}

// A spoiling returns what a faulty signer sends to a coordinator in place of its PSIG.
type spoiling func(w *world, signer, to int, psig *message) []*message

func withhold(*world, int, int, *message) []*message { return nil }

var spoilings = map[string]spoiling{
	"silence": withhold,
	"wrong answer": func(_ *world, _, to int, psig *message) []*message {
		flip(to, psig) // The attestation no longer matches, so nothing can be proved.
		return []*message{psig}
	},
	"feigned restart": func(w *world, signer, _ int, psig *message) []*message {
		digest := w.nodes[signer].M.requests[psig.batch.request].batches[0].digest
		return []*message{{kind: kindReady, batch: psig.batch, digest: digest}}
	},
}

// spoilSessions makes members 1 to f faulty. They never coordinate, are slightly faster than the others, and use only
// one signer to spoil each session. They do this to every coordinator.
func (w *world) spoilSessions(f int, spoil spoiling) {
	spoiled := make(map[string]bool)
	delay := w.Delay
	w.Delay = func(from, to int) protocols.Time {
		if from >= 1 && from <= f {
			return delay(from, to) - 5
		}
		return delay(from, to)
	}

	for _, nd := range w.nodes[1 : 1+f] {
		silent := make(map[string]bool)
		nd.tamper = func(to int, msg *message) []*message {
			conversation := fmt.Sprint(to, msg.batch)
			if silent[conversation] || msg.kind == kindNeed || msg.kind == kindSign {
				return nil
			}
			if msg.kind != kindPSig || spoiled[fmt.Sprint(w.signs[msg.ref].list)] {
				return []*message{msg}
			}

			instead := spoil(w, nd.id, to, msg)
			spoiled[fmt.Sprint(w.signs[msg.ref].list)] = true
			silent[conversation] = instead == nil
			return instead
		}
	}
}

// As in ROAST, each faulty member costs one session and one round trip. docs/performance.md has the result for
// 100 members.
func TestRoundTripsUnderAttack(t *testing.T) {
	n := level.Pick(10, 16, 100)
	f := n - protocols.Threshold(n)
	for name, spoil := range spoilings {
		t.Run(name, func(t *testing.T) {
			w := newTimedWorld(t, n)
			w.spoilSessions(f, spoil)
			trips := w.propose(1)
			sessions := w.nodes[0].sessions[reqID(0)]
			t.Logf("%d members: %.1f round trips, %d sessions", n, trips, sessions)
			if trips > float64(f+6) {
				t.Errorf("%.1f round trips, want at most %d", trips, f+6)
			}
			if sessions != f+1 {
				t.Errorf("%d sessions, want %d", sessions, f+1)
			}
		})
	}
}

// The limits are the job counts for members that wait for every session and only generate nonces on request.
func TestOverloadedMembersDoNoWorkInAdvance(t *testing.T) {
	level.Need(t, level.CI)
	const n, requests = 10, 4
	for faulty, limit := range []uint64{76, 316, 504} {
		w := newTimedWorld(t, n)
		jobs := uint64(0)
		for _, nd := range w.nodes {
			nd.M.inlineLimit = 0
		}
		w.queueJobs(2 * trip)
		w.spoilSessions(faulty, withhold)

		w.propose(requests)

		for _, nd := range w.nodes {
			jobs += nd.M.lastJob
		}
		if jobs > limit {
			t.Errorf("%d jobs with %d faulty members, want at most %d", jobs, faulty, limit)
		}
	}
}

// A signer's next nonces must not hide its last answer. The coordinator would mistake that for a restart and abandon
// the session.
func TestLostAnswerIsRepeatedBeforeTheNextNonces(t *testing.T) {
	w := newTimedWorld(t, 7)
	w.spoilSessions(2, withhold)
	answers := make(map[[32]byte]bool)
	w.nodes[6].tamper = func(_ int, msg *message) []*message {
		if msg.kind == kindPSig && !answers[msg.ref] {
			answers[msg.ref] = true
			w.After(0, 6, func() { w.cutOff(6) })
		}
		return []*message{msg}
	}

	w.hurry(1, 2, 6)
	w.propose(1)
	if sessions := w.nodes[0].sessions[reqID(0)]; sessions != 3 || len(answers) != 3 {
		t.Errorf("%d sessions with %d lost answers, want 3 of each", sessions, len(answers))
	}
}
