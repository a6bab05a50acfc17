package channels

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/overlay"
	"github.com/frostfed/frostfed/protocols/sealed"
)

const (
	// joinDelay is the time in milliseconds before a link joins a new overlay, or rejoins after it has left. Links to
	// new nodes come up meanwhile, so this node's first link state usually lists them. That matters because the overlay
	// delays a second link state by five seconds. The delay also limits how often a neighbour can make this node
	// compute routes.
	joinDelay = 1_000

	// overlap is the time in milliseconds for which a mesh outlives its roster. The next mesh needs up to six seconds
	// after the last node on a route has caught up.
	overlap = 15_000

	// measureEvery is the time in milliseconds between two reports of a link's round-trip time to the overlay.
	measureEvery = 60_000

	// smallFrame is the size in bytes up to which a flood also uses the circuit that its conversation has left.
	smallFrame = 1_000
)

// A mesh forwards frames among the nodes of one roster. Its overlay and sealed machines both identify nodes by their
// index in that roster, so they are built and dropped together.
type mesh struct {
	overlay *overlay.Machine
	sealed  *sealed.Machine

	roster [32]byte                  // the roster's hash
	size   int                       // the number of nodes in the roster
	routed map[protocols.NodeID]bool // the nodes to which the overlay knows a route; handleReach writes it
	endsAt protocols.Time            // set when the roster is replaced
}

// buildMesh replaces the mesh for a new roster. There is no mesh if nobody could forward, if the roster is too large
// for package overlay, or if a node has no identity key.
func (m *Machine) buildMesh(now protocols.Time, roster []Peer, e *Effects) {
	previous := slices.Clone(m.previous)
	if slices.ContainsFunc(m.peers, func(p *peer) bool { return p.inOverlay }) {
		m.mesh.endsAt = now + overlap
		previous = slices.Insert(previous, 0, m.mesh)
	}
	m.mesh, m.previous = nil, nil
	for _, p := range m.peers {
		p.inOverlay = false
		p.joinAt = now + joinDelay
		p.leaveAt = protocols.Never
	}
	if len(roster) < 3 || len(roster) > protocols.MaxRoster {
		return
	}
	forwarding := overlay.Config{
		Context: m.announcement.roster,
		Self:    m.cfg.Self,
		Sign:    func(preimage []byte) [64]byte { return overlay.Sign(m.cfg.Identity, preimage) },
	}
	sealing := sealed.Config{
		Context: m.announcement.roster,
		Self:    m.cfg.Self,
		Secret:  m.cfg.OverlaySecret,
		Rand:    m.cfg.Rand,
	}
	for _, entry := range roster {
		identity, ok := entry.ID.Identity()
		if !ok {
			return
		}
		forwarding.Members = append(forwarding.Members, overlay.Member{ID: entry.ID, Identity: [32]byte(identity)})
		sealing.Members = append(sealing.Members, sealed.Member(entry))
	}
	overlayMachine, overlayEffects, err := overlay.Restore(forwarding, m.records)
	if err != nil {
		panic(fmt.Sprintf("channels: %v", err)) // New has checked the records, and the roster is canonical
	}
	sealing.Incarnation = overlayMachine.Incarnation()
	sealedMachine, sealedEffects, err := sealed.New(sealing)
	if err != nil {
		panic(fmt.Sprintf("channels: %v", err)) // a canonical roster names this node with its own key
	}
	m.mesh = &mesh{
		overlay: overlayMachine, sealed: sealedMachine,
		roster: m.announcement.roster, size: len(roster), routed: make(map[protocols.NodeID]bool),
	}
	// Frames name only their roster, so two meshes of the same roster cannot coexist.
	m.previous = slices.DeleteFunc(previous, func(via *mesh) bool { return via.roster == m.mesh.roster })
	m.handleOverlay(now, m.mesh, overlayEffects, e)
	m.handleSealed(now, m.mesh, sealedEffects, e)
}

func (m *Machine) dropPrevious(now protocols.Time, via *mesh, e *Effects) {
	m.previous = slices.DeleteFunc(slices.Clone(m.previous), func(other *mesh) bool { return other == via })
	for _, p := range m.peers {
		m.update(now, p, e)
	}
}

// meshFor returns the mesh that carries the frames to a forwarded peer: the newest with a route, or else m.mesh.
func (m *Machine) meshFor(p *peer) *mesh {
	for _, via := range m.previous {
		if via.routed[p.id] && !m.mesh.routed[p.id] {
			return via
		}
	}
	return m.mesh
}

// canForward reports whether the link to a peer belongs in the overlay. That includes a neighbour that has yet to reach
// this roster: no route uses the link until the neighbour lists it too. If this node's link state left it out, all
// other nodes would pass that link state on to it, and a new roster would cost n³ frames.
func (m *Machine) canForward(p *peer) bool {
	hasAnnounced := p.announced != announcement{}
	hasMovedOn := p.leaveAt != protocols.Never
	return m.mesh != nil && p.linked && p.inRoster && hasAnnounced && !hasMovedOn
}

// updateOverlayLink tells the overlay whether it can use the link to a peer, and how fast that link is.
func (m *Machine) updateOverlayLink(now protocols.Time, p *peer, e *Effects) {
	if !p.linked || !p.inRoster {
		for _, via := range m.previous {
			m.handleOverlay(now, via, via.overlay.Link(now, p.id, false, 0), e)
		}
	}
	switch {
	case !m.canForward(p):
		if !p.linked || now >= p.leaveAt {
			m.leaveOverlay(now, p, e)
		}
	case !p.inOverlay && now >= max(p.joinAt, m.startup.endsAt), p.inOverlay && now >= p.measureAt:
		p.inOverlay, p.measureAt = true, now+measureEvery
		stats, _ := m.acked.Stats(p.id)
		if p.isAvoided() {
			stats.RTT = overlay.Avoided
		} else if p.circuit != nil {
			stats.RTT = overlay.Relayed
		}
		m.handleOverlay(now, m.mesh, m.mesh.overlay.Link(now, p.id, true, stats.RTT), e)
	}
}

func (m *Machine) leaveOverlay(now protocols.Time, p *peer, e *Effects) {
	if p.inOverlay {
		p.inOverlay, p.joinAt = false, now+joinDelay
		m.handleOverlay(now, m.mesh, m.mesh.overlay.Link(now, p.id, false, 0), e)
	}
}

// A forwardedFrame is the plaintext that package sealed carries.
//
//	protocol u8+bytes | frame of package acked
type forwardedFrame struct {
	protocol protocols.Protocol
	frame    []byte
}

func (f *forwardedFrame) layout(c *codec.Codec) {
	codec.Bytes(c, 1, &f.protocol)
	c.Rest(&f.frame)
}

// transmit sends frames of package acked on the path of each receiver. That package sends nothing without a path.
func (m *Machine) transmit(now protocols.Time, frames []protocols.Envelope, e *Effects) {
	for _, frame := range frames {
		if m.peer(frame.To).path == Direct {
			e.Send = append(e.Send, frame)
			continue
		}
		attempts := m.acked.Attempts(frame.To, frame.Protocol)
		via := m.meshFor(m.peer(frame.To))
		if attempts > 0 {
			via.overlay.Unanswered(now, frame.To)
		}
		// Each time-out escalates the forwarding: from one route to disjoint routes, and then to flooding.
		plaintext, before := forwardedFrame{frame.Protocol, frame.Body}, len(e.Send)
		m.handleSealed(now, via, via.sealed.Send(now, frame.To, codec.Write(plaintext.layout), attempts), e)
		if p := m.peer(frame.To); p.linked && len(frame.Body) > smallFrame {
			// Flooded copies would fill the circuit, which is needed again if the bypass fails.
			others := slices.DeleteFunc(e.Send[before:], func(f protocols.Envelope) bool { return f.To == p.id })
			e.Send = e.Send[:before+len(others)]
		}
	}
}

func (m *Machine) handleSealed(now protocols.Time, via *mesh, effects sealed.Effects, e *Effects) {
	e.Faults = append(e.Faults, effects.Faults...)
	for _, event := range effects.Out {
		switch event := event.(type) {
		case sealed.Packet:
			if p := m.peer(event.To); p == nil || (p.path == Unreachable && event.Try > 1) {
				continue // or all nodes would flood their handshakes with a dead node for a minute
			}
			via.overlay.SetCalm(m.isCalm(now))
			m.handleOverlay(now, via, via.overlay.Originate(now, event.To, event.Body, event.Try), e)
		case sealed.Opened:
			var plaintext forwardedFrame
			switch {
			case !codec.Read(event.Body, plaintext.layout):
				e.Blame(event.From, FaultMalformed, "the encrypted message holds no frame")
			case plaintext.protocol != protocols.Overlay: // that name is reserved
				m.follow(now, m.peer(event.From), true, e)
				m.receiveFrame(now, m.peer(event.From), plaintext.protocol, plaintext.frame, e)
			}
		}
	}
}

func (m *Machine) handleOverlay(now protocols.Time, via *mesh, effects overlay.Effects, e *Effects) {
	if len(effects.Persist) > 0 && via != m.mesh {
		m.dropPrevious(now, via, e) // it needs a new incarnation, but the record belongs to the current overlay
		return
	}
	if len(effects.Persist) > 0 {
		m.records = effects.Persist // the overlay has only one record
		e.Persist = append(e.Persist, effects.Persist...)
	}
	for _, frame := range effects.Send {
		m.peer(frame.To).watch(now)
	}
	e.Send = append(e.Send, effects.Send...)
	e.Faults = append(e.Faults, effects.Faults...)
	for _, event := range effects.Out {
		switch event := event.(type) {
		case overlay.Delivered:
			if p := m.peer(event.From); p != nil && p.inRoster {
				m.handleSealed(now, via, via.sealed.Step(now, event.From, event.Body), e)
			}
		case overlay.Reach:
			m.handleReach(now, via, event, e)
		case overlay.IncarnationRaised:
			m.mesh.sealed.SetIncarnation(event.Incarnation)
		}
	}
}

func (m *Machine) handleReach(now protocols.Time, via *mesh, reach overlay.Reach, e *Effects) {
	via.routed[reach.Member] = reach.Up
	p := m.peer(reach.Member)
	if p == nil { // it has left the roster
		return
	}
	if stats, _ := m.acked.Stats(p.id); via == m.mesh && reach.Up && p.path == Forwarded && stats.Attempts > 0 {
		m.acked.PeerUp(now, p.id) // a previous mesh has failed, so the new one need not wait for a time-out
	}
	m.update(now, p, e)
}
