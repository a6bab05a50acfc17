package overlay

import (
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// A forwarder can provoke ordinary frames by keeping and releasing others, so it can decide what copyBudget is spent on
// and which route a retransmission takes. Salvages therefore share neither with ordinary frames. The caller decides
// when to start one, and both ends send all of its frames the same way. See "Salvages" in docs/spec/transport.md.
const (
	// salvageRate is in bytes per second, charged per link like copyRate. It doesn't depend on congestion, since a
	// forwarder can fake that.
	salvageRate  = copyRate
	salvageBurst = copyBurst

	// smallSalvageBytes covers the rest of a salvage: a ping, a pong, two handshake packets and an acknowledgement.
	smallSalvageBytes = 5*maxHeader + 512

	// Replies aren't charged to salvageBudget, so we limit the salvage frames that we accept from each member. Beyond a
	// burst, that's one per interval, in milliseconds. Floods have their own limit, which an honest member stays
	// below. Forwarders can only use it up with old floods, since they can't hold one back while there's an honest
	// path. They can replay old ones after we restart, but only once each.
	salvageFrameBurst  = 20
	routedSalvageEvery = 1_000
	floodSalvageEvery  = FloodSalvageSpacing / salvageFrameBurst
)

// FloodSalvageSpacing is the minimum interval between flooded salvages to one member, in milliseconds. The caller must
// enforce it, or the member may drop their frames.
const FloodSalvageSpacing = 60_000

// A Way is how the frames of a salvage travel to one member: over one route, or as full floods.
type Way struct {
	to    uint16
	route []uint16 // nil for floods
}

// IsFlood reports whether the frames are flooded.
func (w Way) IsFlood() bool { return w.route == nil }

// Equal reports whether two ways lead to the same member in the same manner.
func (w Way) Equal(other Way) bool { return w.to == other.to && slices.Equal(w.route, other.route) }

// Salvaged is like [Delivered], for a body that was sent with [Machine.SendSalvage]. Back is the way to reply.
type Salvaged struct {
	From protocols.NodeID
	Body []byte
	Back Way
}

func (Salvaged) event() {}

// PayForSalvage tries to pay for sending bodies of the given sizes to another member, and for the reply. If it returns
// false, the member's share of the budget starts saving up, and the caller must ask again within two minutes.
//
// try is the number of salvages that have failed since the last flood. Each one selects another route, and a flood
// comes after the last. The order is most expensive first, because ordinary retries start at the other end.
func (m *Machine) PayForSalvage(now protocols.Time, to protocols.NodeID, try int, sizes []int) (Way, bool) {
	m.now = now
	way := Way{to: m.index[to]}

	var links int
	if routes := m.allRoutesTo(way.to).routes; try < len(routes) {
		way.route = routes[len(routes)-1-try]
		links = len(way.route) - 1
	} else {
		links = m.linksCrossed(way.to, FullFloodAfter)
	}

	bytes := smallSalvageBytes
	for _, size := range sizes {
		bytes += maxHeader + size
	}
	return way, m.salvageBudget.takeAlone(now, way.to, int64(links*bytes))
}

// SendSalvage sends a body of 1 to MaxBody bytes. It must be part of a salvage that [Machine.PayForSalvage] has paid
// for, or a reply to a [Salvaged] event.
func (m *Machine) SendSalvage(now protocols.Time, way Way, body []byte) Effects {
	m.now = now
	var e Effects
	size := int64(maxHeader + len(body))

	if way.IsFlood() {
		// Never refuse a flood, or ordinary frames could block it. They wait for the overdraft to be repaid instead.
		m.sourceBudget.overdraw(now, way.to, size)
		m.stats.Floods++
		m.send(&e, m.sign(frame{kind: kindFloodSalvage, dst: way.to, body: body}), m.upExcept(m.self)...)
		return e
	}

	if m.sourceBudget.take(now, way.to, size, framesPerMessage*size) {
		m.stats.Routed++
		m.send(&e, m.sign(frame{kind: kindRoutedSalvage, dst: way.to, route: way.route, body: body}), way.route[1])
	}
	return e
}

// deliverSalvage emits the body of a verified salvage frame addressed to this member.
func (m *Machine) deliverSalvage(now protocols.Time, f *frame, e *Effects) {
	p := &m.paths[f.src]
	limit, cost := &p.floodSalvages, int64(floodSalvageEvery)
	if f.isRouted() {
		limit, cost = &p.routedSalvages, routedSalvageEvery
	}
	if !limit.Take(now, cost) {
		m.stats.OverBudget++
		return
	}

	back := Way{to: f.src}
	if f.isRouted() {
		back.route = slices.Clone(f.route)
		slices.Reverse(back.route)
	}
	e.Out = append(e.Out, Salvaged{From: m.members[f.src].ID, Body: f.body, Back: back})
}

// allRoutesTo is like routesTo, but searches for the full number of routes, as if widenAfter of them had just failed.
func (m *Machine) allRoutesTo(to uint16) *paths {
	p := &m.paths[to]
	p.failed = max(p.failed, widenAfter)
	p.failedAt = m.now
	return m.routesTo(to)
}
