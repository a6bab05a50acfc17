package sim

import (
	"bytes"
	"slices"

	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/protocols/channels"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A network manages the links between nodes. Two running nodes are connected if both have been admitted, the topology
// allows it, their link isn't cut, and at least one has the other in its roster.
type network struct {
	stream // draws the latencies

	world *World
	links map[[2]*Node]*link // keyed by both orderings of the pair

	// observe sees each frame that a node sends over an open connection. A test may set it.
	observe func(from *Node, frame protocols.Envelope)
}

// A link is a potential connection between two nodes.
type link struct {
	ends [2]*Node

	// cuts is the number of failures and partitions currently affecting the link.
	cuts int

	// stalledUntil is when the link stops delaying frames.
	stalledUntil Time

	// connection is nil unless a connection exists or is being dialed.
	connection *connection

	// lastArrival is when the last frame or notice will reach each end. Nothing sent later arrives before it.
	lastArrival [2]Time
}

// A connection joins two specific processes.
type connection struct {
	processes [2]*process
	isOpen    bool // both ends have been notified
	isCut     bool // frames in flight are lost

	forwarders [2]*forwarder // one per direction, indexed by receiver; nil until the first overlay frame
}

func (net *network) link(a, b *Node) *link {
	l := net.links[[2]*Node{a, b}]
	if l == nil {
		l = &link{ends: [2]*Node{a, b}}
		net.links[[2]*Node{a, b}] = l
		net.links[[2]*Node{b, a}] = l
	}
	return l
}

// Cut takes down the link between two nodes for d.
func (w *World) Cut(a, b *Node, d Time) {
	w.logf("the link between %v and %v fails for %v", a, b, duration(d))
	w.network.cut([]*link{w.network.link(a, b)}, d)
}

// Stall delays frames from one node to another for d. Neither node is notified, and no frames are lost.
func (w *World) Stall(from, to *Node, d Time) {
	w.logf("frames from %v to %v are held up for %v", from, to, duration(d))
	l := w.network.link(from, to)
	end := slices.Index(l.ends[:], to)
	l.lastArrival[end] = max(l.lastArrival[end], w.Now()+d)
	l.stalledUntil = max(l.stalledUntil, w.Now()+d)
	w.network.rewire()
	w.After(d, w.network.rewire)
}

// Partition cuts the nodes in side off from all other existing nodes for d.
func (w *World) Partition(side []*Node, d Time) {
	w.logf("%v are cut off for %v", side, duration(d))
	var links []*link
	for _, a := range side {
		for _, b := range w.Nodes {
			if !slices.Contains(side, b) {
				links = append(links, w.network.link(a, b))
			}
		}
	}
	w.network.cut(links, d)
}

func (net *network) cut(links []*link, d Time) {
	change := func(by int) {
		for _, l := range links {
			l.cuts += by
		}
		net.rewire()
	}
	change(+1)
	net.world.After(d, func() { change(-1) })
}

// rewire opens and closes connections after any change to processes, rosters or links.
func (net *network) rewire() {
	nodes := net.world.Nodes
	var cutOff []*Node
	for i, a := range nodes {
		for j := i + 1; j < len(nodes); j++ {
			b := nodes[j]
			l := net.link(a, b)
			if l.cuts > 0 || l.stalledUntil > net.world.Now() {
				cutOff = append(cutOff, a, b)
			}

			isWanted := l.isUsable() && net.mayLink(a, b, nodes[i+1:j])
			switch {
			case l.connection != nil && !isWanted:
				net.disconnect(l)
			case l.connection == nil && isWanted:
				net.connect(l)
			}
		}
	}
	net.world.noteDisturbances(cutOff)
}

func (l *link) isUsable() bool {
	a, b := l.ends[0], l.ends[1]
	areRunning := a.process != nil && b.process != nil
	areAdmitted := a.isAdmitted && b.isAdmitted
	if l.cuts != 0 || !areRunning || !areAdmitted {
		return false
	}
	return slices.Contains(a.process.roster, b.ID) || slices.Contains(b.process.roster, a.ID)
}

// mayLink reports whether the topology allows a link. When a node leaves for good, a line closes the gap. The line only
// consists of honest nodes, because the fault model requires them to be connected to each other. A joining node b only
// knows the members in its invitation, so other non-members don't count as being between it and them.
func (net *network) mayLink(a, b *Node, between []*Node) bool {
	if !net.world.cfg.Line || !a.IsHonest() || !b.IsHonest() || a.isLinkedToAll || b.isLinkedToAll {
		return true
	}
	isInLine := func(n *Node) bool {
		return n.isCorrect() && n.isAdmitted && (n.IsMember() || b.IsMember()) && !n.awaitsFirstEntry()
	}
	return !slices.ContainsFunc(between, isInLine)
}

// hasOnlyFaultyRoutes reports whether an honest member of a line is using a faulty route to another, and may not have
// the honest one among its routes. A sender only has f+1, and faulty pending and former members can take some of them.
// Its routes have no forwarder in common, so a faulty route that joins the line also displaces the honest one.
func (w *World) hasOnlyFaultyRoutes() bool {
	members := filter(w.Members(), func(n *Node) bool { return n.isCorrect() && n.process != nil })
	dropsForwardedFrames := func(t Tactic) bool { return t.Name == DropLargeFrames.Name || t.Name == SpoilFloods.Name }

	return w.cfg.Line && slices.ContainsFunc(members, func(sender *Node) bool {
		roster := sender.roster()
		isFaultyForwarder := func(n *Node) bool {
			canForward := n.process != nil && n.isAdmitted && slices.Equal(n.roster(), roster)
			return canForward && !n.IsHonest() && slices.ContainsFunc(n.agent.tactics, dropsForwardedFrames)
		}
		routes := max(2, protocols.MaxFaulty(len(roster))+1)
		canFillRoutes := len(filter(w.nodes(roster), isFaultyForwarder)) >= routes

		return slices.ContainsFunc(sender.Core.Peers.Status(), func(s channels.Status) bool {
			via := w.nodes(s.Via)
			isFaulty := slices.Contains(members, w.byID[s.Peer]) && slices.ContainsFunc(via, isFaultyForwarder)
			return isFaulty && (canFillRoutes || slices.ContainsFunc(via, (*Node).IsHonest))
		})
	})
}

// addDirectLinks has the operators of a line link all nodes directly, as docs/multi-hop.md advises. It restarts the
// deadlines, except for unfairLimit.
func (w *World) addDirectLinks() {
	w.logf("the operators add direct links")
	w.cfg.Line = false
	w.network.rewire()
	w.goals.calmSince = max(w.goals.calmSince, w.Now()+recoveryTime)
	if w.economy != nil {
		w.economy.requirements.restart()
	}
}

// roster returns the running node and the nodes that it dials, in sorted order.
func (n *Node) roster() []module.MemberID {
	ids := append(slices.Clone(n.process.roster), n.ID)
	slices.Sort(ids)
	return slices.Compact(ids)
}

// awaitsFirstEntry reports whether a restored node can't trust its state until the latest committee decides an entry.
// Its roster may differ from its neighbors' until then, so the committee can't count on it to forward. That includes an
// undeclared restore, if the node already has that committee's invitation.
func (n *Node) awaitsFirstEntry() bool {
	w := n.world
	isRestoring := n.process != nil && (n.Core.Replica.IsRestored() || n.hadOldDisk) && !n.Core.IsTrusted()
	return isRestoring && n.invitation.Number == w.Committee().Number && w.ledger.handoverSlot+1 == uint64(w.Entries())
}

// connect dials a link, which takes one round trip.
func (net *network) connect(l *link) {
	w := net.world
	c := &connection{processes: [2]*process{l.ends[0].process, l.ends[1].process}}
	l.connection = c

	busy := max(0, l.lastArrival[0]-w.Now(), l.lastArrival[1]-w.Now())
	w.After(busy+2*net.draw(w.cfg.Latency), func() {
		if l.connection != c {
			return
		}
		c.isOpen = true
		for end, n := range l.ends {
			net.deliver(l, end, 0, func(m machine) core.Effects { return m.LinkUp(n.Now(), l.ends[1-end].ID) })
		}
	})
}

// disconnect closes a connection. Frames already sent by a dead process still arrive, unless the link is cut.
func (net *network) disconnect(l *link) {
	w := net.world
	c := l.connection
	c.isCut = l.cuts > 0
	for end, n := range l.ends {
		if c.isOpen && n.process == c.processes[end] {
			delay := net.draw(w.cfg.Latency) + net.draw(w.cfg.Detection)
			net.deliver(l, end, delay, func(m machine) core.Effects { return m.LinkDown(n.Now(), l.ends[1-end].ID) })
		}
	}
	l.connection = nil
}

// send puts a frame on its link, or drops it if there is no connection.
func (net *network) send(from *Node, frame protocols.Envelope) {
	w := net.world
	to := w.byID[frame.To]
	l := net.link(from, to)
	c := l.connection
	if c == nil || !c.isOpen {
		return
	}
	if net.observe != nil {
		net.observe(from, frame)
	}

	w.Frames++
	w.Bytes += len(frame.Body)
	frame.Body = bytes.Clone(frame.Body)
	if frame.Protocol != protocols.Overlay || w.cfg.Uplink == 0 {
		net.carry(from, to, frame)
		return
	}

	end := slices.Index(l.ends[:], to)
	if c.forwarders[end] == nil {
		c.forwarders[end] = &forwarder{from: from, to: to, connection: c}
	}
	c.forwarders[end].push(frame.Body)
}

// carry sends a frame through the sender's uplink and over an open connection.
func (net *network) carry(from, to *Node, frame protocols.Envelope) {
	w := net.world
	l := net.link(from, to)
	c := l.connection
	from.transmit(l, frame, func() {
		net.deliver(l, slices.Index(l.ends[:], to), net.draw(w.cfg.Latency), func(m machine) core.Effects {
			if c.isCut {
				return core.Effects{}
			}
			return m.Step(to.Now(), from.ID, frame.Protocol, frame.Body)
		})
	})
}

// deliver passes an input to the process at one end of a link, after a delay and in order with the link's earlier
// inputs.
func (net *network) deliver(l *link, end int, delay Time, input func(machine) core.Effects) {
	now := net.world.Now()
	n := l.ends[end]
	l.lastArrival[end] = max(l.lastArrival[end], now+delay)
	n.after(l.lastArrival[end]-now, func() { n.receive(input) })
}
