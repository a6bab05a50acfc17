package sign

import (
	"fmt"
	"math"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

const minute protocols.Time = 60_000

// prepareAll makes every member prepare a request with member 0 as its coordinator.
func (w *world) prepareAll(id requestID, items []Item) {
	w.Delay = func(int, int) protocols.Time { return hop }
	w.asked[id] = items
	for i, nd := range w.nodes {
		w.Do(i, nd.M.Prepare(w.Now, id, w.keys[i].ID, items, name(0)))
	}
}

// forbidPartials fails the test if a member sends PSIG while allowed returns false for it.
func (w *world) forbidPartials(allowed func(member int) bool) {
	w.Send = func(from, to int, env protocols.Envelope) {
		if msg, _ := decode(env.Body); msg.kind == kindPSig && !allowed(from) {
			w.Fatalf("member %d sent a partial signature for a request that it hasn't approved", from)
		}
		w.send(from, to, env)
	}
}

// Each subtest is named after the members that approve first, who are too few to sign. Member 0 is the coordinator.
func TestPreparedMembersWithholdPartialSignatures(t *testing.T) {
	for _, approvers := range []map[int]bool{{}, {0: true}, {1: true}, {0: true, 1: true}, {1: true, 2: true}} {
		t.Run(fmt.Sprint(approvers), func(t *testing.T) {
			w := newWorld(t, 1, 3, 4, nil)
			id, items := reqID(1), w.items(2)
			w.forbidPartials(func(member int) bool { return approvers[member] })
			w.prepareAll(id, items)
			w.Run(minute)

			for i := range w.nodes {
				if approvers[i] {
					w.approve(i, id, items)
				}
			}
			w.Run(minute)
			for i := range w.nodes {
				w.cutOff(i) // makes everyone repeat their messages
			}
			w.Run(minute)
			w.mustNotSign(id)

			w.Send = w.send
			w.approveWithCoordinator(id, items, 0)
			w.Run(minute)
			w.mustSign(id, 0)
			w.mustNotBlame()
		})
	}
}

func TestPreparedRequestIsSignedOneHopAfterApproval(t *testing.T) {
	w := newWorld(t, 1, 3, 4, func(m *Machine) { m.inlineLimit = math.MaxInt }) // jobs would add hops
	id, items := reqID(1), w.items(maxBatch+1)
	w.prepareAll(id, items)
	w.Run(3 * hop)

	sent := w.sent
	w.Run(minute)
	if w.sent != sent {
		t.Errorf("members sent %d messages while waiting for the approval, want none", w.sent-sent)
	}

	w.approveWithCoordinator(id, items, 0)
	w.Run(hop + 1)
	w.mustSign(id, 0)
	if got := w.nodes[0].sessions[id]; got != 2 {
		t.Errorf("the coordinator opened %d sessions, want one for each of the 2 batches", got)
	}
}

func TestPreparedRequestSurvivesFailures(t *testing.T) {
	down := func(w *world, dead int) {
		w.Stop(dead)
		for i, nd := range w.nodes {
			if i != dead {
				w.Do(i, nd.M.PeerDown(w.Now, name(dead)))
			}
		}
	}
	reprepare := func(w *world, i int) {
		id := reqID(1)
		w.Do(i, w.nodes[i].M.Prepare(w.Now, id, w.keys[i].ID, w.asked[id], name(0)))
	}

	tests := []struct {
		name  string
		fail  func(*world)
		limit protocols.Time // from the approval to the signature; a few hops if no timeout is needed
	}{
		{"coordinator is down", func(w *world) { down(w, 0) }, 6 * hop},
		{"signer is down", func(w *world) { down(w, 1) }, 6 * hop},
		{"coordinator is silent", func(w *world) { w.Stop(0) }, minute},
		{"signer is silent", func(w *world) { w.Stop(1) }, minute},
		{"coordinator restarts", func(w *world) { w.restart(0); reprepare(w, 0) }, 6 * hop},
		{"signer restarts", func(w *world) { w.restart(1); reprepare(w, 1) }, 6 * hop},
		{"signers cancel repeatedly", func(w *world) {
			for range 2 * maxNonceLosses {
				for _, i := range []int{1, 2} {
					w.Do(i, w.nodes[i].M.Cancel(w.Now, reqID(1)))
					reprepare(w, i)
				}
				w.Run(minute)
			}
		}, minute},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld(t, 1, 3, 4, nil)
			id, items := reqID(1), w.items(1)
			w.forbidPartials(func(int) bool { return false })
			w.prepareAll(id, items)
			w.Run(minute)
			tt.fail(w)
			w.Run(minute)

			w.Send = w.send
			w.approveWithCoordinator(id, items, 0)
			w.Run(tt.limit)
			signatures := 0
			for i, nd := range w.nodes {
				if nd.signed[id] != nil {
					w.mustSign(id, i)
					signatures++
				}
			}
			if signatures == 0 {
				t.Errorf("nobody has the signature %d ms after the approval", tt.limit)
			}
			w.mustNotBlame()
		})
	}
}

func TestOverloadBeforeApprovalDoesNotExtendTimeouts(t *testing.T) {
	w := newWorld(t, 1, 3, 4, func(m *Machine) { m.inlineLimit = 0 })
	id, items := reqID(1), w.items(1)
	w.queueJobs(minute)
	w.prepareAll(id, items)
	w.Run(10 * minute)

	w.queueJobs(1)
	w.Stop(0)
	w.approveWithCoordinator(id, items, 0)
	w.Run(minute)
	w.mustSign(id, 1)
}
