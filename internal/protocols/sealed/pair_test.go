package sealed

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"testing"

	"golang.org/x/crypto/curve25519"

	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/protocols"
)

// A world holds named members. Their outgoing packets wait until the test delivers them, possibly modified.
type world struct {
	*drivetest.World[*node, Event]
	rng     *rand.ChaCha8
	members []Member
	secrets [][32]byte
	nodes   []*node
}

type node struct {
	*Machine
	w           *world
	i           int
	out         []Packet
	got         []Opened
	incarnation uint64
}

const (
	alice = iota
	bob
	mallory
)

var names = []protocols.NodeID{"alice", "bob", "mallory", "carol", "dave"}

func newWorld(t testing.TB, n int) *world {
	var seed [32]byte
	copy(seed[:], t.Name())
	w := &world{World: drivetest.New[*node, Event](t, 0, names[:n]...), rng: rand.NewChaCha8(seed)}
	w.Now = 1000
	w.Out = func(i int, ev Event) { w.nodes[i].note(ev) }
	for i := range n {
		var secret [32]byte
		w.rng.Read(secret[:])
		w.secrets = append(w.secrets, secret)
		w.members = append(w.members, Member{ID: names[i], Overlay: public(t, secret)})
	}
	for i := range n {
		w.nodes = append(w.nodes, &node{w: w, i: i})
		w.Nodes[i].M = w.nodes[i]
		w.restart(i)
	}
	return w
}

func public(t testing.TB, secret [32]byte) [32]byte {
	t.Helper()
	pub, err := curve25519.X25519(secret[:], curve25519.Basepoint)
	if err != nil {
		t.Fatal(err)
	}
	return [32]byte(pub)
}

func (w *world) config(i int) Config {
	return Config{
		Context:     [32]byte{1},
		Members:     w.members,
		Self:        names[i],
		Secret:      func() [32]byte { return w.secrets[i] },
		Incarnation: w.nodes[i].incarnation,
		Rand:        w.rng,
	}
}

// restart gives a member a new process.
func (w *world) restart(i int) {
	n := w.nodes[i]
	n.incarnation++
	n.with(w.config(i))
}

func (n *node) with(cfg Config) {
	m, e, err := New(cfg)
	if err != nil || len(e.Faults) != 0 {
		n.w.Fatal(err, e.Faults)
	}
	n.Machine, n.out = m, nil
}

func (n *node) absorb(e Effects) {
	n.w.Helper()
	if len(e.Persist) != 0 || len(e.Send) != 0 || len(e.Work) != 0 {
		n.w.Fatalf("effects %+v", e)
	}
	for _, f := range e.Faults {
		n.w.Fatalf("%s blames %q: %s %s", names[n.i], f.Culprit, f.Kind, f.Detail)
	}
	for _, ev := range e.Out {
		n.note(ev)
	}
}

func (n *node) note(ev Event) {
	switch ev := ev.(type) {
	case Packet:
		n.out = append(n.out, ev)
	case Opened:
		n.got = append(n.got, ev)
	}
}

func (n *node) send(to int, message string) {
	n.w.Helper()
	n.absorb(n.Send(n.w.Now, names[to], []byte(message), 0))
}

// take removes and returns a member's outgoing packets.
func (n *node) take() []Packet {
	out := n.out
	n.out = nil
	return out
}

// hand delivers a packet to a member, with from as the claimed sender.
func (n *node) hand(from int, body []byte) {
	n.w.Helper()
	n.absorb(n.Step(n.w.Now, names[from], bytes.Clone(body)))
}

// settle delivers packets until none are left.
func (w *world) settle() {
	w.Helper()
	for range 100 {
		quiet := true
		for i, n := range w.nodes {
			for _, p := range n.take() {
				quiet = false
				w.nodes[w.Index(p.To)].hand(i, p.Body)
			}
		}
		if quiet {
			return
		}
	}
	w.Fatal("the members still exchange packets after 100 rounds")
}

// expect checks the messages that a member has received since the last call, in order.
func (n *node) expect(from int, messages ...string) {
	n.w.Helper()
	if len(n.got) != len(messages) {
		n.w.Fatalf("%s got %d messages, want %d", names[n.i], len(n.got), len(messages))
	}
	for i, g := range n.got {
		if g.From != names[from] || string(g.Body) != messages[i] {
			n.w.Fatalf("%s got %.40q from %s, want %.40q", names[n.i], g.Body, g.From, messages[i])
		}
	}
	n.got = nil
}

// stats holds the state of a peer that tests inspect.
type stats struct {
	Established                    bool
	Sessions, Unconfirmed, Waiting int
	Handshakes, Repeated, Refused  uint64
}

func (n *node) stats(peer int) stats {
	p := n.peers[names[peer]]
	s := stats{
		Established: p.current != nil,
		Waiting:     len(p.waiting),
		Handshakes:  p.handshakes,
		Repeated:    p.repeated,
		Refused:     p.refused,
	}
	for _, session := range p.sessions {
		if session.established {
			s.Sessions++
		} else {
			s.Unconfirmed++
		}
	}
	return s
}

// open returns two members with a session that Alice has initiated.
func open(t testing.TB) *world {
	t.Helper()
	w := newWorld(t, 3)
	w.nodes[alice].send(bob, "hello")
	w.settle()
	w.nodes[bob].expect(alice, "hello")
	return w
}

// one returns a member's only outgoing packet.
func (n *node) one(kind byte) []byte {
	n.w.Helper()
	out := n.take()
	if len(out) != 1 || out[0].Body[0] != kind {
		n.w.Fatalf("%d packets, want one of kind %d: %+v", len(out), kind, out)
	}
	return out[0].Body
}

func sessionOf(data []byte) uint32 { return binary.BigEndian.Uint32(data[1:]) }
