package lab

import (
	"crypto/ed25519"
	"fmt"
	"math/rand/v2"

	"github.com/frostfed/frostfed/internal/protocols/overlay"
	"github.com/frostfed/frostfed/internal/protocols/sealed"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
	"github.com/frostfed/frostfed/protocols/echo"
)

// linkDelay is the latency of a link in a fleet, in milliseconds.
const linkDelay = 20

// fleet is a federation that runs frostfed's state machines on a graph of links. From the top, the layers are echo,
// acked, sealed and overlay.
type fleet struct {
	g graph
	clock
	rng    *rand.Rand
	people []person
	nodes  []*fleetNode
	loss   float64 // link loss rate
	// interfere, which is set for a faulty member, replaces each frame that the member's overlay sends to a neighbor.
	interfere map[int]func(to int, raw []byte) [][]byte
	faults    []blame
	// frameAt, if set, receives the bodies that the overlay delivers, in place of the higher layers.
	frameAt func(to int, body []byte)
}

// A blame is a fault that one member has reported about another.
type blame struct {
	by, culprit int
	kind        string
}

// A fleetNode is one member of a fleet. Its methods fromEcho, fromAcked and so on carry out the effects of one
// machine: events go to the layer above it, and outgoing messages to the layer below.
type fleetNode struct {
	f         *fleet
	i         int
	echo      *echo.Machine
	acked     *acked.Machine
	sealed    *sealed.Machine
	overlay   *overlay.Machine
	mute      bool              // doesn't take part in the broadcast
	delivered map[string][]byte // payloads, by sender and topic
}

func memberID(i int) protocols.NodeID { return protocols.NodeID([]byte{'m', byte(i)}) }

func indexOf(id protocols.NodeID) int { return int(id[1]) }

// newFleet starts members whose links are up immediately. faulty is the number of faulty members that routes must
// tolerate. If it is 0, routes tolerate as many as the broadcast does.
func newFleet(g graph, seed uint64, faulty int) *fleet {
	n := g.size()
	keys := seeded(seed, "fleet keys", n)
	f := &fleet{g: g, rng: rand.New(seeded(seed, "fleet", n)), interfere: map[int]func(int, []byte) [][]byte{}}
	f.Now = 1_000_000

	var ids []protocols.NodeID
	var routers []overlay.Member
	var ends []sealed.Member
	for i := range n {
		p := newPerson(fmt.Sprint(i), keys)
		f.people = append(f.people, p)
		ids = append(ids, memberID(i))
		routers = append(routers, overlay.Member{ID: memberID(i), Identity: p.card.identity})
		ends = append(ends, sealed.Member{ID: memberID(i), Overlay: p.card.static})
	}
	context := contextOf(ends)

	// The configurations are fixed in this file, so an error in one of them is a bug.
	for i := range n {
		p := f.people[i]
		node := &fleetNode{f: f, i: i, delivered: map[string][]byte{}}
		f.nodes = append(f.nodes, node)
		var others []protocols.NodeID
		for j := range n {
			if j != i {
				others = append(others, memberID(j))
			}
		}

		node.echo = must.Get(echo.New(echo.Config{
			Ceremony: [32]byte{1},
			Self:     memberID(i),
			Members:  ids,
			Sign:     func(b []byte) ([64]byte, error) { return [64]byte(ed25519.Sign(p.identity, b)), nil },
			Verify: func(member protocols.NodeID, preimage, sig []byte) bool {
				return ed25519.Verify(f.people[indexOf(member)].card.identity[:], preimage, sig)
			},
		}))
		node.acked = must.Get(acked.New(acked.Config{
			Self:        memberID(i),
			Peers:       others,
			Protocols:   []protocols.Protocol{protocols.Echo},
			Incarnation: uint64(i + 1),
		}))

		var err error
		node.sealed, _, err = sealed.New(sealed.Config{
			Context:     context,
			Members:     ends,
			Self:        memberID(i),
			Secret:      func() [32]byte { return p.static },
			Incarnation: 1,
			Rand:        seeded(seed, "sealed", i),
		})
		if err != nil {
			panic(err)
		}
		node.overlay, _, err = overlay.Restore(overlay.Config{
			Context: context,
			Members: routers,
			Self:    memberID(i),
			Faulty:  faulty,
			Sign:    func(b []byte) [64]byte { return [64]byte(ed25519.Sign(p.identity, b)) },
		}, nil)
		if err != nil {
			panic(err)
		}
	}

	for _, l := range g.links() {
		f.link(l[0], l[1], true)
		f.link(l[1], l[0], true)
	}
	return f
}

// link reports a link to a member, whether or not the link exists.
func (f *fleet) link(i, to int, up bool) {
	n := f.nodes[i]
	n.fromOverlay(n.overlay.Link(f.Now, memberID(to), up, linkDelay))
}

// meet reports to every member that all other members are reachable.
func (f *fleet) meet() {
	for _, n := range f.nodes {
		for j := range f.nodes {
			if j != n.i {
				n.acked.PeerUp(f.Now, memberID(j))
			}
		}
		n.tick()
	}
}

// carry sends a frame over a link.
func (f *fleet) carry(from, to int, raw []byte) {
	if !f.g.has(from, to) {
		return // the advertised link does not exist
	}

	if f.loss > 0 && f.rng.Float64() < f.loss {
		return
	}

	f.after(linkDelay, func() {
		n := f.nodes[to]
		n.fromOverlay(n.overlay.Step(f.Now, memberID(from), append([]byte(nil), raw...)))
		n.tick()
	})
}

// run advances the clock by duration, or until enough returns true.
func (f *fleet) run(duration protocols.Time, enough func() bool) bool {
	return f.until(f.Now+duration, enough, func() (protocols.Time, func()) {
		at, due := protocols.Never, f.nodes[0]
		for _, n := range f.nodes {
			if d := n.deadline(); d < at {
				at, due = d, n
			}
		}
		return at, due.tick
	})
}

func (n *fleetNode) deadline() protocols.Time {
	return min(n.echo.Deadline(), n.acked.Deadline(), n.sealed.Deadline(), n.overlay.Deadline())
}

func (n *fleetNode) tick() {
	now := n.f.Now
	n.fromEcho(n.echo.Tick(now))
	n.fromSealed(n.sealed.Tick(now))
	n.fromOverlay(n.overlay.Tick(now))
	n.fromAcked(n.acked.Tick(now)) // last: it transmits what the others queued
}

func (n *fleetNode) broadcast(topic string, payload []byte) {
	e, err := n.echo.Broadcast(n.f.Now, topic, payload)
	if err != nil {
		panic(err)
	}
	n.fromEcho(e)
	n.tick()
}

func (n *fleetNode) fromEcho(e echo.Effects) {
	n.blame(e.Faults)
	for _, d := range e.Out {
		key := string(d.Sender) + d.Topic
		n.delivered[key] = d.Payload
	}

	for _, env := range e.Send {
		if n.mute {
			continue
		}
		n.acked.Send(n.f.Now, env.To, env.Protocol, env.Body)
	}
}

func (n *fleetNode) fromAcked(e acked.Effects) {
	n.blame(e.Faults)
	for _, event := range e.Out {
		switch event := event.(type) {
		case acked.Received:
			n.fromEcho(n.echo.Step(n.f.Now, event.From, event.Body))
		case acked.Resumed:
			n.fromEcho(n.echo.Resync(n.f.Now, event.Peer))
		}
	}

	for _, env := range e.Send {
		attempts := n.acked.Attempts(env.To, env.Protocol)
		if attempts > 0 {
			n.overlay.Unanswered(n.f.Now, env.To)
		}
		n.fromSealed(n.sealed.Send(n.f.Now, env.To, env.Body, attempts))
	}
}

func (n *fleetNode) fromSealed(e sealed.Effects) {
	n.blame(e.Faults)
	for _, event := range e.Out {
		switch event := event.(type) {
		case sealed.Packet:
			n.fromOverlay(n.overlay.Originate(n.f.Now, event.To, event.Body, event.Try))
		case sealed.Opened:
			n.fromAcked(n.acked.Step(n.f.Now, event.From, protocols.Echo, event.Body))
		}
	}
}

func (n *fleetNode) fromOverlay(e overlay.Effects) {
	n.blame(e.Faults)
	for _, event := range e.Out {
		event, ok := event.(overlay.Delivered)
		if !ok {
			continue
		}
		if n.f.frameAt != nil {
			n.f.frameAt(n.i, event.Body)
		} else {
			n.fromSealed(n.sealed.Step(n.f.Now, event.From, event.Body))
		}
	}

	for _, env := range e.Send {
		out := [][]byte{env.Body}
		if interfere := n.f.interfere[n.i]; interfere != nil {
			out = interfere(indexOf(env.To), env.Body)
		}
		for _, raw := range out {
			n.f.carry(n.i, indexOf(env.To), raw)
		}
	}
}

func (n *fleetNode) blame(faults []protocols.Fault) {
	for _, fault := range faults {
		n.f.faults = append(n.f.faults, blame{by: n.i, culprit: indexOf(fault.Culprit), kind: fault.Kind})
	}
}

// isLinkState reports whether an overlay frame is a link state.
func isLinkState(raw []byte) bool {
	const kindLinkState = 2
	return len(raw) > 1 && raw[1] == kindLinkState
}

// dropping forwards only link states, so that other members route through it and lose their frames.
func dropping(_ int, raw []byte) [][]byte {
	if isLinkState(raw) {
		return [][]byte{raw}
	}
	return nil
}
