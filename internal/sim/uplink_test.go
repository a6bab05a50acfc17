package sim

import (
	"maps"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/flood"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

func TestConnectionsShareAnUplink(t *testing.T) {
	const packetsPerSecond = 100
	w := &World{t: t, cfg: Config{Uplink: packetsPerSecond * 8 * (packetSize + packetOverhead)}.withDefaults()}
	n := &Node{world: w, tickAt: protocols.Never}
	w.Nodes = []*Node{n}
	w.agenda = make(map[Time][]func())
	got := make(map[string]Time)
	send := func(name string, l *link, packets int) {
		n.transmit(l, protocols.Envelope{Body: make([]byte, packets*packetSize)}, func() { got[name] = w.Now() })
	}
	a := &link{connection: &connection{}}
	b := &link{connection: &connection{}}
	c := &link{connection: &connection{}}

	send("large", a, 100)
	send("behind it", a, 1)
	send("beside it", b, 2)
	send("lost", c, 1)
	c.connection = nil
	w.Run(Minute)

	if want := (map[string]Time{"beside it": 40, "large": 1020, "behind it": 1030}); !maps.Equal(got, want) {
		t.Errorf("the frames left at %v, want %v", got, want)
	}
}

// Mallory sends as many valid frames as forwarders allow, and signs nothing. Bob and Carol have no link, and each
// signature needs both. The world fails if an honest member is blamed. The NAT lab has the same test.
func TestFloodingMemberDoesLittleHarm(t *testing.T) {
	level.Need(t, level.CI)
	w := createFederation(t, Config{Founders: 5, Uplink: Mbit})
	alice, bob, carol, mallory := w.Nodes[0], w.Nodes[1], w.Nodes[2], w.Nodes[4]
	source := flood.Source{Identity: mallory.keys.Identity, Members: w.Committee().Members}
	w.Corrupt(mallory, Tactic{
		Name: "flood",
		send: func(_ *agent, m *message) { m.body = nil },
		frame: func(_ *agent, f *protocols.Envelope) {
			if f.Protocol == protocols.Overlay {
				source.Roster = flood.RosterOf(f.Body)
				f.Body = nil
			}
		},
	})
	w.Cut(bob, carol, Day)
	w.Run(20 * Second)

	kindOf := make(map[string]flood.Kind) // of mallory's frames
	forwarded := make(map[flood.Kind]int)
	w.network.observe = func(from *Node, frame protocols.Envelope) {
		if from == alice {
			forwarded[kindOf[string(frame.Body)]]++
		}
	}

	var kind flood.Kind
	var attack func()
	attack = func() {
		if kind != "" {
			frame := source.Next(kind)
			kindOf[string(frame.Body)] = kind
			w.network.send(mallory, frame)
		}
		w.After(flood.Interval, attack)
	}
	attack()

	rateOfAlice := func(window Time) int { // in bytes per second
		before := alice.uplink.sent
		w.Run(window)
		return (alice.uplink.sent - before) / int(window/Second)
	}
	wantSignatureWithin := func(proposer *Node, limit Time) {
		start := w.Now()
		wantSignature(t, proposer, "k")
		t.Logf("%s: a signature of %v takes %d ms", kind, proposer, w.Now()-start)
		if w.Now()-start > limit {
			t.Errorf("want at most %d ms", limit)
		}
	}

	for _, next := range flood.Kinds() {
		kind = next
		during := rateOfAlice(level.Pick(Minute, Minute, 5*Minute))
		if forwarded[kind] == 0 {
			t.Errorf("%s: alice forwards none of mallory's frames, want them to be valid", kind)
		}
		if kind != flood.LinkStates && during < 30_000 { // few link states fit their source's budget
			t.Errorf("%s: alice sends %d bytes a second, want her to forward the flood", kind, during)
		}
		wantSignatureWithin(alice, 3*Second)
		wantSignatureWithin(bob, 5*Second)

		kind = ""
		w.Run(40 * Second)
		if after := rateOfAlice(10 * Second); after > 6_000 {
			t.Errorf("%s: alice still sends %d bytes a second after the flood, want at most 6,000", next, after)
		}
	}
}
