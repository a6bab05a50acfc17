package drivetest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

// gossip is a machine that broadcasts each new item on receipt, after a restart, and once more after a delay.
type gossip struct {
	self  protocols.NodeID
	items []string
	again protocols.Time
}

var people = []protocols.NodeID{"alice", "bob", "carol"}

func (g *gossip) broadcast(e *protocols.Effects[string], item string) {
	for _, id := range people {
		if id != g.self {
			e.Send = append(e.Send, protocols.Envelope{To: id, Protocol: protocols.Echo, Body: []byte(item)})
		}
	}
}

func (g *gossip) Step(now protocols.Time, _ protocols.NodeID, body []byte) (e protocols.Effects[string]) {
	item := string(body)
	body[0] = 'X' // the receiver owns the body
	if !slices.Contains(g.items, item) {
		g.items = append(g.items, item)
		g.again = now + 1000
		e.Persist = []protocols.Record{{Key: item, Value: []byte{}}}
		e.Out = []string{item}
		e.Work = []protocols.Job{{ID: item, Run: func() any { return strings.ToUpper(item) }}}
		g.broadcast(&e, item)
	}
	return e
}

func (g *gossip) Done(_ protocols.Time, id string, result any) protocols.Effects[string] {
	return protocols.Effects[string]{Out: []string{id + " is " + result.(string)}}
}

func (g *gossip) Tick(protocols.Time) (e protocols.Effects[string]) {
	g.again = protocols.Never
	for _, item := range g.items {
		g.broadcast(&e, item)
	}
	return e
}

func (g *gossip) Deadline() protocols.Time { return g.again }

// history makes alice broadcast items with network faults and crashes, and returns a trace of the run.
func history(t *testing.T, seed uint64, crashes *[3]int) string {
	var b strings.Builder
	w := New[*gossip, string](t, seed, people...)
	w.Restore = func(i int, records []protocols.Record) (*gossip, protocols.Effects[string]) {
		g := &gossip{self: people[i], again: protocols.Never}
		for _, r := range records {
			g.items = append(g.items, r.Key)
			g.again = w.Now
		}
		return g, protocols.Effects[string]{}
	}

	w.Swap = true
	w.Loss = 0.2
	w.Repeat = 0.2
	w.Crash = func(i int, e protocols.Effects[string]) int {
		if w.Rand.IntN(3) > 0 {
			return -1
		}
		life := w.Rand.IntN(len(e.Send) + 2)
		crashes[min(life, 2)]++
		return life
	}

	w.Send = func(from, to int, e protocols.Envelope) {
		if _, durable := w.Nodes[from].Disk[string(e.Body)]; !durable {
			t.Errorf("%s sends %s before it is on disk", people[from], e.Body)
		}
		w.Carry(from, to, e.Body)
	}
	w.Out = func(i int, item string) { fmt.Fprintf(&b, "%d %s: %s\n", w.Now, people[i], item) }

	for i := range people {
		w.Start(i)
	}
	for k := range 50 {
		w.Run(100)
		if w.Up(0) && len(w.Nodes[0].M.items) < 5 {
			w.Do(0, w.Nodes[0].M.Step(w.Now, "", fmt.Appendf(nil, "item %d", k)))
		}
		for i := range people {
			if !w.Up(i) && w.Rand.IntN(2) == 0 {
				w.Start(i)
			}
		}
	}
	w.Crash, w.Loss = nil, 0
	for i := range people {
		w.Stop(i)
	}
	for i := range people {
		w.Start(i)
	}
	w.Until(10_000, w.Quiet)
	if !w.Quiet() {
		t.Error("traffic didn't stop")
	}
	for _, n := range w.Nodes {
		if len(n.M.items) == 0 || len(n.M.items) != len(w.Nodes[0].M.items) || len(n.M.items) != len(n.Disk) {
			t.Errorf("%s knows %v, and on disk %v", n.ID, n.M.items, n.Disk)
		}
	}
	return b.String()
}

func TestWorld(t *testing.T) {
	seen := map[string]bool{}
	crashes := [3]int{} // before, right after the commit, later
	for seed := range uint64(50) {
		h := history(t, seed, &crashes)
		if h != history(t, seed, &crashes) {
			t.Fatalf("seed %d produced two different histories", seed)
		}
		seen[h] = true
	}
	if len(seen) != 50 || slices.Min(crashes[:]) == 0 {
		t.Errorf("%d histories of 50 seeds, crashes %v", len(seen), crashes)
	}
}

// Messages between two members stay in order, and Lose removes them.
func TestCarry(t *testing.T) {
	w := New[*gossip, string](t, 1, people...)
	w.Restore = func(i int, _ []protocols.Record) (*gossip, protocols.Effects[string]) {
		return &gossip{self: people[i], again: protocols.Never}, protocols.Effects[string]{}
	}
	w.Start(1)
	var want []string
	for k := range 20 {
		item := fmt.Sprint(100 + k)
		want = append(want, item)
		w.Carry(0, 1, []byte(item))
		w.Carry(2, 1, []byte("lost"))
	}
	if lost := w.Lose(func(from, _ int) bool { return from == 2 }); len(lost) != 20 {
		t.Errorf("%d of 20 lost", len(lost))
	}
	w.Run(50)
	if got := w.Nodes[1].M.items; !slices.Equal(got, want) {
		t.Errorf("items that arrived = %v, want %v", got, want)
	}
}
