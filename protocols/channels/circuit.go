package channels

import (
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// A relay or a forwarder can pass so little that nothing times out and yet nothing gets done. A full line looks the
// same, and measuring the difference would fill it further. So a conversation that is behind just takes its next path,
// and waits twice as long each time. docs/spec/transport.md has the rules, under "Conversations that fall behind".

// Durations in milliseconds.
const (
	watchAfter   = 5_000       // from a frame that needs no acknowledgement to the probe that follows it
	behindAfter  = 10_000      // how long a message waits before its conversation is behind
	promptWithin = 3_000       // how long it may wait while the conversation keeps up
	patience     = 40_000      // replaces behindAfter on a circuit, unless the node is calm
	minStay      = 15_000      // on a path, however far the conversation is behind
	maxStay      = 60_000      // the limit of its doubling
	avoidFor     = 10 * 60_000 // how long a circuit is avoided after it was last behind
)

// A circuit is the state of a relayed link. It outlasts the connection, because the relay can reset that at will.
type circuit struct {
	downAt     protocols.Time // when the link was last lost
	avoidUntil protocols.Time // until when this node avoids the link, as its link state says; 0 if it does not
	marked     bool           // the peer's link state says the same; follow writes it
	left       bool           // the peer has taken a route; follow writes it
}

// SetRelayed reports whether the link to a node passes through a relay. The value is false at first, and holds across
// [Machine.LinkDown] for as long as the node is in the roster.
func (m *Machine) SetRelayed(now protocols.Time, id protocols.NodeID, relayed bool) Effects {
	var e Effects
	p := m.peer(id)
	if p == nil || relayed == (p.circuit != nil) {
		return e
	}
	p.circuit, p.measureAt = nil, now
	if relayed {
		p.circuit, p.moveAt = &circuit{downAt: now}, now+minStay
	}
	m.update(now, p, &e)
	return e
}

func (p *peer) isAvoided() bool { return p.circuit != nil && p.circuit.avoidUntil != 0 }

// isBypassed reports whether either end avoids a circuit, and there is a route of which no link is avoided.
func (m *Machine) isBypassed(p *peer) bool {
	if c := p.circuit; c == nil || (c.avoidUntil == 0 && !c.left) {
		return false
	}
	route, _ := m.meshFor(p).overlay.Route(p.id)
	return len(route.Hops) > 0 && !route.Avoided
}

// follow keeps both ends of a circuit on the same kind of path, since each needs the other's acknowledgements. It
// believes the peer, which can harm only its own conversation. forwarded is true if a frame has just come by a route.
func (m *Machine) follow(now protocols.Time, p *peer, forwarded bool, e *Effects) {
	c := p.circuit
	if c == nil || m.mesh == nil {
		return
	}
	listed, avoided := m.meshFor(p).overlay.LinkFrom(p.id)
	if listed && !avoided && c.marked {
		c.avoidUntil, p.measureAt = 0, now // the peer has returned
	}
	before := *c
	c.marked = avoided || (c.marked && !listed)
	// A relay that keeps resetting the circuit can keep it out of the link state.
	isLeaving := forwarded && p.linked && (avoided || now >= p.moveAt)
	c.left = (avoided || !listed) && (c.left || isLeaving)
	if *c != before {
		m.update(now, p, e)
	}
}

// watch follows a vote or a forwarded frame on a circuit with a probe, because nothing else would show their delay.
func (p *peer) watch(now protocols.Time) {
	if p != nil && p.circuit != nil && p.path == Direct {
		p.probeAt = min(p.probeAt, now+watchAfter)
	}
}

// keepsUp reports whether a peer is up, and no message has waited long for it.
func (m *Machine) keepsUp(now protocols.Time, p *peer) bool {
	return p.up && m.acked.Backlog(p.id) > now-promptWithin
}

// isCalm reports whether half of the conversations keep up and have short round trips. Then the lines are not full.
func (m *Machine) isCalm(now protocols.Time) bool {
	lead := 0
	for _, p := range m.peers {
		if e := m.Estimate(p.id); p.inRoster && e.Measured && e.Bound() < promptWithin && m.keepsUp(now, p) {
			lead++
		} else if p.inRoster {
			lead--
		}
	}
	return lead >= 0
}

// mayLeave reports whether a circuit that is behind, and not overload, is the likely cause. A small frame costs forty
// times as much on a route, so leaving circuits because of overload would keep the overload going. In the end every
// circuit is left, since the only honest route may be one that never keeps up.
func (m *Machine) mayLeave(now protocols.Time, p *peer) bool {
	waited := now - m.acked.Backlog(p.id)
	hasGoodLink := slices.ContainsFunc(m.peers, func(q *peer) bool { return q.path == Direct && m.keepsUp(now, q) })
	return (hasGoodLink && (waited >= patience || m.isCalm(now))) || waited >= avoidFor
}

// pathDeadline returns when nextPath is due. A link without a relay is never left.
func (m *Machine) pathDeadline(p *peer) protocols.Time {
	deadline := protocols.Never
	if m.mesh != nil && p.inRoster && (p.path == Forwarded || (p.linked && p.circuit != nil)) {
		if oldest := m.acked.Backlog(p.id); oldest != protocols.Never {
			deadline = max(oldest+behindAfter, p.moveAt)
		}
	}
	if p.isAvoided() {
		deadline = min(deadline, p.circuit.avoidUntil)
	}
	return deadline
}

// nextPath moves a conversation from its circuit to a route, or from its route to the circuit or the next route.
func (m *Machine) nextPath(now protocols.Time, p *peer, e *Effects) {
	p.measureAt = now
	if p.isAvoided() && now >= p.circuit.avoidUntil {
		p.circuit.avoidUntil = 0
		m.update(now, p, e)
		return
	}
	if now >= p.moveAt+p.stay { // the path has kept up for a while
		p.stay = 0
	}
	from := p.path
	if from == Forwarded {
		m.meshFor(p).overlay.Unanswered(now, p.id)
	}
	if from == Forwarded && p.isAvoided() {
		p.circuit.avoidUntil = 0
	} else if p.linked && (from == Forwarded || m.mayLeave(now, p)) {
		p.circuit.avoidUntil = now + avoidFor
	}
	m.update(now, p, e)
	if from == Forwarded && p.path == Forwarded {
		m.acked.Reroute(now, p.id, false)
	}
	if p.path == Forwarded {
		p.stay = min(2*max(p.stay, minStay), maxStay)
	}
	p.moveAt = now + max(p.stay, minStay)
}
