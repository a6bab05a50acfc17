package channels

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
)

const (
	// probeAfter is how long a forwarded peer can be silent before we probe it, in milliseconds.
	probeAfter = 10_000

	// remeasureAfter is how long we wait before probing a peer with a high round-trip estimate, in milliseconds.
	remeasureAfter = 4 * 60_000

	// remindEvery is the interval between Up events for a neighbor with a different roster, in milliseconds. One event
	// isn't enough, because a node can overtake its neighbor in the log and still end up with the same roster it had
	// before.
	remindEvery = 15_000

	// maxResendUnpolled is the maximum number of bytes resent without polling when a circuit opens or closes.
	// Congestion can cause circuits to close, and unnecessary retransmissions would prolong it.
	maxResendUnpolled = 16_000
)

// A peer is our view of another node.
type peer struct {
	id protocols.NodeID

	// These fields, along with mesh.routed, are the inputs to Machine.update, which must be called after each change.
	inRoster   bool // set by SetRoster
	linked     bool // set by LinkUp and LinkDown
	received   bool // whether a frame has arrived since we started using the current path
	stalled    bool // whether package acked reports that the peer isn't acknowledging
	upEventDue bool // whether to emit Up even if the peer is already up

	circuit *circuit // nil unless the latest link was relayed

	// Machine.update derives these fields from the inputs.
	path   Path // where frames are sent, whether or not the peer responds
	up     bool // whether the last event was Up
	intact bool // see Up.Intact

	// moveAt is the earliest time at which a slow conversation may switch paths. stay is the minimum time between
	// switches, which doubles as long as switching doesn't help. See circuit.go.
	moveAt, stay protocols.Time

	salvage salvage // see salvage.go

	// probeAt is when to probe a forwarded or relayed peer, or Never.
	probeAt protocols.Time

	// remeasureAt is when to probe the peer if its estimate is still high, or Never. It's set by receiveFrame.
	remeasureAt protocols.Time

	// discarded is true if we dropped messages from the peer because it wasn't in the roster. If it later joins,
	// SetRoster restarts the conversation to make it resend them.
	discarded bool

	// announced is the peer's latest announcement, or zero if it hasn't sent one.
	announced announcement

	// remindAt is when to repeat Up for a neighbor with a different roster. It's Never for all other peers.
	remindAt protocols.Time

	// inOverlay is true while the link to this peer is part of the current overlay. joinAt is the earliest time it may
	// join, and measureAt is when its round-trip time will next be reported to the overlay.
	inOverlay         bool
	joinAt, measureAt protocols.Time

	// leaveAt is when the link leaves the overlay because the peer has moved on to another roster, or Never. It's set
	// by receiveAnnouncement and reset by buildMesh.
	leaveAt protocols.Time
}

// search returns the index of id in m.peers, or where it would be inserted, and whether it was found.
func (m *Machine) search(id protocols.NodeID) (int, bool) {
	return slices.BinarySearchFunc(m.peers, id, func(p *peer, id protocols.NodeID) int { return cmp.Compare(p.id, id) })
}

// peer returns the peer with the given ID, or nil if that node is neither in the roster nor linked.
func (m *Machine) peer(id protocols.NodeID) *peer {
	if i, ok := m.search(id); ok {
		return m.peers[i]
	}
	return nil
}

// statsOf returns the statistics for the conversation with p.
func (m *Machine) statsOf(p *peer) acked.Stats {
	stats, _ := m.acked.Stats(p.id) // addPeer starts a conversation with every peer
	return stats
}

// addPeer returns the peer with the given ID, creating it and starting a conversation if necessary.
func (m *Machine) addPeer(id protocols.NodeID) *peer {
	i, ok := m.search(id)
	if !ok {
		m.peers = slices.Insert(m.peers, i, &peer{
			id:          id,
			probeAt:     protocols.Never,
			remeasureAt: protocols.Never,
			remindAt:    protocols.Never,
			leaveAt:     protocols.Never,
		})
		m.startConversation(m.peers[i])
	}
	return m.peers[i]
}

// startConversation resets the state that package acked keeps for p. To the peer, this looks as if we restarted, so it
// resends any messages we need.
func (m *Machine) startConversation(p *peer) {
	m.acked.Remove(p.id)
	if err := m.acked.Add(p.id, m.nonce()); err != nil {
		panic(fmt.Sprintf("channels: %v", err)) // the peer was just removed, and isn't this node
	}
	p.path = Unreachable
	p.received = false
	p.stalled = false
	p.discarded = false
	p.intact = false
}

// removeUnknownPeers removes the peers that are neither in the roster nor linked.
func (m *Machine) removeUnknownPeers() {
	m.peers = slices.DeleteFunc(m.peers, func(p *peer) bool {
		isUnknown := !p.inRoster && !p.linked
		if isUnknown {
			m.acked.Remove(p.id)
		}
		return isUnknown
	})
}

// update recomputes the path to p and emits Up or Down as needed.
func (m *Machine) update(now protocols.Time, p *peer, e *Effects) {
	m.updateOverlayLink(now, p, e)

	best := m.bestPath(p)
	switch {
	case best == p.path:
	case p.linked && p.path != Unreachable: // a bypass is starting or ending; new links are handled by LinkUp
		p.path = best
		p.moveAt = now + max(p.stay, minStay)
		m.acked.Reroute(now, p.id, best == Direct)
	default:
		m.setPath(now, p, best)
	}

	if m.hasOtherRoster(p) {
		p.remindAt = min(p.remindAt, now+remindEvery)
	} else {
		p.remindAt = protocols.Never
	}

	up := p.received && !p.stalled
	if p.upEventDue {
		p.intact = false
	}
	switch {
	case up && (!p.up || p.upEventDue):
		e.Out = append(e.Out, Up{p.id, p.intact})
		p.intact = true
	case !up && p.up:
		e.Out = append(e.Out, Down{p.id})
	}
	p.up = up
	p.upEventDue = false
}

// bestPath picks the path to p. It prefers the link, unless that's a bypassed circuit and there's a route.
func (m *Machine) bestPath(p *peer) Path {
	if p.inRoster && m.mesh != nil {
		needsRoute := !p.linked || m.isBypassed(p)
		if needsRoute && m.meshForPeer(p).routed[p.id] {
			return Forwarded
		}
	}
	if p.linked {
		return Direct
	}
	return Unreachable
}

// setPath switches p to path and retransmits any unacknowledged messages over it.
func (m *Machine) setPath(now protocols.Time, p *peer, path Path) {
	p.path = path
	p.probeAt = protocols.Never

	// A peer with a direct link stays up. One that lost its link has to respond again first, because it may have
	// crashed, and the overlay takes a few seconds to find that out.
	if !p.linked {
		p.received = false
	}

	switch {
	case path == Unreachable:
		m.acked.PeerDown(now, p.id)
		return
	case p.circuit != nil && m.statsOf(p).InFlight > maxResendUnpolled:
		m.acked.Reroute(now, p.id, path == Direct)
	case path == Direct:
		m.acked.LinkUp(now, p.id)
	default:
		m.acked.PeerUp(now, p.id)
	}
	m.announce(now, p) // the acknowledgement will confirm that the path works
}

// receiveFrame processes an acked frame that arrived over a link or through the overlay.
func (m *Machine) receiveFrame(now protocols.Time, p *peer, protocol protocols.Protocol, frame []byte, e *Effects) {
	p.received = p.path != Unreachable
	if p.path == Forwarded {
		p.probeAt = now + probeAfter
	}

	m.update(now, p, e)
	m.handleAcked(now, m.acked.Step(now, p.id, protocol, frame), e)

	if p.remeasureAt == protocols.Never && m.isSlow(p) {
		p.remeasureAt = now + remeasureAfter
	}
}

// isSlow reports whether p's round-trip estimate results in longer timeouts than the default. An idle node doesn't take
// measurements, so without a probe, a high estimate would linger after its cause was gone.
func (m *Machine) isSlow(p *peer) bool { return m.Estimate(p.id).Bound() > protocols.InitialBound }

// handleAcked transmits the frames from package acked and applies its events to the peers.
func (m *Machine) handleAcked(now protocols.Time, effects acked.Effects, e *Effects) {
	e.Faults = append(e.Faults, effects.Faults...)
	m.transmit(now, effects.Send, e)

	for _, event := range effects.Out {
		var p *peer
		switch event := event.(type) {
		case acked.Received:
			p = m.peer(event.From)
			m.receiveMessage(now, p, event, e)
		case acked.Resumed:
			p = m.peer(event.Peer)
			p.upEventDue = true
			m.announce(now, p)
		case acked.Stalled:
			p = m.peer(event.Peer)
			p.stalled = true
		case acked.Recovered:
			p = m.peer(event.Peer)
			p.stalled = false
		}
		m.update(now, p, e)
	}
}

// receiveMessage handles an announcement or passes a message on to the caller. Peers outside the roster may only use
// the log, whose entries carry their own certificates.
func (m *Machine) receiveMessage(now protocols.Time, p *peer, message acked.Received, e *Effects) {
	switch {
	case message.Protocol == announcements:
		m.receiveAnnouncement(now, p, message.Body, e)
	case p.inRoster || message.Protocol == protocols.Log:
		e.Out = append(e.Out, Received(message))
	default:
		p.discarded = true
	}
}
