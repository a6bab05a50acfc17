package overlay

import (
	"bytes"
	"crypto/ed25519"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/bounds"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

// connectPairs adds a link between each pair of members.
func (w *world) connectPairs(pairs [][2]int) {
	for _, pair := range pairs {
		w.connect(pair[0], pair[1])
	}
}

func TestLine(t *testing.T) {
	w := newWorld(t, 1, 5).line(5)

	w.send(0, 4, "along", 0)
	before := w.frames
	w.Run(1000)
	if w.arrived(4, 0, "along") != 1 {
		t.Fatal("the routed frame did not arrive")
	}
	if w.frames-before != 3 { // the first hop was counted before
		t.Errorf("%d frames for four hops, want 4", 1+w.frames-before)
	}

	w.send(4, 0, "flooded", 2)
	w.Run(1000)
	if w.arrived(0, 4, "flooded") != 1 {
		t.Fatal("the flood did not arrive")
	}

	for _, i := range []int{1, 2, 3} {
		if len(w.nodes[i].got) != 0 {
			t.Errorf("forwarder %d delivered a frame for another member", i)
		}
	}

	r, _ := w.nodes[0].Route(id(4))
	if r.Disjoint != 1 || !slices.Equal(r.Hops, []protocols.NodeID{id(1), id(2), id(3)}) {
		t.Errorf("route to member 4 = %+v, want one path, through 1, 2 and 3", r)
	}
	if g := w.nodes[2].buildGraph(); len(slices.Concat(g...)) != 2*4 || len(g[0]) != 1 || g[0][0].to != 1 {
		t.Errorf("graph of member 2 = %v, want the line", g)
	}
	if s := w.nodes[2].Stats(); s.Forwarded != 2 {
		t.Errorf("counters of member 2 = %+v, want 2 forwarded", s)
	}
	w.noFaults()
}

// Attempts use one route, then all disjoint routes, and then a flood. A flood is also used while no route is known.
func TestRetriesEscalate(t *testing.T) {
	w := newWorld(t, 2, 5)
	w.connectPairs([][2]int{{0, 1}, {1, 4}, {0, 2}, {2, 4}, {0, 3}, {3, 2}})

	w.send(0, 4, "early", 0) // no link state has come yet
	if s := w.nodes[0].Stats(); s.Floods != 1 || s.Routed != 0 {
		t.Errorf("counters without link states = %+v, want 1 flood and no routed frame", s)
	}
	w.Run(20_000)
	if w.arrived(4, 0, "early") != 1 {
		t.Error("the frame that was flooded before any link state did not arrive")
	}

	for try, want := range []int{1, 2, 1, 1} {
		body := fmt.Sprint("try ", try)
		before := w.nodes[0].Stats()
		w.send(0, 4, body, try)
		s := w.nodes[0].Stats()
		routed, floods := s.Routed-before.Routed, s.Floods-before.Floods
		wantFlood := try >= 2
		if wantFlood != (floods == 1) {
			t.Errorf("try %d: %d floods; want a flood: %t", try, floods, wantFlood)
		}
		if wantFlood != (routed == 0) {
			t.Errorf("try %d: %d routed frames; want none: %t", try, routed, wantFlood)
		}

		w.Run(1000)
		if got := w.arrived(4, 0, body); got != want {
			t.Errorf("try %d arrived %d times, want %d", try, got, want)
		}
	}
	w.noFaults()
}

// After a failure the other route is tried first, but the failed one stays in the set.
func TestFailuresChangeTheOrderOnly(t *testing.T) {
	w := newWorld(t, 3, 4)
	w.connectPairs([][2]int{{0, 1}, {1, 3}, {0, 2}, {2, 3}})
	w.Run(20_000)
	via := func() protocols.NodeID {
		route, _ := w.nodes[0].Route(id(3))
		return route.Hops[0]
	}
	first := via()
	w.nodes[w.Index(first)].dropsInbound = true

	w.send(0, 3, "one", 0)
	w.Run(500)
	if w.arrived(3, 0, "one") != 0 {
		t.Fatal("the frame arrived, so it did not take the broken route that Route reports")
	}

	w.nodes[0].Unanswered(w.Now, id(3))
	w.send(0, 3, "a handshake", 1)
	if via() != first {
		t.Error("the best route changed before an answer was due")
	}

	w.Run(500)
	w.nodes[0].Unanswered(w.Now, id(3))
	w.nodes[0].Unanswered(w.Now, id(3)) // once for each frame that is sent again
	w.send(0, 3, "one", 1)
	w.Run(500)
	if w.arrived(3, 0, "one") != 1 {
		t.Fatal("the retry did not arrive over the other route")
	}
	if via() == first {
		t.Error("the route that failed is still the first choice")
	}
	if r, _ := w.nodes[0].Route(id(3)); r.Disjoint != 2 {
		t.Error("the route that failed is gone")
	}

	w.send(0, 3, "two", 0)
	w.Run(500)
	if w.arrived(3, 0, "two") != 1 {
		t.Error("the second choice does not work")
	}

	w.Run(forgetAfter + linkStateRefresh)
	if via() != first {
		t.Error("the failed route still ranks last after forgetAfter")
	}
}

// Six hubs connect alice and bob. She only computes enough routes for five faulty hubs while routes keep failing.
func TestMoreRoutesFollowFailures(t *testing.T) {
	const alice, bob, hubs = 0, 1, 6
	w := newWorld(t, 3, 2+hubs)
	for hub := range hubs {
		w.connect(alice, 2+hub)
		w.connect(bob, 2+hub)
	}
	w.nodes[alice].cfg.Faulty = hubs - 1
	w.Run(1_000)
	wantRoutes := func(want int) {
		t.Helper()
		if r, _ := w.nodes[alice].Route(id(bob)); r.Disjoint != want {
			t.Fatalf("alice has %d routes, want %d", r.Disjoint, want)
		}
	}

	for range widenAfter {
		wantRoutes(fewRoutes)
		w.send(alice, bob, "unanswered", 0)
		w.Run(answerWithin)
		w.nodes[alice].Unanswered(w.Now, id(bob))
	}
	wantRoutes(hubs)

	w.nodes[alice].Tick(w.Now + forgetAfter)
	wantRoutes(fewRoutes)
}

// Five faulty hubs are closer than the honest one. The hub that alice has just tried withdraws its link to bob for a
// while, so that its route returns as a new one. She must still find the honest hub, and stay with it.
func TestWithdrawnRoutesDoNotJumpTheQueue(t *testing.T) {
	const alice, bob, honest, n = 0, 1, 7, 8
	for name, isEarly := range map[string]bool{"before the timeout": true, "after the timeout": false} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 3, n)
			for hub := 2; hub < n; hub++ {
				w.connect(alice, hub)
				w.connect(bob, hub)
			}
			sender := w.nodes[alice]
			sender.cfg.Faulty = 5
			w.Do(alice, sender.Link(w.Now, id(honest), true, 200))
			w.Run(linkStateMin)
			forwarder := func() int {
				route, _ := sender.Route(id(bob))
				return int(sender.index[route.Hops[0]])
			}

			for failures := 0; forwarder() != honest; failures++ {
				if failures == sender.cfg.Faulty+widenAfter {
					t.Fatalf("alice hadn't tried the honest hub after %d failures", failures)
				}
				hub := forwarder()
				w.send(alice, bob, "unanswered", 0)
				w.Run(answerWithin)
				if !isEarly {
					sender.Unanswered(w.Now, id(bob))
				}
				w.cut(hub, bob)
				w.Run(2 * linkStateMin)
				sender.Unanswered(w.Now, id(bob))
				w.connect(hub, bob)
				w.Run(2 * linkStateMin)
			}

			w.send(alice, bob, "answered", 0)
			for _, change := range []func(a, b int){w.cut, w.connect} {
				change(2, bob)
				w.Run(2 * linkStateMin)
				if got := forwarder(); got != honest {
					t.Fatalf("alice left the honest hub for hub %d", got)
				}
			}

			sender.Tick(w.Now + forgetAfter)
			if got := forwarder(); got != honest {
				t.Errorf("alice forgot the honest hub and used hub %d", got)
			}
		})
	}
}

// A reply can reverse the route of a received frame, even before the link states have arrived.
func TestReplyUsesTheReversedRoute(t *testing.T) {
	w := newWorld(t, 4, 3).line(3)
	clear(w.Nodes[2].Disk)
	w.startProcess(2) // after the restart it has no link states
	w.send(0, 2, "question", 0)
	w.Run(100)
	w.nodes[2].sources[0].links = nil
	w.nodes[2].version += 2

	w.send(2, 0, "answer", 0)
	if s := w.nodes[2].Stats(); s.Floods != 0 || s.Routed != 1 {
		t.Errorf("counters after the answer = %+v, want 1 routed and no flood", s)
	}
	// The member reuses its first incarnation, so its frame is dropped. Another test covers that case.
}

// A member that only replies never retries, because replies are not acknowledged. A forwarder that drops only replies
// is still bypassed: the waiting member floods, and the reply to a flood is flooded too, at a limited rate.
func TestRepliesGetPastAForwarderThatDropsThem(t *testing.T) {
	w := newWorld(t, 6, 5)
	w.connectPairs([][2]int{{0, 1}, {1, 2}, {0, 3}, {3, 4}, {4, 2}})
	w.Run(20_000)
	w.nodes[1].mangle = func(to int, raw []byte) [][]byte {
		if to == 0 && raw[1] != kindLinkState {
			return nil
		}
		return [][]byte{raw}
	}

	w.send(0, 2, "question", 0)
	w.Run(500)
	w.send(2, 0, "answer", 0)
	w.Run(500)
	if w.arrived(0, 2, "answer") != 0 {
		t.Fatal("the answer arrived, want it routed through the forwarder that drops it")
	}

	w.send(0, 2, "question", 2)
	w.Run(500)
	before := w.nodes[2].Stats().Floods
	for range 100 {
		w.send(2, 0, "again", 0)
	}
	w.Run(500)
	if w.arrived(0, 2, "again") == 0 {
		t.Error("the answer to a flood did not arrive, want it flooded")
	}
	if floods := w.nodes[2].Stats().Floods - before; floods > 1 {
		t.Errorf("%d answers were flooded at once, want 1", floods)
	}

	w.Run(floodRepliesFor)
	before = w.nodes[2].Stats().Floods
	w.send(2, 0, "later", 0)
	if w.nodes[2].Stats().Floods != before {
		t.Error("the member still floods its answers after floodRepliesFor")
	}
}

// A frame that an honest member would never forward is blamed on the neighbor. If another member may have caused it,
// nobody is blamed. Only valid frames are remembered, charged, forwarded or delivered.
func TestForwardingRule(t *testing.T) {
	route := []uint16{0, 1, 2, 3, 4}
	good := frame{dst: 4, route: route}
	genuine := func(w *world) []byte { return w.frame(0, good) }
	signedBy := func(src int, f frame) func(*world) []byte {
		return func(w *world) []byte { return w.frame(src, f) }
	}

	// Member 2 receives each frame.
	tests := []struct {
		name      string
		from      protocols.NodeID
		raw       func(w *world) []byte
		fault     string // the fault of the neighbor, if any
		forwarded bool
		raises    bool // the frame makes member 2 raise its incarnation
	}{
		{name: "genuine", from: id(1), raw: genuine, forwarded: true},
		{name: "from a non-member", from: "non-member", raw: genuine, fault: FaultNotMember},
		{name: "from itself", from: id(2), raw: genuine, fault: FaultNotMember},
		{name: "not from the previous hop", from: id(3), raw: genuine, fault: FaultMisrouted},
		{
			name:  "not a frame",
			from:  id(1),
			raw:   func(*world) []byte { return []byte{version, 9} },
			fault: FaultMalformed,
		},
		{
			name:  "too long",
			from:  id(1),
			raw:   func(*world) []byte { return make([]byte, MaxFrame+1) },
			fault: FaultMalformed,
		},
		{
			name: "another roster",
			from: id(1),
			raw:  signedBy(0, frame{dst: 4, route: route, roster: [rosterSize]byte{9}}),
		},
		{
			name: "source out of range",
			from: id(1),
			raw: func(w *world) []byte {
				f := frame{
					roster:      [8]byte{1, 2, 3},
					src:         5,
					dst:         4,
					incarnation: 1,
					seq:         1,
					route:       []uint16{5, 1, 2, 4},
					body:        []byte("x"),
				}
				return w.signed(0, f.encode())
			},
			fault: FaultMisrouted,
		},
		{
			name:  "destination out of range",
			from:  id(1),
			raw:   signedBy(0, frame{dst: 5, route: []uint16{0, 1, 2, 5}}),
			fault: FaultMisrouted,
		},
		{
			name: "own frame that comes back",
			from: id(1),
			raw:  signedBy(2, frame{kind: kindFlood, dst: 4, seq: 1}),
		},
		{
			name:  "next hop out of range",
			from:  id(0),
			raw:   signedBy(0, frame{dst: 4, route: []uint16{0, 2, 9999, 4}}),
			fault: FaultMisrouted,
		},
		{
			name:  "earlier hop out of range",
			from:  id(1),
			raw:   signedBy(0, frame{dst: 2, route: []uint16{0, 5, 1, 2}}),
			fault: FaultMisrouted,
		},
		{
			name:  "not on the route",
			from:  id(1),
			raw:   signedBy(0, frame{dst: 4, route: []uint16{0, 1, 4}}),
			fault: FaultMisrouted,
		},
		{
			name:   "route that begins here",
			from:   id(1),
			raw:    signedBy(2, frame{dst: 4, route: []uint16{2, 3, 4}, incarnation: 9}),
			raises: true,
		},
		{
			name: "signature",
			from: id(1),
			raw: func(w *world) []byte {
				b := genuine(w)
				b[len(b)-1] ^= 1
				return b
			},
			fault: FaultSignature,
		},
		{
			name: "body changed",
			from: id(1),
			raw: func(w *world) []byte {
				b := genuine(w)
				b[len(b)-ed25519.SignatureSize-1] ^= 1
				return b
			},
			fault: FaultSignature,
		},
		{
			name: "signed by another",
			from: id(1),
			raw: func(w *world) []byte {
				b := genuine(w)
				return w.signed(1, b[:len(b)-ed25519.SignatureSize])
			},
			fault: FaultSignature,
		},
		{
			name: "route changed",
			from: id(1),
			raw: func(w *world) []byte {
				b := w.frame(0, frame{dst: 4, route: []uint16{0, 1, 2, 4}})
				b[headSize+7] = 3 // the last hop
				b[13] = 3         // dst
				return b
			},
			fault: FaultSignature,
		},
	}

	for _, r := range tests {
		t.Run(r.name, func(t *testing.T) {
			w := newWorld(t, 5, 5).line(5)
			m := w.nodes[2].Machine
			w.connect(2, 0) // a third neighbor
			w.Run(10_000)
			s := &m.sources[0]
			before := *s
			left := s.bucket.Left(w.Now)

			e := m.Step(w.Now, r.from, r.raw(w))

			if r.forwarded != (len(e.Send) == 1) {
				t.Fatalf("the frame caused %d sends; want it forwarded: %t", len(e.Send), r.forwarded)
			}
			if r.forwarded && e.Send[0].To != id(3) {
				t.Errorf("sent to %s, want %s", e.Send[0].To, id(3))
			}
			if len(e.Out) != 0 && !r.raises {
				t.Errorf("the frame caused %d events, want none", len(e.Out))
			}

			if r.fault == "" {
				if len(e.Faults) != 0 {
					t.Errorf("faults %+v, want none", e.Faults)
				}
			} else if len(e.Faults) != 1 || e.Faults[0].Kind != r.fault || e.Faults[0].Culprit != r.from {
				t.Errorf("faults %+v, want %s by %s", e.Faults, r.fault, r.from)
			}

			if charged := s.bucket.Left(w.Now) != left; charged != r.forwarded {
				t.Errorf("the source is charged: %v, want %v", charged, r.forwarded)
			}
			if marked := s.window.Next() != before.window.Next(); marked != r.forwarded {
				t.Errorf("the sequence number is marked as seen: %v, want %v", marked, r.forwarded)
			}
			if s.incarnation != before.incarnation {
				t.Errorf("the source has incarnation %d, want %d", s.incarnation, before.incarnation)
			}
		})
	}
}

func TestRepetitions(t *testing.T) {
	w := newWorld(t, 6, 4).line(4)
	raw := w.frame(0, frame{dst: 3, route: []uint16{0, 1, 2, 3}})
	older := w.frame(0, frame{dst: 3, route: []uint16{0, 1, 2, 3}, seq: 999})

	for _, b := range [][]byte{raw, raw, older, raw, older} {
		w.step(1, 2, b)
	}
	w.Run(1000)
	if got := w.arrived(3, 0, "body"); got != 2 {
		t.Errorf("arrived %d times, want 2", got)
	}

	// A later incarnation supersedes the earlier incarnation.
	w.step(1, 2, w.frame(0, frame{dst: 3, route: []uint16{0, 1, 2, 3}, incarnation: 2, seq: 1}))
	w.step(1, 2, w.frame(0, frame{dst: 3, route: []uint16{0, 1, 2, 3}, incarnation: 1, seq: 2000}))
	w.Run(1000)
	if got := w.arrived(3, 0, "body"); got != 1 {
		t.Errorf("arrived %d times, want 1", got)
	}
	w.noFaults()
}

// A thousand forged frames a second in a victim's name use none of the victim's budget, and the neighbor that sends
// them is soon ignored.
func TestForgersSpendNothing(t *testing.T) {
	w := newWorld(t, 7, 5).line(5)
	w.connect(2, 0) // another way for the victim's frames
	w.Run(10_000)
	m := w.nodes[2].Machine
	before := m.sources[0].bucket

	for i := range 1000 {
		b := w.frame(0, frame{dst: 4, route: []uint16{0, 1, 2, 3, 4}, seq: uint64(2000 + i), body: make([]byte, 5000)})
		b[len(b)-1] ^= 1
		w.step(1, 2, b)
		w.Now++
	}

	if m.sources[0].bucket != before {
		t.Error("the victim was charged")
	}
	if s := m.Stats(); s.BadSignatures != maxStrikes {
		t.Errorf("%d signatures were verified for a forger, want %d", s.BadSignatures, maxStrikes)
	}
	if len(w.faults) != maxStrikes || w.faults[0] != "2 blames member 1: "+FaultSignature {
		t.Errorf("faults = %v, want %d, the first by 2 against member 1 for a signature", w.faults, maxStrikes)
	}

	w.step(0, 2, w.frame(0, frame{dst: 4, route: []uint16{0, 2, 3, 4}}))
	w.Run(1000)
	if w.arrived(4, 0, "body") != 1 {
		t.Error("the victim's own frame was not forwarded")
	}

	w.Now += muteFor
	w.step(1, 2, w.frame(0, frame{dst: 4, route: []uint16{0, 1, 2, 3, 4}, seq: 5000}))
	w.Run(1000)
	if w.arrived(4, 0, "body") != 1 {
		t.Error("the neighbor is ignored forever")
	}
}

// A restarted member does not know which frames it has seen. An attacker that replays old frames can neither exhaust
// their sources' budgets nor make the member accept old link states.
func TestKeptFrames(t *testing.T) {
	level.Need(t, level.CI)
	w := newWorld(t, 25, 5).line(5)
	w.connect(2, 0) // another way for the source's frames
	w.Run(10_000)
	routed := func(seq uint64, route ...uint16) []byte {
		return w.frame(0, frame{dst: 4, route: route, seq: seq, body: bytes.Repeat([]byte{byte(len(route))}, 5000)})
	}
	links := func(seq uint64, of ...link) []byte {
		return w.frame(0, frame{kind: kindLinkState, dst: allMembers, seq: seq, body: encodeLinks(of)})
	}

	w.nodes[0].seq = 20_000 // so that member 0 treats the frames below as its own earlier ones
	w.startProcess(2)
	for i := range uint64(1000) { // the replayed frames arrive first
		w.step(1, 2, routed(1000+i, 0, 1, 2, 3, 4))
		w.step(1, 2, links(2000+i, link{1, uint8(1 + i%2)}))
	}
	if w.nodes[2].Stats().OverBudget == 0 {
		t.Fatal("no replayed frame was refused, want the replays to reach the source's budget")
	}

	w.step(0, 2, links(9000, link{1, 1}, link{2, 1}))
	sent, passed := 0, 0
	for i := range uint64(2000) {
		w.step(1, 2, routed(3000+i, 0, 1, 2, 3, 4)) // forty times the source's budget
		if i%100 == 0 {
			sent++
			w.step(0, 2, routed(10_000+i, 0, 2, 3, 4))
		}
		w.Run(1)
	}
	w.Run(1000)

	for _, d := range w.nodes[4].got {
		if d.Body[0] == 4 { // came by the other way
			passed++
		}
	}
	if passed < sent-1 {
		t.Errorf("%d of %d new frames passed", passed, sent)
	}
	if s := w.nodes[2].sources[0]; len(s.links) != 2 {
		t.Errorf("links of the source = %v, want the two links of its newest link state", s.links)
	}
	w.noFaults()
}

// A source cannot exceed its budget, and does not delay other sources.
func TestSourceBudget(t *testing.T) {
	level.Need(t, level.CI)
	w := newWorld(t, 8, 4).line(4)
	m := w.nodes[1].Machine

	var passed int
	for i := range 2000 {
		f := frame{dst: 3, route: []uint16{0, 1, 2, 3}, seq: uint64(1000 + i), body: make([]byte, MaxBody)}
		e := m.Step(w.Now, id(0), w.frame(0, f))
		for _, env := range e.Send {
			passed += len(env.Body)
		}
		w.Now++
	}

	if limit := sourceBurst + 3*sourceRate; passed > limit || passed < sourceBurst/2 {
		t.Errorf("%d bytes of one source passed in two seconds, want at most %d", passed, limit)
	}
	if m.Stats().OverBudget == 0 {
		t.Error("no frame was refused, want the source over its budget")
	}

	e := m.Step(w.Now, id(2), w.frame(3, frame{dst: 0, route: []uint16{3, 2, 1, 0}}))
	if len(e.Send) != 1 {
		t.Error("the frame of another source was not forwarded")
	}
	w.noFaults()
}

func TestLinkStates(t *testing.T) {
	t.Run("expire", func(t *testing.T) {
		w := newWorld(t, 10, 3).line(3)
		w.nodes[1].dropsInbound = true
		w.nodes[1].mangle = func(int, []byte) [][]byte { return nil }
		w.Run(linkStateExpiry + linkStateRefresh)
		if r, _ := w.nodes[0].Route(id(2)); r.Disjoint > 0 {
			t.Errorf("route after the link states expired = %+v, want no path", r)
		}

		w.nodes[1].dropsInbound, w.nodes[1].mangle = false, nil
		w.Run(linkStateRefresh + 1000)
		if r, _ := w.nodes[0].Route(id(2)); r.Disjoint == 0 {
			t.Error("no route exists after the link states flow again")
		}
	})

	t.Run("at rest", func(t *testing.T) {
		w := newWorld(t, 11, 3).line(3)
		w.Run(3 * linkStateRefresh)
		before := w.frames
		w.Run(2 * linkStateRefresh)
		// Each member floods its link state twice, and each flood crosses two links: 2 * (2+2+2) frames.
		if got := w.frames - before; got != 12 {
			t.Errorf("%d frames in ten idle minutes, want 12", got)
		}
	})

	t.Run("changes are announced", func(t *testing.T) {
		w := newWorld(t, 12, 4)
		w.connectPairs([][2]int{{0, 1}, {1, 2}, {2, 3}, {3, 0}})
		w.Run(20_000)

		w.cut(2, 3)
		w.Run(linkStateMin + 100)
		if r, _ := w.nodes[0].Route(id(2)); r.Disjoint != 1 || !slices.Equal(r.Hops, []protocols.NodeID{id(1)}) {
			t.Errorf("route after the cut = %+v, want one path, through member 1", r)
		}

		before := w.frames
		for range 50 { // a flapping link is not announced at each change
			w.connect(2, 3)
			w.cut(2, 3)
			w.Run(10)
		}
		if got := w.frames - before; got > 300 {
			t.Errorf("%d frames in half a second, want at most 300", got)
		}
	})

	t.Run("a member that connects late", func(t *testing.T) {
		w := newWorld(t, 13, 4).line(3)
		w.Run(linkStateRefresh)
		w.connect(2, 3)
		w.Run(100)
		if r, _ := w.nodes[3].Route(id(0)); r.Disjoint == 0 {
			t.Error("the new member has no route, want its neighbor to send all link states")
		}
	})

	t.Run("one end only", func(t *testing.T) {
		w := newWorld(t, 14, 5).line(5)
		body := encodeLinks([]link{{0, 1}, {2, 1}, {3, 1}, {4, 1}})
		w.step(1, 2, w.frame(1, frame{kind: kindLinkState, dst: allMembers, body: body}))
		w.step(1, 0, w.frame(1, frame{kind: kindLinkState, dst: allMembers, body: body}))

		w.Now += 10 * recomputeAfter
		if r, _ := w.nodes[0].Route(id(4)); len(r.Hops) != 3 {
			t.Errorf("the route %v uses a link that only one end claims", r.Hops)
		}
		w.noFaults()
	})

	t.Run("too often", func(t *testing.T) {
		w := newWorld(t, 15, 3).line(3)
		before := w.nodes[2].version
		for i := range 100 {
			body := encodeLinks([]link{{0, uint8(1 + i%2)}, {2, 1}})
			w.step(1, 2, w.frame(1, frame{kind: kindLinkState, dst: allMembers, seq: uint64(1000 + i), body: body}))
		}
		if got := w.nodes[2].version - before; got > linkStateBurst {
			t.Errorf("%d changes of the graph at once, want at most %d", got, linkStateBurst)
		}
	})

	t.Run("old link states cost their source nothing", func(t *testing.T) {
		w := newWorld(t, 24, 3).line(3)
		announce := func(seq uint64, cost uint8) {
			body := encodeLinks([]link{{0, cost}, {2, 1}})
			w.step(1, 2, w.frame(1, frame{kind: kindLinkState, dst: allMembers, seq: seq, body: body}))
		}

		announce(5000, 2)
		for i := range uint64(50) { // old link states that a neighbor replays after a restart
			announce(2000+i, 1)
		}
		announce(5001, 3)

		if got := w.nodes[2].sources[1].linkSeq; got != 5001 {
			t.Errorf("the current link state has number %d, want 5001", got)
		}
	})

	t.Run("malformed", func(t *testing.T) {
		w := newWorld(t, 16, 3).line(3)
		w.step(1, 2, w.frame(1, frame{kind: kindLinkState, dst: allMembers, body: []byte{1, 0, 1, 1}}))
		if len(w.faults) != 1 || w.faults[0] != "2 blames member 1: "+FaultLinkState {
			t.Errorf("faults = %v, want one by 2 against member 1 for its link state", w.faults)
		}
	})

	t.Run("from before a restart", func(t *testing.T) {
		w := newWorld(t, 17, 3).line(3)
		var old []byte
		w.nodes[1].mangle = func(_ int, raw []byte) [][]byte {
			if f, _ := decode(raw); f.src == 1 && old == nil {
				old = bytes.Clone(raw)
			}
			return [][]byte{raw}
		}
		w.Run(linkStateRefresh)
		if old == nil {
			t.Fatal("member 1 didn't send a link state before its restart")
		}
		w.startProcess(1)
		w.Run(10_000)

		before := w.nodes[2].sources[1]
		w.step(1, 2, old)
		after := w.nodes[2].sources[1]
		if after.linkSeq != before.linkSeq || after.linkIncarnation != before.linkIncarnation {
			t.Error("an old link state replaced a new one")
		}
	})
}

// Reachability follows from the links, and each change is reported once.
func TestReach(t *testing.T) {
	w := newWorld(t, 22, 5).line(5)
	expect := func(at int, want string) {
		t.Helper()
		got := ""
		for i := range w.nodes {
			if w.nodes[at].reached[id(i)] {
				got += fmt.Sprint(i)
			}
		}
		if got != want {
			t.Errorf("%d reaches %s, want %s", at, got, want)
		}
	}

	expect(0, "1234")
	expect(2, "0134")

	w.cut(2, 3)
	w.Run(linkStateMin + 100)
	expect(0, "12")
	expect(4, "3")

	w.connect(2, 3)
	w.Run(2 * linkStateMin)
	expect(0, "1234")
}

// A restart uses a greater incarnation, which is durable before any frame is sent. A member with old records learns its
// last incarnation from its own link state.
func TestRestart(t *testing.T) {
	w := newWorld(t, 18, 3).line(3)
	first := w.nodes[0].Incarnation()
	saved := maps.Clone(w.Nodes[0].Disk)

	for range 3 {
		w.startProcess(0)
	}
	w.Run(10_000)
	if got := w.nodes[0].Incarnation(); got != first+3 {
		t.Fatalf("incarnation %d after three restarts, was %d", got, first)
	}

	w.send(0, 2, "after a restart", 0)
	w.Run(1000)
	if w.arrived(2, 0, "after a restart") != 1 {
		t.Error("the frame of the restarted member was not delivered")
	}

	w.Nodes[0].Disk = saved
	w.startProcess(0)
	if w.nodes[0].Incarnation() != first+1 {
		t.Fatal("the restored member does not use the incarnation of its old records")
	}

	w.cut(0, 1)
	w.connect(0, 1)
	w.Run(10_000)
	if got := w.nodes[0].raises; got != 1 {
		t.Fatalf("the incarnation was raised %d times, want 1", got)
	}
	if got := w.nodes[0].Incarnation(); got <= first+3 {
		t.Fatalf("incarnation %d after the raise, want more than %d", got, first+3)
	}

	w.send(0, 2, "after all", 0)
	w.Run(1000)
	if w.arrived(2, 0, "after all") != 1 {
		t.Error("the frame of the restored member was not delivered")
	}

	w.startProcess(0)
	if got := w.nodes[0].Incarnation(); got <= first+4 {
		t.Error("the correction was not persisted")
	}
	w.noFaults()
}

// A member with old records also learns its last incarnation if the first reminder is lost, or if it was offline until
// its link state expired.
func TestRestartWithOldRecords(t *testing.T) {
	for _, away := range []protocols.Time{0, linkStateExpiry + linkStateRefresh} {
		w := newWorld(t, 18, 3).line(3)
		saved := maps.Clone(w.Nodes[0].Disk)
		for range 3 {
			w.startProcess(0)
		}
		w.Run(10_000)

		w.Nodes[0].Disk = saved
		w.cut(0, 1)
		w.Run(away)
		w.startProcess(0)
		w.connect(0, 1)
		w.Queue = nil // drop all frames that both have sent
		w.Run(3 * linkStateMin)
		if n := w.nodes[0]; n.raises != 1 {
			t.Fatalf("away for %d ms: %d raises of the incarnation, incarnation %d", away, n.raises, n.Incarnation())
		}

		w.send(0, 2, "after all", 0)
		w.Run(1000)
		if w.arrived(2, 0, "after all") != 1 {
			t.Error("the frame of the restored member was not delivered")
		}
		w.noFaults()
	}
}

// Only a frame with the member's own valid signature can make it change its incarnation.
func TestForgedOwnEcho(t *testing.T) {
	w := newWorld(t, 19, 3).line(3)
	b := w.frame(0, frame{kind: kindFlood, dst: 2, incarnation: 99})
	b[len(b)-1] ^= 1
	w.step(1, 0, b)

	if got := w.nodes[0].raises; got != 0 {
		t.Errorf("the incarnation was raised %d times, want 0", got)
	}
	if len(w.faults) != 1 {
		t.Errorf("faults = %v, want one", w.faults)
	}
}

func TestConfig(t *testing.T) {
	w := newWorld(t, 20, 3)
	badConfigs := map[string]func(*Config){
		"no signer":       func(c *Config) { c.Sign = nil },
		"one member":      func(c *Config) { c.Members = c.Members[:1] },
		"too many":        func(c *Config) { c.Members = make([]Member, protocols.MaxRoster+1) },
		"not a member":    func(c *Config) { c.Self = "non-member" },
		"twice":           func(c *Config) { c.Members = append(slices.Clone(c.Members), c.Members[1]) },
		"negative Faulty": func(c *Config) { c.Faulty = -1 },
	}
	for name, change := range badConfigs {
		cfg := w.config(0)
		change(&cfg)
		if _, _, err := Restore(cfg, nil); !errors.Is(err, ErrConfig) {
			t.Errorf("Restore (%s): error %v, want ErrConfig", name, err)
		}
	}

	badRecords := map[string][]protocols.Record{
		"another key":     {{Key: "toot", Value: incarnationRecord(1).Value}},
		"short":           {{Key: incarnationKey, Value: incarnationRecord(1).Value[:8]}},
		"another version": {{Key: incarnationKey, Value: append([]byte{2}, incarnationRecord(1).Value[1:]...)}},
		"zero":            {incarnationRecord(0)},
		"beyond":          {incarnationRecord(maxSeq)},
	}
	for name, records := range badRecords {
		if _, _, err := Restore(w.config(0), records); !errors.Is(err, ErrRecord) {
			t.Errorf("Restore (%s): error %v, want ErrRecord", name, err)
		}
	}

	badSends := []struct {
		to   protocols.NodeID
		body string
	}{{id(0), "x"}, {"non-member", "x"}, {id(1), ""}, {id(1), strings.Repeat("x", MaxBody+1)}}
	for _, r := range badSends {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("to %s, %d bytes: accepted", r.to, len(r.body))
				}
			}()
			w.nodes[0].Originate(0, r.to, []byte(r.body), 0)
		}()
	}

	if _, ok := w.nodes[0].Route("non-member"); ok {
		t.Error("Route reports a route to a non-member")
	}
	w.Do(0, w.nodes[0].Link(w.Now, "non-member", true, 0))
	if len(w.nodes[0].links()) != 0 {
		t.Error("Link accepted a link to a non-member")
	}
}

func TestCost(t *testing.T) {
	tests := []struct {
		rtt  protocols.Time
		want uint8
	}{{0, 1}, {15, 1}, {16, 2}, {31, 2}, {32, 3}, {100, 4}, {1 << 40, maxCost}}
	for _, r := range tests {
		if got := costOf(r.rtt); got != r.want {
			t.Errorf("%d ms: %d, want %d", r.rtt, got, r.want)
		}
	}
}

// Every frame from a neighbor costs work before it can be verified. The neighbor therefore has its own budget, which
// covers the full budgets of all sources.
func TestNeighborBudget(t *testing.T) {
	w := newWorld(t, 21, 4).line(4)
	m := w.nodes[1].Machine
	raw := w.frame(0, frame{dst: 3, route: []uint16{0, 1, 2, 3}, body: make([]byte, MaxBody)})

	for range 4 * (neighborBurst/len(raw) + 1) {
		m.Step(w.Now, id(0), raw) // the same again and again
	}
	if s := m.Stats(); s.OverBudget > 8 {
		t.Errorf("within its budget %d frames were refused, want at most 8", s.OverBudget)
	}

	before := m.Stats().OverBudget
	for range 100 {
		m.Step(w.Now, id(0), raw)
	}
	if got := m.Stats().OverBudget - before; got < 90 {
		t.Errorf("beyond its budget %d of 100 frames were refused, want at least 90", got)
	}

	if e := m.Step(w.Now, id(2), w.frame(3, frame{dst: 0, route: []uint16{3, 2, 1, 0}})); len(e.Send) != 1 {
		t.Error("the frame of another neighbor was not forwarded")
	}
}

// In TestWorkOfOneMember, a member sends validly signed frames as fast as the connection allows. The other members
// verify no more signatures than its budgets allow.
func TestWorkOfOneMember(t *testing.T) {
	level.Need(t, level.CI)
	const seconds = 2
	tests := map[string]frame{
		"to a member": {dst: 3, route: []uint16{0, 1, 2, 3}, body: []byte{1}},
		"link states": {kind: kindLinkState, dst: allMembers, body: encodeLinks([]link{{1, 1}})},
	}

	for name, f := range tests {
		w := newWorld(t, 22, 4).line(4)
		m := w.nodes[1].Machine
		m.sources[0].bucket.Spend(w.Now, sourceBurst) // use up the burst
		m.neighbors[0].links.Spend(w.Now, m.neighbors[0].links.Left(w.Now))
		most := seconds * sourceRate / len(w.frame(0, f))
		if f.kind == kindLinkState {
			most = seconds * neighborLinksRate * len(w.members)
		}

		const frames = 3_000 * seconds
		before := m.Stats().Checked
		for i := range frames {
			f.seq = uint64(1000 + i)
			m.Step(w.Now+protocols.Time(1000*seconds*i/frames), id(0), w.frame(0, f))
		}

		checked := int(m.Stats().Checked - before)
		t.Logf("%s: %d of %d signatures are checked in %d seconds", name, checked, frames, seconds)
		if checked > most+1 || checked < most/2 {
			t.Errorf("%s: %d signatures checked, want %d to %d", name, checked, most/2, most+1)
		}
		if limit := seconds * bounds.MemberFrames; checked > limit {
			t.Errorf("%s: %d signatures checked, want at most %d", name, checked, limit)
		}
	}
}

// A neighbor is charged for the time spent on a rejected frame (spec timing-7), so a source must not be able to make an
// honest forwarder deliver frames that are verified and then rejected.
func TestLateFrameOverBudgetIsNotVerified(t *testing.T) {
	w := newWorld(t, 22, 3).line(3)
	m := w.nodes[2].Machine
	m.sources[0].bucket.Spend(w.Now, sourceBurst/2)

	for seq := uint64(1000); seq > 990; seq-- {
		w.step(1, 2, w.frame(0, frame{dst: 2, route: []uint16{0, 1, 2}, seq: seq}))
	}

	if s := m.Stats(); s.Checked != s.Accepted {
		t.Errorf("%d frames were verified and refused, want none", s.Checked-s.Accepted)
	}
	if got := w.arrived(2, 0, "body"); got != 1 {
		t.Errorf("%d frames arrived, want only the first", got)
	}
}

func TestIncarnationDoesNotOverflow(t *testing.T) {
	w := newWorld(t, 19, 3).line(3)
	w.step(1, 0, w.frame(0, frame{kind: kindFlood, dst: 2, incarnation: maxSeq - 1}))
	if got := w.nodes[0].raises; got != 0 {
		t.Errorf("the incarnation was raised %d times past its maximum, want 0", got)
	}
}

func TestFrameFromOutsideTheRosterHasNoSource(t *testing.T) {
	raw := newWorld(t, 19, 4).frame(3, frame{kind: kindFlood})
	if source, ok := newWorld(t, 19, 3).nodes[0].ClaimedSource(raw); ok {
		t.Errorf("the frame claims to be from %s, want nobody", source)
	}
}
