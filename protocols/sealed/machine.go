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
	// RekeyAfter is the age at which a session in use is replaced. The responder
	// waits a little longer, so that usually only one of the two begins.
	RekeyAfter     = 10 * 60_000
	responderGrace = 60_000
	// RetireAfter is the time for which a session that is no longer sent on is kept, for packets in flight.
	RetireAfter = 2 * 60_000
	// IdleAfter ends a session that nobody uses: package acked repeats what is not
	// acknowledged every half minute, so nothing waits for this one.
	IdleAfter = 15 * 60_000
	// abandonAfter ends a handshake for which no message waits.
	abandonAfter = 60_000
	// askSpacing is the least time between two handshakes begun with a peer.
	askSpacing = 2_000
	// A first message is repeated after askMin, then after twice as long, up to askMax.
	// That is as often as in WireGuard: a forwarder that drops half of all packets lets
	// one handshake in four through, and everything waits for it.
	askMin = 1_000
	askMax = 5_000
	// askFresh is the time after which a new first message replaces it. The responder keeps an unconfirmed session for
	// RetireAfter, so it still has what it answered before.
	askFresh = 60_000
	// crossing is the time within which two sessions count as begun by both ends at once.
	crossing = 10_000
)

// Bounds of what is held and done for one peer.
const (
	// A handshake message costs up to 0.3 ms. So much of a core, and no more, can be
	// taken by one peer: 8 in a second, after a burst of 8.
	handshakesPerSecond = 8
	// A responder cannot know which of several first messages is alive.
	maxUnconfirmed = 4
	maxEstablished = 4
	// Messages that wait for a session: a few small ones. The rest comes again.
	maxWaiting      = 32
	maxWaitingBytes = 256 << 10
	// Unfinished messages: the window of package acked, 256 KiB in each of a few
	// lanes, arrives mixed. 1 MiB for a peer, 127 MiB for 127 of them at their worst.
	maxPartial      = 64
	maxPartialBytes = 1 << 20

	// windowSize is the number of packets that may overtake one: fewer are in flight to a peer over several routes.
	windowSize = 1024

	rekeyPackets = 1 << 20
	rekeyBytes   = 1 << 30
	// maxCounter is far below what the cipher allows, 2^64-1 packets, and far above
	// rekeyPackets. The library does not check it for us.
	maxCounter = 1 << 32
)

// ErrConfig reports a Config that cannot work.
var ErrConfig = errors.New("invalid configuration")

// Faults a peer can commit.
const (
	FaultNotPeer    = "not_peer"             // a packet from someone who is not in the roster
	FaultMalformed  = "malformed_packet"     // a packet, or a plaintext, of no known form
	FaultOverlayKey = "unusable_overlay_key" // a card with a key of low order, or with ours
)

// Member is one of the roster.
type Member struct {
	ID      protocols.NodeID
	Overlay [32]byte // X25519 public key, from its card; zeros if that is not known here
}

// Config of a Machine. All fields are required.
type Config struct {
	// Context is a hash of federation, epoch and roster.
	Context [32]byte
	// Members in the order of the roster; Self is among them.
	Members []Member
	Self    protocols.NodeID
	// Secret returns a copy of this member's overlay secret key.
	Secret func() [32]byte
	// Boot is greater than at every earlier start of this member, if it could be
	// arranged; SetBoot corrects it. Peers refuse handshakes of an earlier boot.
	Boot uint64
	Rand io.Reader // cryptographically secure
}

// Event is a Packet or an Opened.
type Event interface{ event() }

// Packet is to be carried to a member. It stands in Effects.Out, not in Send,
// because it goes through package overlay, which wants to know the attempt.
type Packet struct {
	To   protocols.NodeID
	Body []byte
	Try  int // 0 for the first attempt; handshakes begin at 1, because others wait for them
}

// Opened is a message. Its sender is proved. Body belongs to the receiver of the event.
type Opened struct {
	From protocols.NodeID
	Body []byte
}

func (Packet) event() {}
func (Opened) event() {}

// Effects of this machine. Persist, Send and Work are always empty.
type Effects = protocols.Effects[Event]

// Machine holds the sessions with all peers. It is not safe for concurrent use.
type Machine struct {
	cfg   Config
	index uint16
	peers map[protocols.NodeID]*peer
	order []*peer // in the order of the roster: effects never follow that of a map
	count uint64  // handshakes begun, over all peers
}

// New makes a machine without sessions. A member whose overlay key cannot be used is
// named in a Fault and never spoken to; it harms only itself, so it is no error.
func New(cfg Config) (*Machine, Effects, error) {
	var e Effects
	if cfg.Rand == nil || cfg.Secret == nil || len(cfg.Members) > protocols.MaxRoster {
		return nil, e, fmt.Errorf("sealed: %w: randomness, secret and at most %d members are required",
			ErrConfig, protocols.MaxRoster)
	}
	m := &Machine{cfg: cfg, peers: make(map[protocols.NodeID]*peer, len(cfg.Members))}
	secret := cfg.Secret()
	defer clear(secret[:])
	self := slices.Index(cfg.Members, Member{cfg.Self, PublicKey(&secret)})
	if self < 0 {
		return nil, e, fmt.Errorf("sealed: %w: the roster does not name this member with its overlay key", ErrConfig)
	}
	m.index = uint16(self)
	for i, member := range cfg.Members {
		if i == self {
			continue
		}
		if member.ID == cfg.Self || m.peers[member.ID] != nil {
			return nil, e, fmt.Errorf("sealed: %w: a member is listed twice", ErrConfig)
		}
		p := &peer{m: m, id: member.ID, index: uint16(i), static: member.Overlay, work: protocols.Bucket{Rate: handshakesPerSecond, Burst: handshakesPerSecond}}
		m.peers[member.ID] = p
		m.order = append(m.order, p)
		p.check(&secret, &e)
	}
	return m, e, nil
}

// check reports whether the peer's key can be used. With our own key as the peer's, a
// handshake succeeds with ourselves. With a key of low order everybody knows the shared
// secret; the library refuses it.
func (p *peer) check(secret *[32]byte, e *Effects) {
	p.unusable = true
	if p.static == [32]byte{} {
		return // not known
	}
	if _, err := curve25519.X25519(secret[:], p.static[:]); err != nil || p.static == p.m.cfg.Members[p.m.index].Overlay {
		e.Blame(p.id, FaultOverlayKey, "")
		return
	}
	p.unusable = false
}

// SetKey sets the overlay key of a peer, unless one is known: the caller has it from the peer itself, and a key from a
// card has more signatures.
func (m *Machine) SetKey(id protocols.NodeID, overlay [32]byte) Effects {
	var e Effects
	if p := m.peers[id]; p != nil && p.static == [32]byte{} {
		secret := m.cfg.Secret()
		defer clear(secret[:])
		p.static = overlay
		p.check(&secret, &e)
	}
	return e
}

// PublicKey is the overlay key that belongs to a secret.
func PublicKey(secret *[32]byte) [32]byte {
	public, err := curve25519.X25519(secret[:], curve25519.Basepoint)
	if err != nil {
		panic(fmt.Sprintf("sealed: %v", err)) // the base point is not of low order
	}
	return [32]byte(public)
}

// SetBoot replaces Config.Boot, when it turned out that peers have seen a later one.
// Peers refuse the handshakes that are under way, so these begin again.
func (m *Machine) SetBoot(boot uint64) {
	m.cfg.Boot = boot
	for _, p := range m.order {
		if p.asking != nil {
			p.drop(p.asking)
			p.askDue = true
		}
	}
}

// Send seals a message of 1 to MaxMessage bytes for a peer, or begins a handshake and
// holds the message for it, within bounds. try is how often the message was sent
// before. Another size or peer is a bug of the caller: Send panics.
func (m *Machine) Send(now protocols.Time, to protocols.NodeID, message []byte, try int) Effects {
	var e Effects
	p := m.peers[to]
	if p == nil || len(message) == 0 || len(message) > MaxMessage {
		panic(fmt.Sprintf("sealed: message of %d bytes to %q", len(message), to))
	}
	if !p.unusable {
		p.send(now, message, try, &e)
	}
	return e
}

// Step handles a packet. from is the sender according to the member that delivered it.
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
	switch {
	case p.unusable:
	case pk.kind == kindFirst:
		p.first(now, pk.noise, &e)
	case pk.kind == kindAnswer:
		p.answer(now, pk.noise, &e)
	default:
		p.data(now, pk, &e)
	}
	return e
}

// Tick repeats handshakes and ends sessions.
func (m *Machine) Tick(now protocols.Time) Effects {
	var e Effects
	for _, p := range m.order {
		p.tick(now, &e)
	}
	return e
}

// Deadline returns the time at which Tick must be called next.
func (m *Machine) Deadline() protocols.Time {
	d := protocols.Never
	for _, p := range m.order {
		d = min(d, p.deadline())
	}
	return d
}

// Established reports whether messages for a peer leave at once.
func (m *Machine) Established(id protocols.NodeID) bool {
	p := m.peers[id]
	return p != nil && p.current != nil
}

// random fills b.
func (m *Machine) random(b []byte) {
	if _, err := io.ReadFull(m.cfg.Rand, b); err != nil {
		panic(fmt.Sprintf("sealed: read randomness: %v", err)) // the reader of package crypto/rand never fails
	}
}

var suite = noise.NewCipherSuite(noise.DH25519, noise.CipherChaChaPoly, noise.HashSHA256)
