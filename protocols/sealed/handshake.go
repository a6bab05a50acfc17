package sealed

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/flynn/noise"

	"github.com/frostfed/frostfed/protocols"
)

const prologueTag = "frostfed/sealed/kk/1"

// state begins a handshake with p. The ephemeral secret comes from ephemeral, so that
// the same state can be made again.
//
// The prologue binds roster and roles: two members with different rosters, or one
// whose first message is reflected to it, do not get past the first tag.
func (p *peer) state(initiator bool, secret *[32]byte, ephemeral *[32]byte) *noise.HandshakeState {
	from, to, own := p.m.index, p.index, p.m.cfg.Members[p.m.index].Overlay
	if !initiator {
		from, to = to, from
	}
	prologue := append([]byte(prologueTag), p.m.cfg.Context[:]...)
	prologue = binary.BigEndian.AppendUint16(prologue, from)
	prologue = binary.BigEndian.AppendUint16(prologue, to)
	state, err := noise.NewHandshakeState(noise.Config{
		CipherSuite: suite, Pattern: noise.HandshakeKK, Initiator: initiator, Prologue: prologue,
		Random:        bytes.NewReader(ephemeral[:]),
		StaticKeypair: noise.DHKey{Private: secret[:], Public: own[:]},
		PeerStatic:    bytes.Clone(p.static[:]),
	})
	if err != nil {
		panic(fmt.Sprintf("sealed: %v", err)) // only a preshared key can be refused
	}
	return state
}

// asking is a handshake that this member began. It holds what it takes to build the
// state again, not the state: one bad answer spoils that permanently.
type asking struct {
	ephemeral [32]byte
	payload   []byte
	session   uint32 // at our end
	packet    []byte
	begun     protocols.Time
	sent      protocols.Time // last
	next      protocols.Time // when it is repeated
	wait      protocols.Time
}

// ask begins a handshake unless one is under way, or the last began just now.
func (p *peer) ask(now protocols.Time, e *Effects) {
	if p.asking != nil {
		return
	}
	if now < p.askFrom {
		p.askDue = true
		return
	}
	p.askDue, p.askFrom = false, now+askSpacing
	a := &asking{session: p.freeNumber(), wait: askMin, begun: now, sent: now, next: now + askMin}
	p.m.random(a.ephemeral[:])
	p.m.count++
	a.payload = binary.BigEndian.AppendUint64(a.payload, p.m.cfg.Boot)
	a.payload = binary.BigEndian.AppendUint64(a.payload, p.m.count)
	a.payload = binary.BigEndian.AppendUint32(a.payload, a.session)
	secret := p.m.cfg.Secret()
	defer clear(secret[:])
	packet, _, _, err := p.state(true, &secret, &a.ephemeral).WriteMessage([]byte{kindFirst}, a.payload)
	if err != nil {
		panic(fmt.Sprintf("sealed: %v", err)) // keys were checked by New, sizes are fixed
	}
	a.packet = packet
	p.asking = a
	p.emitFirst(e)
}

// emitFirst sends the first message. Retries escalate from all routes to flooding. It skips the single
// route, because queued messages wait for it.
func (p *peer) emitFirst(e *Effects) {
	p.tries++
	p.emit(p.asking.packet, p.tries, e)
}

// drop ends a handshake that this member began.
func (p *peer) drop(a *asking) {
	clear(a.ephemeral[:])
	p.asking = nil
}

// freeNumber draws a number no session of this peer has.
func (p *peer) freeNumber() uint32 {
	for {
		var b [4]byte
		p.m.random(b[:])
		n := binary.BigEndian.Uint32(b[:])
		if p.session(n) == nil && (p.asking == nil || p.asking.session != n) {
			return n
		}
	}
}

// first answers the first message of a handshake.
func (p *peer) first(now protocols.Time, message []byte, e *Effects) {
	if bytes.Equal(message, p.answered.first) {
		// The answer was lost. The same one, so that there is one session, not two.
		p.answered.times++
		p.emit(p.answered.packet, 1+p.answered.times, e)
		return
	}
	if !p.work.Take(now, 1) {
		p.refused++
		return
	}
	secret := p.m.cfg.Secret()
	defer clear(secret[:])
	var ephemeral [32]byte
	defer clear(ephemeral[:])
	p.m.random(ephemeral[:])
	state := p.state(false, &secret, &ephemeral)
	payload, _, _, err := state.ReadMessage(nil, message)
	if err != nil {
		p.refused++
		return
	}
	begun := payload[:16] // boot and count
	if bytes.Compare(begun, p.greatest[:]) <= 0 {
		// Repeated by somebody on the way: the peer has begun a later one since.
		p.refused++
		return
	}
	own, theirs := p.freeNumber(), binary.BigEndian.Uint32(payload[16:])
	reply := binary.BigEndian.AppendUint32(nil, own)
	reply = binary.BigEndian.AppendUint32(reply, theirs)
	packet, there, back, err := state.WriteMessage([]byte{kindAnswer}, reply)
	if err != nil {
		p.refused++ // an ephemeral key of low order
		return
	}
	s := newSession(now, false, own, theirs, there, back)
	s.crossed = p.asking != nil
	p.greatest = [16]byte(begun)
	p.answered = answered{first: bytes.Clone(message), packet: packet, session: s}
	p.add(s)
	p.emit(packet, 1, e)
}

// answer tries a second message on the handshake that this member began.
func (p *peer) answer(now protocols.Time, message []byte, e *Effects) {
	a := p.asking
	if a == nil {
		return
	}
	if !p.work.Take(now, 1) {
		p.refused++
		return
	}
	secret := p.m.cfg.Secret()
	defer clear(secret[:])
	state := p.state(true, &secret, &a.ephemeral)
	if _, _, _, err := state.WriteMessage(nil, a.payload); err != nil {
		panic(fmt.Sprintf("sealed: %v", err)) // it worked in ask
	}
	reply, there, back, err := state.ReadMessage(nil, message)
	if err != nil || binary.BigEndian.Uint32(reply[4:]) != a.session {
		p.refused++
		return
	}
	s := newSession(now, true, a.session, binary.BigEndian.Uint32(reply), there, back)
	p.drop(a)
	p.add(s)
	p.establish(now, s)
	if p.current != s || len(p.waiting) == 0 {
		p.sealPiece(now, s, piece{}, 1, e) // the peer sends nothing before it heard us
	}
	p.flush(now, e)
}

// answered is the last first message and the answer it got.
type answered struct {
	first, packet []byte
	session       *session
	times         int
}
