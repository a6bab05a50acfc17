package acked

import (
	"testing"

	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

const carolDown = 60_000 // longer than any backoff

func mustNew(t testing.TB, self protocols.NodeID, incarnation uint64, peers ...protocols.NodeID) *Machine {
	t.Helper()
	m, err := New(Config{Self: self, Peers: peers, Incarnation: incarnation})
	must.Do(t, err)
	return m
}

// answerChallenge responds to m's challenge, if there is one, so that m accepts the peer's incarnation.
func answerChallenge(m *Machine, peer protocols.NodeID, incarnation uint64) []Event {
	p := m.peers[peer]
	e := m.Step(m.now, peer, protocols.Echo,
		frame{kind: kindHello, from: incarnation, to: m.cfg.Incarnation, pong: p.ping}.encode())
	m.Tick(m.now)
	return e.Out
}

// pair connects Alice and Bob by a network without delay.
type pair struct {
	*drivetest.World[*node, Event]
	alice, bob *Machine
	events     map[protocols.NodeID][]Event
	faults     []protocols.Fault
	frames     int
	resent     int // frames with messages that were sent before
	drop       func(from protocols.NodeID, f frame) bool
}

func newPair(t *testing.T) *pair {
	return pairWith(t, mustNew(t, "alice", 1, "bob"))
}

func pairWith(t *testing.T, alice *Machine) *pair {
	p := &pair{
		World:  drivetest.New[*node, Event](t, 0, members...),
		alice:  alice,
		events: map[protocols.NodeID][]Event{},
	}
	p.Delay = func(int, int) protocols.Time { return 0 }

	sent := map[[3]any]bool{} // by incarnations, stream and sequence number
	p.Send = func(from, to int, e protocols.Envelope) {
		f, err := decode(e.Body)
		if err != nil || len(e.Body) > MaxFrame {
			t.Fatalf("frame of %d bytes: %v", len(e.Body), err)
		}
		p.frames++
		if f.hasSegments() {
			name := [3]any{f.incarnations, e.Protocol, f.seq}
			if sent[name] {
				p.resent++
			}
			sent[name] = true
		}
		if p.drop == nil || !p.drop(members[from], f) {
			p.Carry(from, to, withStreamIndex(e))
		}
	}
	p.Out = func(i int, ev Event) { p.events[members[i]] = append(p.events[members[i]], ev) }
	p.Fault = func(_ int, f protocols.Fault) { p.faults = append(p.faults, f) }

	p.Nodes[0].M = &node{Machine: alice}
	p.runBob(2)
	alice.PeerUp(0, "bob")
	p.Run(0)
	p.frames = 0
	return p
}

// runBob starts a new process for bob.
func (p *pair) runBob(incarnation uint64) {
	p.bob = mustNew(p, "bob", incarnation, "alice")
	p.Nodes[1].M = &node{Machine: p.bob}
	p.bob.PeerUp(p.Now, "alice")
}

func (p *pair) send(from *Machine, to protocols.NodeID, body []byte) {
	p.Helper()
	from.Send(p.Now, to, protocols.Echo, body)
}

func bodies(events []Event) [][]byte {
	var out [][]byte
	for _, ev := range events {
		if r, ok := ev.(Received); ok {
			out = append(out, r.Body)
		}
	}
	return out
}

func count[E Event](events []Event) int {
	n := 0
	for _, ev := range events {
		if _, ok := ev.(E); ok {
			n++
		}
	}
	return n
}
