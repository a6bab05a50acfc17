package channels

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/protocols/overlay"
	"github.com/frostfed/frostfed/internal/protocols/sealed"
	"github.com/frostfed/frostfed/protocols"
)

const (
	// joinDelay is how long a link waits before joining a new overlay, or rejoining one it has left, in milliseconds.
	// This gives links to new nodes time to come up, so that they usually make it into our first link state. That
	// matters because the overlay delays a second link state by five seconds. The delay also limits how often a
	// neighbor can make us recompute routes.
	joinDelay = 1_000

	// overlap is how long a mesh outlives its roster, in milliseconds. The next mesh can take up to six seconds to
	// start working after the last node on a route has caught up.
	overlap = 15_000

	// measureEvery is how often a link's round-trip time is reported to the overlay, in milliseconds.
	measureEvery = 60_000

	// smallFrame is the size in bytes up to which copies of a forwarded frame may still be sent over the bypassed
	// circuit to its recipient. See sendForwarded.
	smallFrame = 1_000

	// minMeshSize is the smallest roster with room for a sender, a recipient and a forwarder.
	minMeshSize = 3
)

// Arguments for overlay.Machine.Link.
const (
	linkUp     = true
	linkDown   = false
	unknownRTT = 0
)

// A mesh forwards frames among the nodes in one roster. Its overlay and sealed machines both identify nodes by roster
// index, so they're created and dropped together.
type mesh struct {
	overlay *overlay.Machine
	sealed  *sealed.Machine

	// State for salvages; see salvage.go. Few meshes ever need floodSealed, so sealedFor creates it from sealedConfig.
	floodSealed    *sealed.Machine
	sealedConfig   sealed.Config
	salvagePackets []salvagePacket

	roster [32]byte                  // hash of the roster
	size   int                       // number of nodes in the roster
	routed map[protocols.NodeID]bool // nodes that the overlay has a route to; updated by handleReach
	endsAt protocols.Time            // expiry time, set when the roster is replaced
}

// buildMesh replaces the current mesh with one for a new roster. It leaves m.mesh nil if the roster is too small to
// have a forwarder, is too large for package overlay, or includes a node without an identity key.
func (m *Machine) buildMesh(now protocols.Time, roster []Peer, e *Effects) {
	// If the old mesh has any links, let it keep forwarding while the new one forms.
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

	if len(roster) < minMeshSize || len(roster) > protocols.MaxRoster {
		return
	}

	overlayConfig := overlay.Config{
		Context: m.announcement.roster,
		Self:    m.cfg.Self,
		Sign:    func(preimage []byte) [64]byte { return overlay.Sign(m.cfg.Identity, preimage) },

		MinIncarnation: uint64(max(m.cfg.StartedAt, 0)),
	}
	sealedConfig := sealed.Config{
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
		member := overlay.Member{ID: entry.ID, Identity: [32]byte(identity)}
		overlayConfig.Members = append(overlayConfig.Members, member)
		sealedConfig.Members = append(sealedConfig.Members, sealed.Member(entry))
	}

	overlayMachine, overlayEffects, err := overlay.Restore(overlayConfig, m.records)
	if err != nil {
		panic(fmt.Sprintf("channels: %v", err)) // New validated the records, and the roster is canonical
	}
	sealedConfig.Incarnation = overlayMachine.Incarnation()
	sealedMachine, sealedEffects, err := sealed.New(sealedConfig)
	if err != nil {
		panic(fmt.Sprintf("channels: %v", err)) // a canonical roster lists this node with its own key
	}

	m.mesh = &mesh{
		overlay: overlayMachine,
		sealed:  sealedMachine,
		roster:  m.announcement.roster,
		size:    len(roster),
		routed:  make(map[protocols.NodeID]bool),

		sealedConfig: sealedConfig,
	}

	// A frame identifies its mesh only by roster, so two meshes for the same roster can't coexist.
	m.previous = slices.DeleteFunc(previous, func(via *mesh) bool { return via.roster == m.mesh.roster })
	m.handleOverlay(now, m.mesh, overlayEffects, e)
	m.handleSealed(now, m.mesh, sealedEffects, e)
}

// dropPrevious removes the mesh for an earlier roster and updates any paths that may have used it.
func (m *Machine) dropPrevious(now protocols.Time, via *mesh, e *Effects) {
	m.previous = slices.DeleteFunc(slices.Clone(m.previous), func(other *mesh) bool { return other == via })
	for _, p := range m.peers {
		m.update(now, p, e)
	}
}

// meshForPeer returns the mesh to use for a forwarded peer: the newest one with a route, or m.mesh if none has one.
func (m *Machine) meshForPeer(p *peer) *mesh {
	for _, via := range m.previous {
		if via.routed[p.id] && !m.mesh.routed[p.id] {
			return via
		}
	}
	return m.mesh
}

// canForward reports whether the link to p belongs in the overlay. That includes links to neighbors that haven't
// reached this roster yet, which is safe because routes won't use the link until the neighbor lists it too. If we left
// such a neighbor out of our link state, every other node would relay the link state to it, and each roster change
// would cost n³ frames.
func (m *Machine) canForward(p *peer) bool {
	if m.mesh == nil || !p.linked || !p.inRoster {
		return false
	}
	hasAnnounced := p.announced != announcement{}
	hasMovedOn := p.leaveAt != protocols.Never
	return hasAnnounced && !hasMovedOn
}

// updateOverlayLink tells the overlay whether the link to p is usable, and how fast it is.
func (m *Machine) updateOverlayLink(now protocols.Time, p *peer, e *Effects) {
	if !p.linked || !p.inRoster {
		for _, via := range m.previous {
			m.handleOverlay(now, via, via.overlay.Link(now, p.id, linkDown, unknownRTT), e)
		}
	}

	if !m.canForward(p) {
		if !p.linked || now >= p.leaveAt {
			m.leaveOverlay(now, p, e)
		}
		return
	}

	dueAt := p.measureAt
	if !p.inOverlay {
		dueAt = max(p.joinAt, m.startup.endsAt)
	}
	if now < dueAt {
		return
	}

	p.inOverlay = true
	p.measureAt = now + measureEvery
	m.handleOverlay(now, m.mesh, m.mesh.overlay.Link(now, p.id, linkUp, m.linkRTT(p)), e)
}

// linkRTT returns the round-trip time that the overlay should use to compute the cost of the link to p.
func (m *Machine) linkRTT(p *peer) protocols.Time {
	switch {
	case p.isAvoided():
		return overlay.Avoided
	case p.circuit != nil:
		return overlay.Relayed
	default:
		return m.statsOf(p).RTT
	}
}

// leaveOverlay removes the link to p from the current overlay.
func (m *Machine) leaveOverlay(now protocols.Time, p *peer, e *Effects) {
	if p.inOverlay {
		p.inOverlay = false
		p.joinAt = now + joinDelay
		m.handleOverlay(now, m.mesh, m.mesh.overlay.Link(now, p.id, linkDown, unknownRTT), e)
	}
}

// A forwardedFrame is the plaintext carried by package sealed.
//
//	protocol u8+bytes | acked frame
type forwardedFrame struct {
	protocol protocols.Protocol
	frame    []byte
}

func (f *forwardedFrame) layout(c *codec.Codec) {
	codec.Bytes(c, 1, &f.protocol)
	c.Rest(&f.frame)
}

// plaintextOf encodes a frame from package acked as a forwardedFrame.
func plaintextOf(frame protocols.Envelope) []byte {
	plaintext := forwardedFrame{frame.Protocol, frame.Body}
	return codec.Write(plaintext.layout)
}

// transmit sends frames from package acked over each recipient's current path. There always is one, since acked doesn't
// send to unreachable peers.
func (m *Machine) transmit(now protocols.Time, frames []protocols.Envelope, e *Effects) {
	for _, frame := range frames {
		p := m.peer(frame.To)
		if p.path == Direct {
			e.Send = append(e.Send, frame)
		} else {
			m.sendForwarded(now, p, frame, e)
		}
	}
}

// sendForwarded encrypts a frame from package acked and sends it through the overlay.
func (m *Machine) sendForwarded(now protocols.Time, p *peer, frame protocols.Envelope, e *Effects) {
	// Each timeout escalates forwarding: from a single route to disjoint routes, and then to flooding.
	attempts := m.acked.Attempts(p.id, frame.Protocol)
	via := m.meshForPeer(p)
	if attempts > 0 {
		via.overlay.Unanswered(now, p.id)
	}

	before := len(e.Send)
	m.handleSealed(now, via, via.sealed.Send(now, p.id, plaintextOf(frame), attempts), e)

	// If a forwarded peer has a link, it's a bypassed circuit. Filter out any large copies headed for it. They would
	// clog the circuit, and we'll need it if the bypass fails.
	if p.linked && len(frame.Body) > smallFrame {
		others := slices.DeleteFunc(e.Send[before:], func(f protocols.Envelope) bool { return f.To == p.id })
		e.Send = e.Send[:before+len(others)]
	}
}

// handleSealed processes the effects of a mesh's sealed machine. Packets go down to the overlay, and decrypted frames
// go up to package acked.
func (m *Machine) handleSealed(now protocols.Time, via *mesh, effects sealed.Effects, e *Effects) {
	e.Faults = append(e.Faults, effects.Faults...)
	for _, event := range effects.Out {
		switch event := event.(type) {
		case sealed.Packet:
			// Retries are flooded, so drop them if the peer is unreachable. Otherwise every node would spend a minute
			// flooding handshakes for a dead node.
			p := m.peer(event.To)
			if p == nil || (p.path == Unreachable && event.Try > 1) {
				continue
			}
			via.overlay.SetUncongested(m.isUncongested(now) && !m.salvagesMostOthers(now, p))
			m.handleOverlay(now, via, via.overlay.Originate(now, event.To, event.Body, event.Try), e)
		case sealed.Opened:
			m.receivePlaintext(now, event, e)
		}
	}
}

// receivePlaintext passes a decrypted frame to package acked and returns it, or returns false if there isn't one.
func (m *Machine) receivePlaintext(now protocols.Time, opened sealed.Opened, e *Effects) (forwardedFrame, bool) {
	var plaintext forwardedFrame
	if !codec.Read(opened.Body, plaintext.layout) {
		e.Blame(opened.From, FaultMalformed, "decrypted message does not contain a frame")
		return forwardedFrame{}, false
	}
	if plaintext.protocol == protocols.Overlay { // reserved protocol name
		return forwardedFrame{}, false
	}

	m.followPeerPath(now, m.peer(opened.From), true /* forwarded */, e)
	m.receiveFrame(now, m.peer(opened.From), plaintext.protocol, plaintext.frame, e)
	return plaintext, true
}

// handleOverlay adds the effects of a mesh's overlay to e, and passes delivered packets to its sealed machine.
func (m *Machine) handleOverlay(now protocols.Time, via *mesh, effects overlay.Effects, e *Effects) {
	if len(effects.Persist) > 0 && via != m.mesh {
		// An old overlay needs a new incarnation, but can't persist one because the only record belongs to the current
		// overlay.
		m.dropPrevious(now, via, e)
		return
	}
	if len(effects.Persist) > 0 {
		m.records = effects.Persist // the overlay has only one record
		e.Persist = append(e.Persist, effects.Persist...)
	}

	for _, frame := range effects.Send {
		m.peer(frame.To).scheduleCircuitProbe(now)
	}
	e.Send = append(e.Send, effects.Send...)
	e.Faults = append(e.Faults, effects.Faults...)

	for _, event := range effects.Out {
		switch event := event.(type) {
		case overlay.Delivered:
			if p := m.peer(event.From); p != nil && p.inRoster {
				m.handleSealed(now, via, via.sealed.Step(now, event.From, event.Body), e)
			}
		case overlay.Salvaged:
			if p := m.peer(event.From); p != nil && p.inRoster {
				m.receiveSalvage(now, via, event, e)
			}
		case overlay.Reach:
			m.handleReach(now, via, event, e)
		case overlay.IncarnationRaised:
			m.mesh.sealed.SetIncarnation(event.Incarnation)
			if m.mesh.floodSealed != nil {
				m.mesh.floodSealed.SetIncarnation(event.Incarnation)
			}
		}
	}
}

// handleReach records that a mesh has gained or lost a route to a node.
func (m *Machine) handleReach(now protocols.Time, via *mesh, reach overlay.Reach, e *Effects) {
	via.routed[reach.Member] = reach.Up
	p := m.peer(reach.Member)
	if p == nil { // no longer in the roster
		return
	}

	gainsCurrentRoute := via == m.mesh && reach.Up
	if gainsCurrentRoute && p.path == Forwarded && m.statsOf(p).Attempts > 0 {
		m.acked.PeerUp(now, p.id) // the previous mesh isn't working, so retry on the new one without waiting
	}
	m.update(now, p, e)
}
