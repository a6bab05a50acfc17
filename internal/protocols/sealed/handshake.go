package sealed

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/flynn/noise"

	"github.com/frostfed/frostfed/protocols"
)

// A handshake consists of three packets: the initiator's first message (initiate), the responder's answer
// (handleFirst), and a data packet from the initiator that confirms the session (handleAnswer). Forwarders can drop or
// replay any of them. The initiator therefore resends its first message until it gets an answer, and numbers its
// handshakes so that the responder can reject old ones.

const prologueTag = "frostfed/sealed/kk/1"

// Roles passed to newHandshakeState and newSession.
const (
	asInitiator = true
	asResponder = false
)

// firstHandshakeTry is the initial Packet.Try for handshake packets. It makes package overlay use all disjoint routes
// from the start, because messages are blocked on the handshake.
const firstHandshakeTry = 1

// newHandshakeState returns a fresh handshake state for p. The ephemeral secret is passed in so that the same state can
// be rebuilt later.
//
// The prologue binds the roster and both roles, so the first message fails to authenticate if the members have
// different rosters or if it's reflected back to its sender.
func (p *peer) newHandshakeState(initiator bool, secret *[32]byte, ephemeral *[32]byte) *noise.HandshakeState {
	from, to := p.m.index, p.index
	if !initiator {
		from, to = to, from
	}
	prologue := append([]byte(prologueTag), p.m.cfg.Context[:]...)
	prologue = binary.BigEndian.AppendUint16(prologue, from)
	prologue = binary.BigEndian.AppendUint16(prologue, to)

	own := p.m.cfg.Members[p.m.index].Overlay
	state, err := noise.NewHandshakeState(noise.Config{
		CipherSuite:   suite,
		Pattern:       noise.HandshakeKK,
		Initiator:     initiator,
		Prologue:      prologue,
		Random:        bytes.NewReader(ephemeral[:]), // the library reads its ephemeral secret from here
		StaticKeypair: noise.DHKey{Private: secret[:], Public: own[:]},
		PeerStatic:    bytes.Clone(p.static[:]),
	})
	if err != nil {
		panic(fmt.Sprintf("sealed: %v", err)) // only fails for an invalid preshared key
	}
	return state
}

// An initiation is a handshake that we started. It stores the inputs needed to rebuild the Noise state rather than the
// state itself, which a single invalid answer would corrupt for good.
type initiation struct {
	ephemeral [32]byte       // ephemeral secret; erased by dropInitiation
	payload   []byte         // plaintext of the first message
	session   uint32         // session number that we chose
	packet    []byte         // the first message
	begun     protocols.Time // when packet was first sent
	sent      protocols.Time // when packet was last sent
	next      protocols.Time // when to resend packet
	wait      protocols.Time // current retry interval
}

// initiate starts a handshake unless one is already in progress. If the previous one started less than handshakeSpacing
// ago, the new one is postponed.
func (p *peer) initiate(now protocols.Time, e *Effects) {
	if p.initiation != nil {
		return
	}
	if now < p.initiateAt {
		p.initiateDue = true
		return
	}

	p.initiateDue = false
	p.initiateAt = now + handshakeSpacing

	pending := &initiation{
		session: p.newSessionNumber(),
		wait:    retryMin,
		begun:   now,
		sent:    now,
		next:    now + retryMin,
	}
	p.m.random(pending.ephemeral[:])
	p.m.count++
	pending.payload = binary.BigEndian.AppendUint64(pending.payload, p.m.cfg.Incarnation)
	pending.payload = binary.BigEndian.AppendUint64(pending.payload, p.m.count)
	pending.payload = binary.BigEndian.AppendUint32(pending.payload, pending.session)

	secret := p.m.cfg.Secret()
	defer clear(secret[:])
	handshake := p.newHandshakeState(asInitiator, &secret, &pending.ephemeral)
	packet, _, _, err := handshake.WriteMessage([]byte{kindFirst}, pending.payload)
	if err != nil {
		panic(fmt.Sprintf("sealed: %v", err)) // New validated the keys, and the sizes are fixed
	}

	pending.packet = packet
	p.initiation = pending
	p.emitFirst(e)
}

// emitFirst sends the first message. The first attempt uses all disjoint routes, and retries are flooded. We never ask
// for a single route, because queued messages are blocked on the handshake.
func (p *peer) emitFirst(e *Effects) {
	p.tries++
	p.emit(p.initiation.packet, p.tries, e)
}

// dropInitiation ends a handshake that we started and erases its ephemeral secret.
func (p *peer) dropInitiation(pending *initiation) {
	clear(pending.ephemeral[:])
	p.initiation = nil
}

// newSessionNumber returns a random session number that isn't in use with this peer.
func (p *peer) newSessionNumber() uint32 {
	for {
		var b [sessionNumberSize]byte
		p.m.random(b[:])
		n := binary.BigEndian.Uint32(b[:])
		if p.session(n) == nil && (p.initiation == nil || p.initiation.session != n) {
			return n
		}
	}
}

// handleFirst answers the first message of a handshake.
func (p *peer) handleFirst(now protocols.Time, message []byte, e *Effects) {
	if bytes.Equal(message, p.answered.first) {
		// Resend the same answer so that we end up with only one session. try depends on the time since the first
		// answer rather than the number of duplicates: duplicates that arrive together just took different routes, and
		// don't mean that our answer was lost.
		try := firstHandshakeTry + int((now-p.answered.at)/retryMin)
		p.emit(p.answered.packet, try, e)
		return
	}
	if !p.handshakeBudget.Take(now, 1) {
		p.refused++
		return
	}

	secret := p.m.cfg.Secret()
	defer clear(secret[:])
	var ephemeral [32]byte
	defer clear(ephemeral[:])
	p.m.random(ephemeral[:])
	state := p.newHandshakeState(asResponder, &secret, &ephemeral)
	payload, _, _, err := state.ReadMessage(nil, message)
	if err != nil {
		p.refused++
		return
	}

	// The incarnation and count are big-endian, so comparing their bytes compares them numerically.
	order := payload[:orderSize]
	if bytes.Compare(order, p.newestHandshake[:]) <= 0 {
		// This is a replay: we've already seen this handshake or a later one from the peer.
		p.refused++
		return
	}

	own := p.newSessionNumber()
	theirs := binary.BigEndian.Uint32(payload[orderSize:])
	reply := binary.BigEndian.AppendUint32(nil, own)
	reply = binary.BigEndian.AppendUint32(reply, theirs)
	packet, toResponder, toInitiator, err := state.WriteMessage([]byte{kindAnswer}, reply)
	if err != nil {
		p.refused++ // low-order ephemeral key
		return
	}

	// The session stays unconfirmed until we decrypt a data packet on it. Only that proves the first message wasn't
	// replayed or forged.
	s := newSession(now, asResponder, own, theirs, toResponder, toInitiator)
	s.crossed = p.initiation != nil
	p.newestHandshake = [orderSize]byte(order)
	p.answered = answered{first: bytes.Clone(message), packet: packet, session: s, at: now}
	p.addSession(s)
	p.emit(packet, firstHandshakeTry, e)
}

// handleAnswer processes the second message of a handshake that we started.
func (p *peer) handleAnswer(now protocols.Time, message []byte, e *Effects) {
	pending := p.initiation
	if pending == nil {
		return
	}
	if !p.handshakeBudget.Take(now, 1) {
		p.refused++
		return
	}

	// An invalid answer corrupts the Noise state, so build a fresh one for each answer. Writing the first message again
	// advances it to the point where it expects the answer.
	secret := p.m.cfg.Secret()
	defer clear(secret[:])
	state := p.newHandshakeState(asInitiator, &secret, &pending.ephemeral)
	if _, _, _, err := state.WriteMessage(nil, pending.payload); err != nil {
		panic(fmt.Sprintf("sealed: %v", err)) // the same call succeeded in initiate
	}

	reply, toResponder, toInitiator, err := state.ReadMessage(nil, message)
	if err != nil || binary.BigEndian.Uint32(reply[sessionNumberSize:]) != pending.session {
		p.refused++
		return
	}

	theirs := binary.BigEndian.Uint32(reply)
	s := newSession(now, asInitiator, pending.session, theirs, toResponder, toInitiator)
	p.dropInitiation(pending)
	p.addSession(s)
	p.establish(now, s)

	// The responder won't send on this session until it has received a packet on it. Send an empty one unless a queued
	// message is about to do the job.
	if p.current != s || len(p.waiting) == 0 {
		p.sealPiece(now, s, piece{}, firstHandshakeTry, e)
	}
	p.flush(now, e)
}

// answered caches the peer's latest first message and our answer to it.
type answered struct {
	first, packet []byte
	session       *session
	at            protocols.Time
}
