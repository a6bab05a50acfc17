package member

import (
	"context"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/bounds"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A flooder always has another frame ready. Each one takes cost milliseconds to handle.
type flooder struct {
	cost     protocols.Time
	isFaulty bool
	want     protocols.Time // its share of the loop's time, in percent
}

// TestPeersShareTheLoopByTime checks rule timing-7.
func TestPeersShareTheLoopByTime(t *testing.T) {
	tests := map[string]map[module.MemberID]flooder{
		"alone":            {"a": {cost: 5, want: 50}},
		"faulty":           {"a": {cost: 5, isFaulty: true, want: 5}, "b": {cost: 5, want: 50}},
		"slow faults":      {"a": {cost: 500, isFaulty: true, want: 5}},
		"very slow faults": {"a": {cost: 2000, isFaulty: true, want: 10}},
		"different costs":  {"a": {cost: 2, want: 33}, "b": {cost: 20, want: 33}, "c": {cost: 200, want: 33}},
	}
	for name, flooders := range tests {
		const duration = 200_000
		in := newInbox()
		used := make(map[module.MemberID]protocols.Time)
		for id := range flooders {
			in.put(0, p2p.Frame{From: id})
		}

		for now := protocols.Time(0); now < duration; now = max(now, in.readyAt()) {
			event := in.next(now)
			id := peerOf(event)
			f := flooders[id]
			faults := []protocols.Fault{{Culprit: "another"}}
			if f.isFaulty {
				faults[0].Culprit = id
			}
			now += f.cost
			used[id] += f.cost
			in.charge(now, event, id, time.Duration(f.cost)*time.Millisecond, faults)
			in.put(now, event)
		}

		for id, f := range flooders {
			if got := 100 * used[id] / duration; got < f.want-1 || got > f.want+1 {
				t.Errorf("%s: %s got %d%% of the time, want %d", name, id, got, f.want)
			}
		}
	}
}

// TestIdlePeerGoesNextButEarnsNoCredit checks rule timing-7.
func TestIdlePeerGoesNextButEarnsNoCredit(t *testing.T) {
	in := newInbox()
	var order module.MemberID
	for _, id := range []module.MemberID{"a", "b"} {
		for range 10 {
			in.put(0, p2p.Frame{From: id})
		}
		for range 5 {
			event := in.next(0)
			in.charge(0, event, peerOf(event), time.Millisecond, nil)
			order += peerOf(event)
		}
	}

	if order != "aaaaababab" {
		t.Errorf("order = %s, want aaaaababab", order)
	}
}

// TestForwarderDoesNotPayForTheSource checks rule timing-7.
func TestForwarderDoesNotPayForTheSource(t *testing.T) {
	in := newInbox()
	for range maxLaneBytes >> 16 {
		in.put(0, p2p.Frame{From: "forwarder", Protocol: protocols.Overlay, Body: make([]byte, 1<<16)})
	}
	for range 3 {
		in.charge(0, in.next(0), "source", time.Hour, nil)
	}

	in.put(0, p2p.Frame{From: "forwarder", Protocol: protocols.Log})
	if frame, _ := in.next(0).(p2p.Frame); frame.Protocol != protocols.Log {
		t.Error("the forwarder's own frame was delayed")
	}
	if waits := in.waits(0); len(waits) != 1 || !slices.Equal(waits[0].Members, []module.MemberID{"source"}) {
		t.Errorf("waits = %v, want one for the source", waits)
	}

	if !in.isOverdrawn(1999, "source") {
		t.Error("the debt from three measurements lasted less than 2 s")
	}
	if in.isOverdrawn(2000, "source") {
		t.Error("the debt from three measurements lasted more than 2 s")
	}
	if waits := in.waits(overBudgetFor); waits != nil {
		t.Errorf("waits after overBudgetFor = %v, want none", waits)
	}
}

// TestProcessSuspensionIsNotBlamedOnAPeer checks rule timing-7.
func TestProcessSuspensionIsNotBlamedOnAPeer(t *testing.T) {
	in := newInbox()
	for _, cost := range []time.Duration{time.Hour, maxBatchTime} {
		in.charge(0, p2p.Frame{From: "a"}, "a", cost, nil)
	}

	if in.isOverdrawn(0, "a") {
		t.Error("one long measurement delayed the peer")
	}
	if waits := in.waits(0); waits != nil {
		t.Errorf("waits after one long measurement = %v, want none", waits)
	}
}

// TestPeerIsListedUntilItsDebtIsPaid checks rule timing-7 for the most expensive fault.
func TestPeerIsListedUntilItsDebtIsPaid(t *testing.T) {
	in := newInbox()
	in.charge(0, p2p.Frame{From: "a"}, "a", time.Hour, []protocols.Fault{{Culprit: "a"}})

	for now, want := range map[protocols.Time]bool{15_999: true, 16_000: false} {
		if got := in.isOverdrawn(now, "a"); got != want {
			t.Errorf("at %d ms: overdrawn = %t, want %t", now, got, want)
		}
		if got := in.waits(now) != nil; got != want {
			t.Errorf("at %d ms: listed = %t, want %t", now, got, want)
		}
	}
}

// TestFullLaneKeepsTheStateOfTheLink checks the memory bound in rule timing-7.
func TestFullLaneKeepsTheStateOfTheLink(t *testing.T) {
	in := newInbox()
	frame := p2p.Frame{From: "a", Body: make([]byte, 1<<16)}
	link := []p2p.Event{p2p.PeerDown{ID: "a"}, p2p.PeerUp{ID: "a"}, p2p.PeerClock{ID: "a"}}
	for range 1000 {
		in.put(0, frame)
		for _, event := range link {
			in.put(0, event)
		}
	}
	for range maxLaneBytes / eventOverhead {
		for _, event := range link {
			in.put(0, event)
		}
	}

	if in.bytes > maxLaneBytes {
		t.Errorf("the lane has %d bytes, want at most %d", in.bytes, maxLaneBytes)
	}
	events := in.laneOf(frame).flows[0].events
	if !slices.Equal(events[len(events)-3:], link) {
		t.Error("the lane doesn't end with the latest link events")
	}

	in = newInbox()
	in.put(0, frame)
	in.put(0, forwardedBy("a", 2))
	overdraw(in, 0, "a")
	in.put(0, link[0])
	if in.bytes != eventOverhead {
		t.Error("the flood outlived its connection")
	}

	in.forget(func(module.MemberID) bool { return true })
	if in.readyAt() != protocols.Never || in.bytes != 0 {
		t.Error("a forgotten peer still has events")
	}
}

// forwardedBy returns an unsigned overlay frame that floods one byte from a roster node to the second node.
func forwardedBy(id module.MemberID, source byte) p2p.Frame {
	body := slices.Concat([]byte{1, 1, 11: source, 13: 1, 21: 1, 29: 1, 32: 1, 33: 0}, make([]byte, 64))
	return p2p.Frame{From: id, Protocol: protocols.Overlay, Body: body}
}

// TestSourcesShareTheLaneOfTheirForwarder checks rule timing-7.
func TestSourcesShareTheLaneOfTheirForwarder(t *testing.T) {
	in := newInbox()
	flood, honest := forwardedBy("a", 2), forwardedBy("a", 3)
	for range maxLaneBytes / eventOverhead {
		in.put(0, flood)
	}
	in.put(0, honest)
	in.put(0, flood)

	in.next(0)
	if frame, _ := in.next(0).(p2p.Frame); !slices.Equal(frame.Body, honest.Body) {
		t.Error("another source's frame was lost or queued behind the flood")
	}
}

// TestFullInboxDropsOnlyFromTheLargestLanes checks the memory bounds in rule timing-7.
func TestFullInboxDropsOnlyFromTheLargestLanes(t *testing.T) {
	in := newInbox()
	body := make([]byte, p2p.MaxFrame)
	for i := range maxLinks - 1 {
		for range 2 * maxLaneBytes / len(body) {
			for _, p := range []protocols.Protocol{protocols.Log, protocols.Overlay} {
				in.put(0, p2p.Frame{From: module.MemberID(strconv.Itoa(i)), Protocol: p, Body: body})
			}
		}
		if limit := min((i+1)*bounds.MemberInbox, maxInboxBytes); in.bytes > limit {
			t.Fatalf("%d peers used %d bytes, want at most %d", i+1, in.bytes, limit)
		}
	}

	honest := p2p.Frame{From: "honest", Body: body}
	for range 3 {
		in.put(0, honest)
	}
	if got := in.laneOf(honest).bytes / sizeOfEvent(honest); got != 3 {
		t.Errorf("a full inbox kept %d frames from another peer, want 3", got)
	}
}

// overdraw exhausts a peer's budget for about two seconds.
func overdraw(in *inbox, now protocols.Time, id module.MemberID) {
	for range budgetBurst/maxCharge + 1 {
		in.charge(now, p2p.Frame{From: id}, id, maxCharge, nil)
	}
}

// TestLoopReportsAndDelaysOnlyOverBudgetPeers checks rule timing-7 in a running member.
func TestLoopReportsAndDelaysOnlyOverBudgetPeers(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		n, over, other := f.nodes[0], f.nodes[1], f.nodes[2]
		synctest.Wait()
		f.onLoop(n, func(l *loop) { overdraw(l.inbox, n.now(), over.self) })
		for _, from := range []*testNode{over, other} {
			n.Incoming <- p2p.Frame{From: from.self, Protocol: protocols.Log, Body: []byte{0}}
		}

		start := time.Now()
		for i, want := range []time.Duration{0, 2 * time.Second} {
			must.Do(t, n.Await(f.context(), func(lc LoopContext) (bool, error) { return len(lc.loop.faults) > i, nil }))
			if got := time.Since(start).Round(100 * time.Millisecond); got != want {
				t.Errorf("frame %d was handled after %v, want %v", i, got, want)
			}
		}

		status, err := n.Status(f.context())
		must.Do(t, err)
		wait := xslices.Find(status.Waits, func(w Wait) bool { return w.Reason == WaitOverBudget })
		if !slices.Equal(wait.Names, []string{over.Card.Name}) {
			t.Errorf("waits = %v, want one for %s", status.Waits, over.Card.Name)
		}
	})
}

// TestOverBudgetSourceCannotUseAForwarder checks rule timing-7.
func TestOverBudgetSourceCannotUseAForwarder(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		n := f.nodes[0]
		forwarder := f.nodes[1].self
		body := forwardedBy(forwarder, 0).Body
		reachesCore := func(l *loop) bool {
			l.receive(p2p.Frame{From: "stranger"})
			l.receive(p2p.Frame{From: forwarder, Protocol: protocols.Overlay, Body: body})
			return l.core.Peers.LastAuthor() == forwarder
		}

		f.onLoop(n, func(l *loop) {
			source, _ := l.core.Peers.ClaimedSource(forwarder, protocols.Overlay, body)
			if !reachesCore(l) {
				t.Errorf("the frame from %q didn't reach the core, although its source has budget left", source)
			}

			overdraw(l.inbox, n.now(), source)
			if reachesCore(l) {
				t.Errorf("the frame from %q reached the core, although its source is over budget", source)
			}
		})
	})
}

// TestPeerDoesNotPayForNewEntries checks rule timing-7.
func TestPeerDoesNotPayForNewEntries(t *testing.T) {
	level.Need(t, level.CI)
	inFederation(t, func(t *testing.T, f *federation) {
		n := f.nodes[0]
		frames := make(chan p2p.Event, 1<<12)
		f.pass()
		n.Set(func() { n.IsCut = true })
		f.each(f.nodes[1:4], func(ctx context.Context, n *testNode) error { return n.Members().Rotate(ctx, 1) })

		f.onLoop(n, func(l *loop) {
			for _, peer := range f.nodes[1:4] {
				l.core.Peers.Reset(n.now(), peer.self) // The votes are lost, so the node must fetch the entries.
			}
			n.Set(func() {
				n.IsCut = false
				n.Incoming = frames // The test stands in for the inbox.
			})
		})

		end := time.After(time.Minute)
		for isNew := false; !isNew; {
			var frame p2p.Event
			select {
			case frame = <-frames:
			case <-end:
				t.Fatal("none of the frames added an entry")
			}

			f.onLoop(n, func(l *loop) {
				before := l.core.Replica.Committed()
				author := l.receive(frame)
				isNew = l.core.Replica.Committed() > before
				if isFree := author == ""; isFree != isNew {
					t.Errorf("added an entry = %t, free = %t; want both or neither", isNew, isFree)
				}

				author = l.receive(frame)
				if author == "" {
					t.Error("replaying the frame was free")
				}
			})
		}
	})
}
