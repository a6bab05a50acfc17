package acked

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

// A world has three nodes and a network that loses, duplicates, delays and reorders frames, including the frames of
// stopped processes. Nodes restart, with or without their connections breaking. The random seed determines the whole
// run.
type world struct {
	*drivetest.World[*node, Event]
	incarnations uint64
	trace        hash.Hash
}

type node struct {
	*Machine
	sent map[streamKey]uint32 // messages so far, by destination
	from map[streamKey]uint32 // first message that the destination's current incarnation may see
	got  map[streamKey]uint32 // the next expected message, by source and its incarnation
}

// withStreamIndex prefixes a frame with the index of its stream.
func withStreamIndex(e protocols.Envelope) []byte {
	return append([]byte{byte(slices.Index(protocols.Acknowledged(), e.Protocol))}, e.Body...)
}

// Step processes a frame that withStreamIndex has prefixed.
func (n *node) Step(now protocols.Time, from protocols.NodeID, raw []byte) Effects {
	return n.Machine.Step(now, from, protocols.Acknowledged()[raw[0]], raw[1:])
}

// A streamKey identifies an ordered sequence of messages: one protocol between this process and one incarnation of the
// peer. On the sending side, incarnation is 0.
type streamKey struct {
	peer        protocols.NodeID
	incarnation uint64
	protocol    protocols.Protocol
}

var (
	streams = []protocols.Protocol{protocols.Echo, protocols.Sign}
	members = []protocols.NodeID{"alice", "bob", "carol"}
)

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{World: drivetest.New[*node, Event](t, seed, members...), trace: sha256.New()}
	w.Swap = true
	w.Loss = 1.0 / 8
	w.Repeat = 1.0 / 8
	w.Delay = func(int, int) protocols.Time { return protocols.Time(1 + w.Rand.IntN(1<<w.Rand.IntN(13))) }
	w.Restore = w.incarnation
	w.Out = w.event
	w.Send = func(from, to int, e protocols.Envelope) {
		w.trace.Write(e.Body)
		w.Carry(from, to, withStreamIndex(e))
	}
	for i := range members {
		w.Start(i)
	}
	return w
}

func (w *world) incarnation(i int, _ []protocols.Record) (*node, Effects) {
	w.incarnations++
	peers := slices.Delete(slices.Clone(members), i, i+1)
	m, err := New(Config{Self: members[i], Peers: peers, Protocols: streams, Incarnation: w.incarnations})
	if err != nil {
		w.Fatal(err)
	}
	for _, p := range peers {
		m.PeerUp(w.Now, p)
	}
	n := &node{Machine: m, sent: map[streamKey]uint32{}, from: map[streamKey]uint32{}, got: map[streamKey]uint32{}}
	return n, Effects{}
}

// sendNext queues the next message of a stream. The message begins with the sender's incarnation, the protocol and its
// number, so that the receiver can check it.
func (w *world) sendNext(from, to int) {
	n := w.Nodes[from].M
	if s := n.peers[members[to]]; s.messages > 200 || s.bytes > MaxOutboxBytes/2 {
		return // overflow has its own test
	}

	k := streamKey{peer: members[to], protocol: streams[w.Rand.IntN(len(streams))]}
	size := 1 + w.Rand.IntN(50)
	switch w.Rand.IntN(40) {
	case 0:
		size = 1 + w.Rand.IntN(200<<10)
	case 1:
		size = 1 + w.Rand.IntN(2<<10)
	}

	b := binary.BigEndian.AppendUint64(nil, n.cfg.Incarnation)
	b = binary.BigEndian.AppendUint32(b, n.sent[k])
	b = append(b, k.protocol...)
	b = append(b, bytes.Repeat([]byte{byte(size)}, size)...)
	n.sent[k]++

	if w.Rand.IntN(2) == 0 {
		n.SendQuietly(w.Now, k.peer, k.protocol, b)
	} else {
		n.Send(w.Now, k.peer, k.protocol, b)
	}
}

func (w *world) event(i int, ev Event) {
	n := w.Nodes[i].M
	fmt.Fprintf(w.trace, "%d %d %T", w.Now, i, ev)
	switch ev := ev.(type) {
	case Received:
		w.check(n, ev)
	case Resumed:
		for _, protocol := range streams {
			k := streamKey{peer: ev.Peer, protocol: protocol}
			n.from[k] = n.sent[k]
		}
	}
}

// check verifies the guarantee that messages arrive without gaps or duplicates, for each pair of incarnations.
func (w *world) check(n *node, r Received) {
	incarnation := binary.BigEndian.Uint64(r.Body)
	number := binary.BigEndian.Uint32(r.Body[8:])
	body := r.Body[12:]
	if !bytes.HasPrefix(body, []byte(r.Protocol)) {
		w.Fatalf("message of another protocol on %s", r.Protocol)
	}
	pad := body[len(r.Protocol):]
	if !bytes.Equal(pad, bytes.Repeat(pad[:1], len(pad))) || byte(len(pad)) != pad[0] {
		w.Fatal("message damaged")
	}

	k := streamKey{peer: r.From, incarnation: incarnation, protocol: r.Protocol}
	want, known := n.got[k]
	if !known {
		sender := w.Nodes[w.Index(r.From)].M
		if sender.cfg.Incarnation != incarnation {
			want = number // the sender's process has stopped, and its state with it
		} else {
			want = sender.from[streamKey{peer: n.cfg.Self, protocol: r.Protocol}]
		}
	}

	if number != want {
		w.Fatalf("%s got message %d of %v, want %d", n.cfg.Self, number, k, want)
	}
	n.got[k] = want + 1
}

func (w *world) step() {
	w.Run(protocols.Time(w.Rand.IntN(60)))
	i := w.Rand.IntN(len(members))
	o := (i + 1 + w.Rand.IntN(len(members)-1)) % len(members)

	r := w.Rand.IntN(200)
	switch {
	case r < 60:
		w.sendNext(i, o)
	case r < 64:
		w.Nodes[i].M.PeerDown(w.Now, members[o])
	case r < 67: // This network reorders frames, which must be harmless on a direct link too.
		w.Nodes[i].M.LinkUp(w.Now, members[o])
	case r < 69:
		w.Nodes[i].M.PeerUp(w.Now, members[o])
	case r < 70:
		w.Start(i)
		if w.Rand.IntN(2) == 0 {
			for _, p := range w.Nodes {
				p.M.PeerUp(w.Now, members[i])
			}
		}
	}
}

// settle reconnects all peers and stops the losses. All messages sent since the last Resumed must then arrive, and the
// traffic must stop.
func (w *world) settle() {
	w.Loss, w.Repeat = 0, 0
	for range 2 { // the second time for quiet messages that left after the first
		for _, n := range w.Nodes {
			for _, o := range members {
				n.M.PeerUp(w.Now, o)
			}
		}
		w.Until(100_000_000, w.Quiet)
		if !w.Quiet() {
			w.Fatal("the traffic didn't stop")
		}
	}

	for i, id := range members {
		n := w.Nodes[i].M
		for k, sent := range n.sent {
			to := w.Nodes[w.Index(k.peer)].M
			got := to.got[streamKey{peer: id, incarnation: n.cfg.Incarnation, protocol: k.protocol}]
			if sent > n.from[k] && got != sent {
				w.Fatalf("%s got %d of %d messages of %s on %s", k.peer, got, sent, id, k.protocol)
			}
		}
		for _, p := range n.order {
			if p.overflowed || p.stalled {
				w.Fatalf("%s still considers %s overflowed or stalled: %+v", id, p.id, p)
			}
			if p.messages != 0 || p.bytes != 0 || p.bufferedBytes != 0 {
				w.Fatalf("%s still has queued messages or buffered frames for %s: %+v", id, p.id, p)
			}
		}
	}
}

func run(t *testing.T, seed uint64) []byte {
	w := newWorld(t, seed)
	for range 1500 {
		w.step()
	}
	w.settle()
	return w.trace.Sum(nil)
}

func TestSimulation(t *testing.T) {
	for seed := range level.Seeds(level.Pick(5, 50, 200)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			first := run(t, seed)
			if seed%10 == 0 && !bytes.Equal(first, run(t, seed)) {
				t.Fatal("two runs with the same seed differ")
			}
		})
	}
}

// The network replays frames of any age while both nodes keep restarting. No message may arrive twice or after a later
// one, even across restarts.
func TestReplayAcrossRestarts(t *testing.T) {
	for seed := range level.Seeds(level.Pick(5, 50, 200)) {
		random := rand.New(rand.NewPCG(seed, 0))
		var machines [2]*Machine
		var sentTo [2][]protocols.Envelope
		var lastReceived [2]string

		for now := protocols.Time(0); now < 60_000; now += 20 {
			i := random.IntN(2)
			self, other := members[i], members[1-i]
			if machines[i] == nil || random.IntN(150) == 0 {
				machines[i] = mustNew(t, self, random.Uint64(), other)
				machines[i].LinkUp(now, other)
			}
			m := machines[i]
			if random.IntN(5) == 0 {
				m.Send(now, other, protocols.Log, fmt.Appendf(nil, "%06d", now))
			}
			sentTo[1-i] = append(sentTo[1-i], m.Tick(now).Send...)

			history := sentTo[i]
			if len(history) == 0 {
				continue
			}
			// Favor recent frames so that handshakes can complete.
			for _, depth := range []int{len(history), 30, 4, 2} {
				recent := history[max(0, len(history)-depth):]
				sent := recent[random.IntN(len(recent))]
				e := m.Step(now, other, sent.Protocol, bytes.Clone(sent.Body))
				if len(e.Faults) > 0 {
					t.Fatalf("seed %d: %s blamed an honest peer: %v", seed, self, e.Faults)
				}
				for _, body := range bodies(e.Out) {
					if string(body) <= lastReceived[i] {
						t.Fatalf("seed %d: %s got message %s after %s", seed, self, body, lastReceived[i])
					}
					lastReceived[i] = string(body)
				}
			}
		}

		if slices.Contains(lastReceived[:], "") {
			t.Errorf("seed %d: last messages = %q, want one in each direction", seed, lastReceived)
		}
	}
}
