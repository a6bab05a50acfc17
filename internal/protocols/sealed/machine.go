package sealed

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/flynn/noise"
	"golang.org/x/crypto/curve25519"

	"github.com/frostfed/frostfed/protocols"
)

// Times in milliseconds.
const (
	// RekeyAfter is the age at which an active session is replaced. The responder waits an extra responderGrace, so
	// that usually only one end initiates.
	RekeyAfter     = 10 * 60_000
	responderGrace = 60_000
	// RetireAfter is how long a replaced session is kept around for packets still in flight.
	RetireAfter = 2 * 60_000
	// IdleAfter is how long an unused session is kept. Package acked retransmits at least every 30 seconds, so a
	// session that has been idle this long has no messages pending.
	IdleAfter = 15 * 60_000
	// abandonAfter is how long we keep retrying a handshake after a session was last needed.
	abandonAfter = 60_000
	// handshakeSpacing is the minimum interval between handshakes that we start with one peer.
	handshakeSpacing = 2_000
	// A first message is resent after retryMin, and the interval then doubles up to retryMax, which is the interval
	// WireGuard uses. The cap is low because all messages are blocked on the handshake, and a forwarder that drops half
	// of all packets only lets one handshake in four succeed.
	retryMin = 1_000
	retryMax = 5_000
	// restartAfter is how long we wait before replacing an unanswered first message with a new one. It's shorter than
	// RetireAfter, so the responder still has the unconfirmed session for any first message that we're resending.
	restartAfter = 60_000
	// simultaneousWithin is how close together two sessions must be to count as initiated simultaneously by both ends.
	simultaneousWithin = 10_000
)

// Per-peer limits on memory and work.
const (
	// handshakesPerSecond is both the rate and the burst limit for a peer's handshake messages. Each one takes up to
	// 0.3 ms of CPU time.
	handshakesPerSecond = 8
	// The responder keeps several sessions, because it can't know which first message the initiator is still using.
	maxUnconfirmed = 4
	maxEstablished = 4
	// Limits on messages waiting for a session. Package acked retransmits any that are dropped.
	maxWaiting      = 32
	maxWaitingBytes = 256 << 10
	// Limits on partially received messages per session. Package acked can have 256 KiB in flight on each of up to 8
	// streams, and their pieces arrive interleaved. A faulty peer can fill its current session and maxEstablished
	// others, for a total of 10 MiB plus padding.
	maxPartial      = 64
	maxPartialBytes = 2 << 20

	// windowSize is how many later packets may overtake a packet. It's larger than the number of packets in flight to a
	// peer across all routes.
	windowSize = 1024

	rekeyPackets = 1 << 20
	rekeyBytes   = 1 << 30
	// maxCounter is a hard limit on the number of packets per session. It's far above rekeyPackets and far below the
	// cipher's limit of 2^64-1. We enforce it ourselves because the Noise library doesn't check explicit counters.
	maxCounter = 1 << 32
)

// ErrConfig is wrapped by the error returned for an invalid Config.
var ErrConfig = errors.New("invalid configuration")

// Fault kinds reported by the machine.
const (
	FaultNotPeer    = "not_peer"             // packet from a node that isn't in the roster
	FaultMalformed  = "malformed_packet"     // packet or plaintext that can't be decoded
	FaultOverlayKey = "unusable_overlay_key" // low-order key, or a copy of this member's key
)

// A Member is a roster entry.
type Member struct {
	ID      protocols.NodeID
	Overlay [32]byte // X25519 public key from the member's card
}

// Config configures a Machine. All fields are required.
type Config struct {
	// Context is a hash of the federation and the roster.
	Context [32]byte
	// Members is the roster, in order. It must contain Self.
	Members []Member
	Self    protocols.NodeID
	// Secret returns a copy of this member's overlay secret key.
	Secret func() [32]byte
	// Incarnation must be higher than in any previous run of this member, because peers reject handshakes from earlier
	// incarnations. If the member was restored from old records, use SetIncarnation to correct it.
	Incarnation uint64
	Rand        io.Reader // cryptographically secure
}

// An Event is a Packet or an Opened.
type Event interface{ event() }

// A Packet is an outgoing packet for the caller to deliver to the member To. It's an event in Effects.Out rather than
// an envelope in Effects.Send because package overlay also needs Try to choose routes.
type Packet struct {
	To   protocols.NodeID
	Body []byte
	Try  int // number of previous attempts; handshakes start at 1, since messages are blocked on them
}

// Opened carries a decrypted message from an authenticated sender. The caller owns Body.
type Opened struct {
	From protocols.NodeID
	Body []byte
}

func (Packet) event() {}
func (Opened) event() {}

// Effects is the output of a Machine. Persist, Send and Work are always empty.
type Effects = protocols.Effects[Event]

// A Machine manages this member's sessions with all of its peers. It is not safe for concurrent use.
type Machine struct {
	cfg   Config
	index uint16 // our roster index
	peers map[protocols.NodeID]*peer
	order []*peer // in roster order, to keep the order of effects deterministic
	count uint64  // number of handshakes we've started, across all peers
}

// New returns a Machine with no sessions. If another member's overlay key is unusable, New reports a Fault, and the
// machine won't exchange packets with that member. This isn't treated as an error, because it only harms that member.
//
// Errors wrap [ErrConfig].
func New(cfg Config) (*Machine, Effects, error) {
	var e Effects
	if cfg.Rand == nil || cfg.Secret == nil || len(cfg.Members) > protocols.MaxRoster {
		return nil, e, fmt.Errorf("sealed: %w: need Rand, Secret and at most %d members",
			ErrConfig, protocols.MaxRoster)
	}

	m := &Machine{cfg: cfg, peers: make(map[protocols.NodeID]*peer, len(cfg.Members))}
	secret := cfg.Secret()
	defer clear(secret[:])
	self := slices.Index(cfg.Members, Member{cfg.Self, PublicKey(&secret)})
	if self < 0 {
		return nil, e, fmt.Errorf("sealed: %w: roster does not list this member with its overlay key", ErrConfig)
	}
	m.index = uint16(self)

	for i, member := range cfg.Members {
		if i == self {
			continue
		}
		if member.ID == cfg.Self || m.peers[member.ID] != nil {
			return nil, e, fmt.Errorf("sealed: %w: duplicate member", ErrConfig)
		}

		p := &peer{
			m:               m,
			id:              member.ID,
			index:           uint16(i),
			static:          member.Overlay,
			handshakeBudget: protocols.Bucket{Rate: handshakesPerSecond, Burst: handshakesPerSecond},
		}
		m.peers[member.ID] = p
		m.order = append(m.order, p)
		p.checkKey(&secret, &e)
	}
	return m, e, nil
}

// checkKey sets p.unusable and reports a fault if the peer's key is invalid. A copy of our own key is invalid because
// it would let us complete a handshake with ourselves. A low-order key is invalid because it yields a publicly known
// shared secret, and the library rejects it.
func (p *peer) checkKey(secret *[32]byte, e *Effects) {
	p.unusable = true
	if p.static == [32]byte{} {
		return // a missing key isn't a fault
	}

	_, err := curve25519.X25519(secret[:], p.static[:])
	isOwnKey := p.static == p.m.cfg.Members[p.m.index].Overlay
	if err != nil || isOwnKey {
		e.Blame(p.id, FaultOverlayKey, "")
		return
	}
	p.unusable = false
}

// PublicKey returns the X25519 public key for an overlay secret.
func PublicKey(secret *[32]byte) [32]byte {
	public, err := curve25519.X25519(secret[:], curve25519.Basepoint)
	if err != nil {
		panic(fmt.Sprintf("sealed: %v", err)) // the base point isn't a low-order point
	}
	return [32]byte(public)
}

// SetIncarnation replaces Config.Incarnation. Call it on learning that peers have seen a later incarnation of this
// member. Any handshakes in progress are restarted, since peers would reject them.
func (m *Machine) SetIncarnation(incarnation uint64) {
	m.cfg.Incarnation = incarnation
	for _, p := range m.order {
		if p.initiation != nil {
			p.dropInitiation(p.initiation)
			p.initiateDue = true
		}
	}
}

// Renew makes the next [Machine.Send] to a peer start a new handshake and wait for it. It drops any messages that are
// waiting for an earlier handshake. Existing sessions can still receive. The peer must be known.
func (m *Machine) Renew(id protocols.NodeID) {
	p := m.peers[id]
	if p.initiation != nil {
		p.dropInitiation(p.initiation)
	}
	p.initiateAt = 0
	p.current = nil
	p.waiting, p.bytes = nil, 0
}

// Send encrypts a message of 1 to MaxMessage bytes for a peer. If there's no session, it starts a handshake and keeps
// the message in a bounded queue. try is the number of previous attempts to send the message. Send panics if the size
// is out of range or the peer is unknown.
func (m *Machine) Send(now protocols.Time, to protocols.NodeID, message []byte, try int) Effects {
	var e Effects
	p := m.peers[to]
	if p == nil || len(message) == 0 || len(message) > MaxMessage {
		panic(fmt.Sprintf("sealed: cannot send message of %d bytes to %q", len(message), to))
	}
	if !p.unusable {
		p.send(now, message, try, &e)
	}
	return e
}

// Step processes a packet. from is the claimed sender, and determines which key and sessions are tried.
func (m *Machine) Step(now protocols.Time, from protocols.NodeID, raw []byte) Effects {
	var e Effects
	p := m.peers[from]
	if p == nil {
		e.Blame(from, FaultNotPeer, "")
		return e
	}
	pk, err := decodePacket(raw)
	if err != nil {
		e.Blame(from, FaultMalformed, err.Error())
		return e
	}

	if p.unusable {
		return e
	}

	switch pk.kind {
	case kindFirst:
		p.handleFirst(now, pk.noise, &e)
	case kindAnswer:
		p.handleAnswer(now, pk.noise, &e)
	default:
		p.handleData(now, pk, &e)
	}
	return e
}

// Tick retries handshakes and removes expired sessions.
func (m *Machine) Tick(now protocols.Time) Effects {
	var e Effects
	for _, p := range m.order {
		p.tick(now, &e)
	}
	return e
}

// Deadline returns the time by which Tick must next be called.
func (m *Machine) Deadline() protocols.Time {
	d := protocols.Never
	for _, p := range m.order {
		d = min(d, p.deadline())
	}
	return d
}

// random fills b from Config.Rand.
func (m *Machine) random(b []byte) {
	if _, err := io.ReadFull(m.cfg.Rand, b); err != nil {
		panic(fmt.Sprintf("sealed: read randomness: %v", err)) // crypto/rand never fails
	}
}

var suite = noise.NewCipherSuite(noise.DH25519, noise.CipherChaChaPoly, noise.HashSHA256)
