package channels

import (
	"cmp"
	"slices"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/protocols/sealed"
	"github.com/frostfed/frostfed/protocols"
)

const tagRoster = "frostfed/v1/peers roster"

// A Peer is a roster entry.
type Peer struct {
	ID protocols.NodeID

	// Overlay is the node's X25519 public key, used to encrypt messages forwarded to it.
	Overlay [32]byte
}

// SetRoster replaces the roster. Order doesn't matter, and this node is always included whether or not it's listed. If
// an ID appears twice, the first entry wins. Setting the same roster again has no effect.
//
// Nodes only forward for each other if their rosters are identical, so once a node has caught up with the log, its
// roster must depend only on replicated state.
func (m *Machine) SetRoster(now protocols.Time, roster []Peer) Effects {
	var e Effects
	roster = m.canonicalRoster(roster)
	hash := m.hashRoster(roster)
	if hash == m.announcement.roster {
		return e
	}

	m.announcement = announcement{roster: hash, incarnation: m.nonce()}
	for _, p := range m.peers {
		p.inRoster = false
	}
	for _, entry := range roster {
		if entry.ID != m.cfg.Self {
			p := m.addPeer(entry.ID)
			p.inRoster = true
		}
	}
	m.buildMesh(now, roster, &e)

	for _, p := range m.peers {
		if p.inRoster && p.discarded {
			m.startConversation(p) // make the peer resend what we discarded
		}
		if p.linked && p.path != Unreachable {
			m.announce(now, p)
			p.upEventDue = m.hasOtherRoster(p)
		}
		m.update(now, p, &e)
	}
	m.removeUnknownPeers()
	return e
}

// canonicalRoster returns roster with this node added, sorted by ID and deduplicated.
func (m *Machine) canonicalRoster(roster []Peer) []Peer {
	secret := m.cfg.OverlaySecret()
	defer clear(secret[:])

	// Our own entry comes first and the sort is stable, so CompactFunc keeps it over a listed entry with the same ID.
	self := Peer{ID: m.cfg.Self, Overlay: sealed.PublicKey(&secret)}
	roster = append([]Peer{self}, roster...)
	slices.SortStableFunc(roster, func(a, b Peer) int { return cmp.Compare(a.ID, b.ID) })
	return slices.CompactFunc(roster, func(a, b Peer) bool { return a.ID == b.ID })
}

func (m *Machine) hashRoster(roster []Peer) [32]byte {
	encoded := codec.Write(func(c *codec.Codec) {
		codec.Items(c, &roster, func(p *Peer) {
			codec.Bytes(c, 1, &p.ID)
			c.Fixed(p.Overlay[:])
		})
	})
	return memberkey.Hash(tagRoster, m.cfg.Federation[:], encoded)
}

// announcements is the protocol that carries announcements.
const announcements = protocols.Federation

// An announcement identifies the roster and overlay that the sender is using. It doubles as a probe.
//
//	version u8=1 | roster [32] | incarnation u64
type announcement struct {
	roster [32]byte // hash of the federation and the roster

	// incarnation is chosen at random for each overlay the sender builds. A new value with the same roster means the
	// sender has lost its link states, for example by restarting.
	incarnation uint64
}

func (a *announcement) layout(c *codec.Codec) {
	const version = 1
	c.Const(version)
	c.Fixed(a.roster[:])
	codec.Int(c, 8, &a.incarnation)
}

// hasOtherRoster reports whether p is a neighbor whose roster isn't known to match ours.
func (m *Machine) hasOtherRoster(p *peer) bool {
	return p.linked && p.announced.roster != m.announcement.roster
}

func (m *Machine) announce(now protocols.Time, p *peer) {
	m.acked.Send(now, p.id, announcements, codec.Write(m.announcement.layout))
}

func (m *Machine) receiveAnnouncement(now protocols.Time, p *peer, body []byte, e *Effects) {
	var a announcement
	if !codec.Read(body, a.layout) {
		e.Blame(p.id, FaultMalformed, "malformed announcement")
		return
	}

	before := p.announced
	p.announced = a
	switch {
	case a == before: // just a probe
	case before.roster == m.announcement.roster && a.roster != before.roster:
		p.leaveAt = now + overlap // the peer is ahead of us, and will keep this roster's mesh until then
	case a.roster == m.announcement.roster && m.mesh != nil:
		// The peer has built a new overlay for this roster, so it doesn't have the link states.
		p.leaveAt = protocols.Never
		m.mesh.overlay.Resync(p.id)
	}
}
