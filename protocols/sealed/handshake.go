package sealed

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/flynn/noise"

	"github.com/frostfed/frostfed/protocols"
)

// A handshake has three packets: the initiator's first message (initiate), the responder's answer (handleFirst), and a
// data packet with which the initiator confirms the session (handleAnswer). Forwarders can lose or replay them. So the
// initiator repeats its first message until it is answered, and numbers its handshakes, so that the responder can
// refuse old ones.

const prologueTag = "frostfed/sealed/kk/1"

// These name this member's role in the calls of newHandshakeState and newSession.
const (
	asInitiator = true
	asResponder = false
)

// firstHandshakeTry is the Packet.Try with which the packets of a handshake begin. It makes package overlay use all
// disjoint routes at once, because messages are waiting for the handshake.
const firstHandshakeTry = 1

// newHandshakeState returns a new handshake state for p. The ephemeral secret is a parameter, so that the same state
// can be rebuilt.
//
// The prologue binds the roster and both roles. The first message therefore fails authentication if the members have
// different rosters, or if it is reflected to its sender.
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
		panic(fmt.Sprintf("sealed: %v", err)) // only a preshared key can be refused
	}
	return state
}

// An initiation is a handshake that this member has started. It holds the inputs from which the Noise state can be
// rebuilt, because one invalid answer would corrupt a stored state permanently.
type initiation struct {
	ephemeral [32]byte       // the ephemeral secret; dropInitiation erases it
	payload   []byte         // the plaintext of the first message
	session   uint32         // the session number that this member has chosen
	packet    []byte         // the first message
	begun     protocols.Time // when packet was first sent
	sent      protocols.Time // when packet was last sent
	next      protocols.Time // when packet is resent
	wait      protocols.Time // the current interval between repetitions
}

// initiate starts a handshake unless one is in progress. If the last handshake started less than handshakeSpacing ago,
// the new handshake is postponed.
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
		panic(fmt.Sprintf("sealed: %v", err)) // keys were checked by New, sizes are fixed
	}

	pending.packet = packet
	p.initiation = pending
	p.emitFirst(e)
}

// emitFirst sends the first message. The first attempt uses all disjoint routes, and retries are flooded. It never uses
// a single route, because queued messages are waiting for the handshake.
func (p *peer) emitFirst(e *Effects) {
	p.tries++
	p.emit(p.initiation.packet, p.tries, e)
}

// dropInitiation ends a handshake that this member began, and erases its ephemeral secret.
func (p *peer) dropInitiation(pending *initiation) {
	clear(pending.ephemeral[:])
	p.initiation = nil
}

// newSessionNumber returns a random session number that is not in use with this peer.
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
		// The same answer is resent, so that only one session results. try grows with the time since the first answer,
		// and not with each duplicate, because duplicates that arrive together have only taken different routes, and do
		// not mean that the answer was lost.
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

	// The incarnation and the count are big-endian, so their bytes compare as the numbers do.
	order := payload[:orderSize]
	if bytes.Compare(order, p.newestHandshake[:]) <= 0 {
		// This is a replay, because the peer has started the same or a later handshake before.
		p.refused++
		return
	}

	own := p.newSessionNumber()
	theirs := binary.BigEndian.Uint32(payload[orderSize:])
	reply := binary.BigEndian.AppendUint32(nil, own)
	reply = binary.BigEndian.AppendUint32(reply, theirs)
	packet, toResponder, toInitiator, err := state.WriteMessage([]byte{kindAnswer}, reply)
	if err != nil {
		p.refused++ // an ephemeral key of low order
		return
	}

	// The session stays unconfirmed until a data packet decrypts in it. Only that proves that the first message was
	// neither replayed nor forged.
	s := newSession(now, asResponder, own, theirs, toResponder, toInitiator)
	s.crossed = p.initiation != nil
	p.newestHandshake = [orderSize]byte(order)
	p.answered = answered{first: bytes.Clone(message), packet: packet, session: s, at: now}
	p.addSession(s)
	p.emit(packet, firstHandshakeTry, e)
}

// handleAnswer processes the second message of the handshake that this member has started.
func (p *peer) handleAnswer(now protocols.Time, message []byte, e *Effects) {
	pending := p.initiation
	if pending == nil {
		return
	}
	if !p.handshakeBudget.Take(now, 1) {
		p.refused++
		return
	}

	// An invalid answer corrupts the Noise state. So each answer gets a new state, which writes the first message again
	// to reach the point at which it expects the answer.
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

	// The responder sends nothing in this session until it has received a packet in it. An empty packet serves if no
	// waiting message will.
	if p.current != s || len(p.waiting) == 0 {
		p.sealPiece(now, s, piece{}, firstHandshakeTry, e)
	}
	p.flush(now, e)
}

// answered holds the peer's latest first message and this member's answer to it.
type answered struct {
	first, packet []byte
	session       *session
	at            protocols.Time
}
