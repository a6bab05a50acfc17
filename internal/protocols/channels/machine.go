package channels

import (
	"crypto/ed25519"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/frostfed/frostfed/internal/protocols/overlay"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
)

// MaxMessage is the maximum message size in bytes.
const MaxMessage = acked.MaxMessage

// Config configures a [Machine]. All fields are required.
type Config struct {
	Self protocols.NodeID

	// Federation is the hash of the charter. It provides domain separation for forwarded frames between federations.
	Federation [32]byte

	// Identity is Self's private key, used to sign forwarded frames.
	Identity ed25519.PrivateKey

	// OverlaySecret returns a copy of this node's X25519 secret key. The machine wipes the copy after use.
	OverlaySecret func() [32]byte

	// Rand is a cryptographically secure source of randomness. It must never fail.
	Rand io.Reader

	// StartedAt is the wall-clock time, or 0 if it's unknown. The overlay's incarnation is never lower.
	StartedAt protocols.UnixMilli
}

// ErrConfig is wrapped by the error returned for an incomplete or inconsistent [Config].
var ErrConfig = errors.New("invalid configuration")

// FaultMalformed is reported when a peer sends a malformed announcement or encrypted message. The machine also passes
// along faults from packages acked, sealed and overlay.
const FaultMalformed = "malformed_peer_message"

// Effects is the output of a [Machine]. Send contains frames for direct links, and Work is always empty.
type Effects = protocols.Effects[Event]

// An Event is [Received], [Up] or [Down].
type Event interface{ isEvent() }

// Received carries the next message from a peer on one protocol. The sender is authenticated. The caller owns Body.
type Received struct {
	From     protocols.NodeID
	Protocol protocols.Protocol
	Body     []byte
}

// Up reports that a peer has become reachable, that messages to it were lost, or that it's a neighbor with a different
// roster. In each case, the caller should resend any messages the peer still needs. Up can be emitted repeatedly
// without an intervening [Down].
type Up struct {
	Peer protocols.NodeID

	// Intact is true if there's no loss to repair so far. If it turns out that the peer restarted or its outbox
	// overflowed, another Up will follow with Intact set to false.
	Intact bool
}

// Down reports that a peer that was up has stopped responding, or no longer has a link or route.
type Down struct{ Peer protocols.NodeID }

func (Received) isEvent() {}
func (Up) isEvent()       {}
func (Down) isEvent()     {}

// A Machine manages one node's conversations with all of its peers. It is not safe for concurrent use.
type Machine struct {
	cfg   Config
	acked *acked.Machine

	// peers contains every other node that's in the roster or has a direct link, sorted by ID.
	peers []*peer

	// announcement describes the current roster. Only SetRoster changes it.
	announcement announcement

	// mesh forwards frames among the nodes in the current roster. It's nil if that roster doesn't support forwarding.
	mesh *mesh

	// previous contains the meshes for recent rosters, newest first. They're used for peers that mesh doesn't have a
	// route to yet. They never gain links, and don't carry traffic to or from nodes that have left the roster.
	//
	// A mesh is only kept if a link has joined it, which takes joinDelay, so there are at most overlap/joinDelay of
	// them. The slice is copied on write, because a mesh can be dropped while we're iterating over it.
	previous []*mesh

	// records is the state persisted by the latest overlay, from which the next one is restored.
	records []protocols.Record

	startup    startup          // updated by LinkUp and Step
	lastAuthor protocols.NodeID // see LastAuthor; only written by Step
}

// New returns a Machine with an empty roster and no links. Pass in the records persisted by earlier runs. Errors wrap
// [ErrConfig] or [overlay.ErrRecord].
func New(_ protocols.Time, cfg Config, records []protocols.Record) (*Machine, Effects, error) {
	if len(cfg.Identity) != ed25519.PrivateKeySize || cfg.OverlaySecret == nil || cfg.Rand == nil {
		return nil, Effects{}, fmt.Errorf("channels: %w: Identity, OverlaySecret and Rand are required", ErrConfig)
	}
	if protocols.IDOf(cfg.Identity.Public().(ed25519.PublicKey)) != cfg.Self {
		return nil, Effects{}, fmt.Errorf("channels: %w: identity key does not match Self", ErrConfig)
	}
	if err := overlay.CheckRecords(records); err != nil {
		return nil, Effects{}, fmt.Errorf("channels: %w", err)
	}

	conversations, err := acked.New(acked.Config{Self: cfg.Self})
	if err != nil {
		return nil, Effects{}, fmt.Errorf("channels: %w", err)
	}
	return &Machine{cfg: cfg, acked: conversations, records: slices.Clone(records)}, Effects{}, nil
}

// Send queues a message for the next [Machine.Tick]. The caller must not modify the body afterward. Messages for a peer
// that's down stay queued, subject to the limits in package acked. Messages for a node that's neither in the roster nor
// linked are dropped. After any loss, [Up] is emitted as soon as the recipient is reachable.
//
// The body must be 1 to [MaxMessage] bytes long. The protocol must be one of [protocols.Acknowledged] other than
// [protocols.Federation], which is reserved for this package. Anything else is a bug in the caller, and Send panics.
func (m *Machine) Send(now protocols.Time, message protocols.Envelope) Effects {
	if message.Protocol == announcements {
		panic("channels: the announcement protocol is reserved")
	}
	p := m.peer(message.To)
	if p == nil {
		return Effects{}
	}

	if message.Quiet {
		m.acked.SendQuietly(now, message.To, message.Protocol, message.Body)
		p.scheduleCircuitProbe(now)
	} else {
		m.acked.Send(now, message.To, message.Protocol, message.Body)
	}
	return Effects{}
}

// Reset tells the machine that the caller has dropped messages from a peer. Both nodes will get an [Up] event, as they
// would after any other loss.
func (m *Machine) Reset(now protocols.Time, id protocols.NodeID) Effects {
	var e Effects
	if p := m.peer(id); p != nil {
		m.startConversation(p)
		m.update(now, p, &e)
	}
	return e
}

// Step processes a frame received over a direct link and takes ownership of it. The driver must have authenticated the
// sender. Frames from unknown nodes are ignored, since they may have been in flight when the roster changed.
func (m *Machine) Step(now protocols.Time, from protocols.NodeID, protocol protocols.Protocol, frame []byte) Effects {
	var e Effects
	m.lastAuthor = from
	p := m.peer(from)
	if p == nil {
		return e
	}

	switch {
	case protocol != protocols.Overlay:
		m.receiveFrame(now, p, protocol, frame, &e)
	case m.mesh != nil && p.inRoster:
		m.receiveOverlayFrame(now, from, frame, &e)
	}
	return e
}

// receiveOverlayFrame passes a neighbor's frame to the overlay for the roster specified in the frame.
func (m *Machine) receiveOverlayFrame(now protocols.Time, from protocols.NodeID, frame []byte, e *Effects) {
	m.startup.noteOverlayFrame(now, from, m.mesh.size)

	via := m.meshForFrame(from, frame)
	source, _ := via.overlay.ClaimedSource(frame) // a frame without a source won't be accepted below
	acceptedBefore := via.overlay.Stats().Accepted
	m.handleOverlay(now, via, via.overlay.Step(now, from, frame), e)

	// The driver charges this frame's processing time to lastAuthor (spec timing-7). Only charge the claimed source if
	// the frame was fresh and correctly signed, so that forgeries and replays can't use up its budget.
	if via.overlay.Stats().Accepted > acceptedBefore {
		m.lastAuthor = source
	}
}

// meshForFrame returns the mesh that should handle an overlay frame.
func (m *Machine) meshForFrame(from protocols.NodeID, frame []byte) *mesh {
	for _, via := range m.previous {
		if via.overlay.Owns(from, frame) {
			return via
		}
	}
	return m.mesh
}

// ClaimedSource returns the unverified source of a forwarded frame, or false for any other kind of frame.
func (m *Machine) ClaimedSource(from protocols.NodeID, p protocols.Protocol, frame []byte) (protocols.NodeID, bool) {
	if p != protocols.Overlay || m.mesh == nil {
		return "", false
	}
	return m.meshForFrame(from, frame).overlay.ClaimedSource(frame)
}

// LastAuthor returns the node responsible for the work done in the last [Machine.Step] (spec timing-7). For a fresh,
// correctly signed forwarded frame, that's the frame's source. Otherwise it's the immediate sender.
func (m *Machine) LastAuthor() protocols.NodeID { return m.lastAuthor }

// LinkUp tells the machine about an authenticated connection to a node, which doesn't have to be in the roster. Each
// peer's state can take up about 10 MiB, so the driver must restrict which nodes can connect.
func (m *Machine) LinkUp(now protocols.Time, id protocols.NodeID) Effects {
	var e Effects
	if id == m.cfg.Self {
		return e
	}

	p := m.addPeer(id)
	if m.mesh != nil && p.inRoster {
		m.startup.noteLink(now, id, m.mesh.size)
	}
	if p.circuit != nil && !p.linked && now >= p.circuit.downAt+behindAfter {
		// The link was down long enough for a working route to have delivered the pending messages. So they're only old
		// because the peer was offline, which is no reason to leave the new circuit right away.
		p.moveAt = now + minStay
	}

	p.linked = true
	if m.bestPath(p) == Direct {
		m.setPath(now, p, Direct) // even if already direct: frames on the old connection may have been lost
	}
	m.update(now, p, &e)
	return e
}

// LinkDown tells the machine that it's no longer connected to a node.
func (m *Machine) LinkDown(now protocols.Time, id protocols.NodeID) Effects {
	var e Effects
	if p := m.peer(id); p != nil {
		p.linked = false
		if p.circuit != nil {
			p.circuit.downAt = now
		}
		m.update(now, p, &e)
		m.removeUnknownPeers()
	}
	return e
}

// Tick sends queued messages, acknowledgements and retransmissions. Call it after each batch of inputs, and when the
// clock reaches [Machine.Deadline].
//
// Any records written in response to a [Received] event must be durable before the frames from the next Tick are sent,
// because those frames acknowledge the message.
func (m *Machine) Tick(now protocols.Time) Effects {
	var e Effects
	for _, p := range m.peers {
		m.tickPeer(now, p, &e)
	}

	for _, via := range m.previous {
		if now >= via.endsAt {
			m.dropPrevious(now, via, &e)
		}
	}
	for _, via := range append([]*mesh{m.mesh}, m.previous...) {
		if via != nil {
			m.handleOverlay(now, via, via.overlay.Tick(now), &e)
			m.handleSealed(now, via, via.sealed.Tick(now), &e)
			m.tickSalvages(now, via, &e)
		}
	}

	m.handleAcked(now, m.acked.Tick(now), &e)
	return e
}

// tickPeer updates the path to a peer and runs its timers.
func (m *Machine) tickPeer(now protocols.Time, p *peer, e *Effects) {
	m.followPeerPath(now, p, false /* forwarded */, e)
	m.updateOverlayLink(now, p, e)
	if now >= m.pathDeadline(p) {
		m.changePath(now, p, e)
	}
	if now >= m.salvageDeadline(p) {
		m.startSalvage(now, p)
	}

	if now >= p.remindAt {
		p.remindAt = protocols.Never
		p.upEventDue = true
		m.update(now, p, e)
	}

	if now >= p.remeasureAt {
		p.remeasureAt = protocols.Never
		if m.isSlow(p) {
			m.probe(now, p)
		}
	}
	if now >= p.probeAt {
		p.probeAt = protocols.Never // package acked retransmits the probe until the peer responds
		m.probe(now, p)
	}
}

// probe sends p an announcement to acknowledge, unless we're salvaging older messages. A forwarder can provoke probes
// faster than we can salvage them, and later messages would have to wait for them all.
func (m *Machine) probe(now protocols.Time, p *peer) {
	isSalvaging := p.path == Forwarded && m.acked.Backlog(p.id) <= now-salvageAfter
	if !isSalvaging {
		m.announce(now, p)
	}
}

// Deadline returns the time by which [Machine.Tick] must next be called. It may be in the past.
func (m *Machine) Deadline() protocols.Time {
	deadline := m.acked.Deadline()
	if m.mesh != nil {
		deadline = min(deadline, m.mesh.overlay.Deadline(), m.mesh.sealed.Deadline(), m.mesh.salvagesDeadline())
	}
	for _, via := range m.previous {
		deadline = min(deadline, via.overlay.Deadline(), via.sealed.Deadline(), via.salvagesDeadline(), via.endsAt)
	}

	for _, p := range m.peers {
		deadline = min(deadline, p.probeAt, p.remeasureAt, p.remindAt, m.pathDeadline(p), m.salvageDeadline(p))
		if m.canForward(p) && !p.inOverlay {
			deadline = min(deadline, max(p.joinAt, m.startup.endsAt))
		}
		if p.inOverlay {
			deadline = min(deadline, p.leaveAt)
		}
	}
	return deadline
}

// nonce returns a random nonzero number.
func (m *Machine) nonce() uint64 {
	var b [8]byte
	if _, err := io.ReadFull(m.cfg.Rand, b[:]); err != nil {
		panic(fmt.Sprintf("channels: read randomness: %v", err))
	}
	return max(1, binary.BigEndian.Uint64(b[:]))
}
