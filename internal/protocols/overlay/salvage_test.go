package overlay

import (
	"slices"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

// Ordinary frames to every member spend whatever they can. Each route is still tried once, then a flood is sent, and
// all of that takes no longer than the destination's share of the salvage budget needs to pay for it.
func TestOrdinaryFramesCannotBlockASalvage(t *testing.T) {
	const n, step = 7, 1_000
	w := almostMesh(t, n)
	m := w.nodes[0].Machine
	body := make([]byte, MaxBody)
	links := n*(n-1) - 2 + 2*(m.cfg.Faulty+1)
	limit := w.Now + protocols.Time(links*(MaxFrame+smallSalvageBytes)*1000/salvageRate)

	var forwarders []uint16
	for now := w.Now; now < limit; now += step {
		for to := 1; to < n; to++ {
			m.Originate(now, id(to), body, FullFloodAfter)
			for m.sourceBudget.take(now, uint16(to), 100, 100) {
			}
		}

		way, isPaid := m.PayForSalvage(now, id(1), len(forwarders), []int{MaxBody})
		if !isPaid {
			continue
		}
		if !way.IsFlood() {
			forwarders = append(forwarders, way.route[1])
			continue
		}

		slices.Sort(forwarders)
		if got, want := len(slices.Compact(forwarders)), m.cfg.Faulty+1; got != want {
			t.Errorf("%d different routes came before the flood, want %d", got, want)
		}
		if got := len(m.SendSalvage(now, way, body).Send); got != n-2 {
			t.Errorf("the flood went to %d neighbors, want %d", got, n-2)
		}
		return
	}
	t.Error("the flood was never paid for")
}

// Each accepted frame can provoke a free reply, so a burst is cut short. Routed frames, which a forwarder can keep and
// release, don't count against floods.
func TestSalvageFramesAreLimitedByKind(t *testing.T) {
	w := newWorld(t, 1, 3).line(3)
	frames := []frame{
		{kind: kindRoutedSalvage, dst: 2, route: []uint16{0, 1, 2}},
		{kind: kindFloodSalvage, dst: 2},
	}

	seq := uint64(1_000)
	for _, f := range frames {
		accepted := 0
		for range 2 * salvageFrameBurst {
			seq++
			f.seq = seq
			accepted += len(w.nodes[2].Step(w.Now, id(1), w.frame(0, f)).Out)
		}
		if accepted != salvageFrameBurst {
			t.Errorf("kind %d: %d frames were accepted, want %d", f.kind, accepted, salvageFrameBurst)
		}
	}
}

// A forwarder can keep a salvage and release it later, so its arrival says nothing about the route.
func TestSalvageDoesNotPromoteItsRoute(t *testing.T) {
	w := almostMesh(t, 7)
	m := w.nodes[0].Machine
	before, _ := m.Route(id(1))
	via := m.routesTo(1).routes[1][1]

	salvage := w.frame(1, frame{kind: kindRoutedSalvage, dst: 0, seq: 1_000, route: []uint16{1, via, 0}})
	if e := m.Step(w.Now, id(int(via)), salvage); len(e.Out) != 1 {
		t.Fatalf("got %d events, want the salvage", len(e.Out))
	}

	if after, _ := m.Route(id(1)); !slices.Equal(after.Hops, before.Hops) {
		t.Errorf("the best route changed from %v to %v", before.Hops, after.Hops)
	}
}

// The source has used over half of its budget, and a forwarder has let a later frame overtake the flood.
func TestOvertakenSalvageIsForwarded(t *testing.T) {
	w := newWorld(t, 1, 3).line(3)
	m := w.nodes[1]
	m.sources[0].bucket.Spend(w.Now, sourceBurst*3/4)
	m.Step(w.Now, id(0), w.frame(0, frame{kind: kindFlood, dst: 2, seq: 1_001}))

	e := m.Step(w.Now, id(0), w.frame(0, frame{kind: kindFloodSalvage, dst: 2, seq: 1_000}))
	if len(e.Send) != 1 {
		t.Errorf("%d frames were forwarded, want 1", len(e.Send))
	}
}

// A forwarder has kept a source's frames, and releases them in order until the source's budget is empty. That mustn't
// block the source's next flooded salvage, but the source mustn't get an unlimited budget that way either.
func TestKeptFramesCannotBlockASalvage(t *testing.T) {
	w := newWorld(t, 1, 3).line(3)
	seq := uint64(1_000)
	forwardAll := func(kind byte) (bytes int) {
		for bytes <= 2*sourceBurst {
			seq++
			raw := w.frame(0, frame{kind: kind, dst: 2, seq: seq, body: make([]byte, MaxBody)})
			if e := w.nodes[1].Step(w.Now, id(0), raw); len(e.Send) == 0 {
				break
			}
			bytes += len(raw)
		}
		return bytes
	}

	forwardAll(kindFlood)
	got := forwardAll(kindFloodSalvage)

	if got < salvageOverdraft-MaxFrame || got > salvageOverdraft+MaxFrame {
		t.Errorf("%d bytes of salvages were forwarded, want about %d", got, salvageOverdraft)
	}
}

func TestQueueKeepsASalvageFromOrdinaryFrames(t *testing.T) {
	const kindOffset, salvage, ordinary = 1, 1, 2
	raw := unsigned(0, 1, salvage, MaxBody)
	raw[kindOffset] = kindFloodSalvage

	var q Queue
	for i := range 2 * maxQueued / MaxBody {
		if i == 10 {
			q.Push(0, raw)
		}
		q.Push(0, unsigned(0, 1, ordinary, MaxBody))
	}

	if at := slices.Index(popAll(&q, maxWait-1), salvage); at < 0 || at > 1 {
		t.Errorf("the salvage was at position %d, want 0 or 1", at)
	}
}
