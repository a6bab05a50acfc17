package overlay

import (
	"bytes"
	"crypto/ed25519"
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/protocols"
)

// A world simulates members on a graph. Frames are delayed, and Byzantine members can manipulate them.
type world struct {
	*drivetest.World[*Machine, Event]
	members []Member
	keys    []ed25519.PrivateKey
	nodes   []*node
	edges   map[[2]int]bool
	faults  []string // "who blames whom: kind"
	frames  int      // handed to a neighbor
}

type node struct {
	*Machine
	got          []Delivered
	raises       int
	reached      map[protocols.NodeID]bool
	dropsInbound bool // frames to it are lost
	// mangle, if set, changes what the machine sends: nil drops it.
	mangle func(to int, raw []byte) [][]byte
}

func id(i int) protocols.NodeID { return protocols.NodeID(fmt.Sprintf("member %d", i)) }

func newWorld(t testing.TB, seed uint64, n int) *world {
	w := &world{edges: map[[2]int]bool{}}
	var ids []protocols.NodeID
	for i := range n {
		key := ed25519.NewKeyFromSeed(bytes.Repeat([]byte{byte(i + 1)}, 32))
		w.keys = append(w.keys, key)
		w.members = append(w.members, Member{ID: id(i), Identity: [32]byte(key.Public().(ed25519.PublicKey))})
		w.nodes = append(w.nodes, &node{})
		ids = append(ids, id(i))
	}

	w.World = drivetest.New[*Machine, Event](t, seed, ids...)
	w.Now = 1_000_000
	w.Swap = true
	w.Delay = func(int, int) protocols.Time { return 5 + protocols.Time(w.Rand.IntN(20)) }
	w.Restore = func(i int, records []protocols.Record) (*Machine, Effects) {
		m, e, err := Restore(w.config(i), records)
		if err != nil {
			w.Fatal(err)
		}
		w.nodes[i].Machine = m
		w.nodes[i].reached = map[protocols.NodeID]bool{}
		return m, e
	}
	w.Send = w.hand
	w.Out = w.event
	w.Fault = func(i int, f protocols.Fault) {
		w.faults = append(w.faults, fmt.Sprintf("%d blames %s: %s", i, f.Culprit, f.Kind))
	}

	for i := range n {
		w.Start(i)
	}
	return w
}

func (w *world) config(i int) Config {
	return Config{
		Context: [32]byte{1, 2, 3},
		Members: w.members,
		Self:    id(i),
		Sign:    func(b []byte) [64]byte { return [64]byte(ed25519.Sign(w.keys[i], b)) },
	}
}

// startProcess starts a new process of a member, without any change in its neighbors' links.
func (w *world) startProcess(i int) {
	w.Start(i)
	for j := range w.nodes {
		if w.edges[edgeOf(i, j)] {
			w.Do(i, w.nodes[i].Link(w.Now, id(j), true, 0))
		}
	}
}

func edgeOf(a, b int) [2]int { return [2]int{min(a, b), max(a, b)} }

func (w *world) connect(a, b int) {
	w.edges[edgeOf(a, b)] = true
	w.Do(a, w.nodes[a].Link(w.Now, id(b), true, 0))
	w.Do(b, w.nodes[b].Link(w.Now, id(a), true, 0))
}

func (w *world) cut(a, b int) {
	delete(w.edges, edgeOf(a, b))
	w.Lose(func(from, to int) bool { return edgeOf(from, to) == edgeOf(a, b) })
	w.Do(a, w.nodes[a].Link(w.Now, id(b), false, 0))
	w.Do(b, w.nodes[b].Link(w.Now, id(a), false, 0))
}

func (w *world) line(n int) *world {
	for i := 1; i < n; i++ {
		w.connect(i-1, i)
	}
	w.Run(20_000)
	return w
}

func (w *world) event(i int, ev Event) {
	n := w.nodes[i]
	switch ev := ev.(type) {
	case Delivered:
		n.got = append(n.got, ev)
	case IncarnationRaised:
		n.raises++
	case Reach:
		if n.reached[ev.Member] == ev.Up {
			w.Fatalf("member %d got the same Reach event twice for %s (up: %v)", i, ev.Member, ev.Up)
		}
		n.reached[ev.Member] = ev.Up
	}
}

// hand passes a member's outgoing frame to a neighbor, after any manipulation.
func (w *world) hand(i, to int, e protocols.Envelope) {
	if e.Protocol != protocols.Overlay || !w.edges[edgeOf(i, to)] {
		w.Fatalf("%d sent to %d, which is not a neighbor, or on %s", i, to, e.Protocol)
	}
	out := [][]byte{e.Body}
	if n := w.nodes[i]; n.mangle != nil {
		out = n.mangle(to, e.Body)
	}
	for _, raw := range out {
		w.fly(i, to, raw)
	}
}

func (w *world) fly(from, to int, raw []byte) {
	w.frames++
	if !w.nodes[to].dropsInbound {
		w.Carry(from, to, raw)
	}
}

func (w *world) step(from, to int, raw []byte) {
	w.Do(to, w.nodes[to].Step(w.Now, id(from), bytes.Clone(raw)))
}

func (w *world) send(from, to int, body string, try int) {
	w.Helper()
	w.Do(from, w.nodes[from].Originate(w.Now, id(to), []byte(body), try))
}

// arrived returns how often a body from a member was delivered, and clears the recorded deliveries.
func (w *world) arrived(at, from int, body string) (count int) {
	for _, d := range w.nodes[at].got {
		if d.From == id(from) && string(d.Body) == body {
			count++
		}
	}
	w.nodes[at].got = nil
	return count
}

func (w *world) noFaults() {
	w.Helper()
	if len(w.faults) > 0 {
		w.Fatalf("faults: %v", w.faults)
	}
}

// frame returns f, encoded and signed by src.
func (w *world) frame(src int, f frame) []byte {
	f.src = uint16(src)
	if f.roster == ([rosterSize]byte{}) {
		f.roster = [rosterSize]byte{1, 2, 3}
	}
	if f.incarnation == 0 {
		f.incarnation = 1
	}
	if f.seq == 0 {
		f.seq = 1000
	}
	if f.body == nil {
		f.body = []byte("body")
	}
	return w.signed(src, f.encode())
}

func (w *world) signed(src int, unsigned []byte) []byte {
	return append(unsigned, ed25519.Sign(w.keys[src], preimage(unsigned))...)
}
