package channels

import (
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// This file moves a conversation off a path that is too slow. Two kinds of path depend on third parties: a circuit,
// which is a libp2p connection through a relay, and a route, on which other members forward the frames.
//
// A relay or a forwarder can pass just enough data that nothing times out, but too little for the protocols to make
// progress. A congested link looks the same, and measuring the difference would add to the congestion. So a
// conversation is simply called behind once its oldest message has waited for behindAfter. It then tries its next path,
// and waits twice as long before each further move. A node that leaves a circuit marks it as avoided in its link state,
// so that the peer and other members' routes leave it too.
//
// docs/spec/transport.md has the rules, under "Conversations that fall behind".

// Durations in milliseconds.
const (
	circuitProbeAfter = 5_000       // from a frame that needs no acknowledgement to the probe that follows it
	behindAfter       = 10_000      // how long a message waits before its conversation is behind
	promptWithin      = 3_000       // how long it may wait while the conversation keeps up
	leaveAfter        = 40_000      // how long it waits before a circuit is left despite congestion
	minStay           = 15_000      // the least time on a path, however far the conversation is behind
	maxStay           = 60_000      // the limit up to which that time doubles
	avoidFor          = 10 * 60_000 // how long a circuit is avoided after it was last behind
)

// A circuit is the state of a relayed link. It outlasts the connection, because the relay can reset that at will.
type circuit struct {
	downAt     protocols.Time // when the link was last lost
	avoidUntil protocols.Time // until when this node avoids the link, as its link state says; 0 if it does not
	peerAvoids bool           // the peer's link state avoids the link; followPeerPath writes it
	peerLeft   bool           // the peer has taken a route; followPeerPath writes it
}

// SetRelayed records whether the link to a node passes through a relay. The value is false at first, and holds across
// [Machine.LinkDown] for as long as the node is in the roster.
func (m *Machine) SetRelayed(now protocols.Time, id protocols.NodeID, relayed bool) Effects {
	var e Effects
	p := m.peer(id)
	if p == nil || relayed == (p.circuit != nil) {
		return e
	}

	p.circuit = nil
	p.measureAt = now // the overlay must learn the link's new cost
	if relayed {
		p.circuit = &circuit{downAt: now}
		p.moveAt = now + minStay
	}
	m.update(now, p, &e)
	return e
}

// isAvoided reports whether the link to the peer is a circuit that this node avoids.
func (p *peer) isAvoided() bool { return p.circuit != nil && p.circuit.avoidUntil != 0 }

// isBypassed reports whether either end avoids a circuit, and there is a route of which no link is avoided.
func (m *Machine) isBypassed(p *peer) bool {
	if c := p.circuit; c == nil || (c.avoidUntil == 0 && !c.peerLeft) {
		return false
	}
	route, _ := m.meshForPeer(p).overlay.Route(p.id) // a peer outside the mesh gets a route without hops
	return len(route.Hops) > 0 && !route.Avoided
}

// followPeerPath leaves a circuit when the peer has left it, and returns when the peer has returned. Otherwise the
// peer's messages would take the better path, but their acknowledgements would not. The peer's claims are not checked,
// because a lie harms only its own conversation. forwarded is true if a frame has just come by a route.
func (m *Machine) followPeerPath(now protocols.Time, p *peer, forwarded bool, e *Effects) {
	c := p.circuit
	if c == nil || m.mesh == nil {
		return
	}

	listed, avoided := m.meshForPeer(p).overlay.LinkFrom(p.id)
	peerHasReturned := c.peerAvoids && listed && !avoided
	if peerHasReturned {
		c.avoidUntil = 0
		p.measureAt = now
	}

	before := *c
	if listed {
		c.peerAvoids = avoided
	}

	// A forwarded frame shows that the peer has left the circuit, if its link state avoids or lacks the link. A missing
	// link counts too, because a relay that keeps resetting the circuit can keep it out of the link state.
	isLeaving := forwarded && p.linked && (avoided || now >= p.moveAt)
	if listed && !avoided {
		c.peerLeft = false
	} else if isLeaving {
		c.peerLeft = true
	}

	if *c != before {
		m.update(now, p, e)
	}
}

// scheduleCircuitProbe schedules a probe behind a quiet message or an overlay frame that is sent on a circuit. Neither
// causes an acknowledgement, so only the probe shows whether the relay delays them. p may be nil.
func (p *peer) scheduleCircuitProbe(now protocols.Time) {
	if p != nil && p.circuit != nil && p.path == Direct {
		p.probeAt = min(p.probeAt, now+circuitProbeAfter)
	}
}

// keepsUp reports whether a peer is up, and no message has waited long for it.
func (m *Machine) keepsUp(now protocols.Time, p *peer) bool {
	return p.up && m.acked.Backlog(p.id) > now-promptWithin
}

// isCalm reports whether at least half of the conversations in the roster keep up and have short round trips, which
// shows that the links are not congested.
func (m *Machine) isCalm(now protocols.Time) bool {
	var prompt, slow int
	for _, p := range m.peers {
		if !p.inRoster {
			continue
		}

		estimate := m.Estimate(p.id)
		if estimate.Measured && estimate.Bound() < promptWithin && m.keepsUp(now, p) {
			prompt++
		} else {
			slow++
		}
	}
	return prompt >= slow
}

// mayLeave reports whether a conversation that is behind may leave its circuit. It may if the circuit is a more likely
// cause than a general overload. A small frame costs forty times as much on a route, so leaving circuits during an
// overload would keep the overload going.
func (m *Machine) mayLeave(now protocols.Time, p *peer) bool {
	waited := now - m.acked.Backlog(p.id)
	if waited >= avoidFor {
		return true // even without a good link, because the only honest route may be one that never keeps up
	}

	hasGoodLink := slices.ContainsFunc(m.peers, func(q *peer) bool { return q.path == Direct && m.keepsUp(now, q) })
	return hasGoodLink && (waited >= leaveAfter || m.isCalm(now))
}

// pathDeadline returns when changePath is due. A link without a relay is never left.
func (m *Machine) pathDeadline(p *peer) protocols.Time {
	deadline := protocols.Never
	mayMove := p.path == Forwarded || (p.linked && p.circuit != nil)
	if m.mesh != nil && p.inRoster && mayMove {
		if oldest := m.acked.Backlog(p.id); oldest != protocols.Never {
			deadline = max(oldest+behindAfter, p.moveAt)
		}
	}
	if p.isAvoided() {
		deadline = min(deadline, p.circuit.avoidUntil)
	}
	return deadline
}

// changePath moves a conversation from its circuit to a route, or from its route to the circuit or the next route.
func (m *Machine) changePath(now protocols.Time, p *peer, e *Effects) {
	p.measureAt = now
	if p.isAvoided() && now >= p.circuit.avoidUntil {
		p.circuit.avoidUntil = 0
		m.update(now, p, e)
		return
	}

	if now >= p.moveAt+p.stay { // the path has kept up for a while
		p.stay = 0
	}

	// update derives the path from avoidUntil, and the overlay prefers another route after Unanswered.
	wasForwarded := p.path == Forwarded
	if wasForwarded {
		m.meshForPeer(p).overlay.Unanswered(now, p.id)
	}
	if wasForwarded && p.isAvoided() {
		p.circuit.avoidUntil = 0
	} else if p.linked && (wasForwarded || m.mayLeave(now, p)) {
		p.circuit.avoidUntil = now + avoidFor
	}
	m.update(now, p, e)

	if wasForwarded && p.path == Forwarded {
		const direct = false
		m.acked.Reroute(now, p.id, direct) // update does this only if the kind of path changes
	}
	if p.path == Forwarded {
		p.stay = min(2*max(p.stay, minStay), maxStay)
	}
	p.moveAt = now + max(p.stay, minStay)
}
