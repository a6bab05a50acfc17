package sealed

import (
	"cmp"
	"slices"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
)

// peer is the state for one member.
type peer struct {
	m        *Machine
	id       protocols.NodeID
	index    uint16   // its position in the roster
	static   [32]byte // its overlay key
	unusable bool     // check has refused that key, so no packets are exchanged

	// Handshakes.
	initiation  *initiation      // this member's handshake in progress, or nil
	initiateDue bool             // a handshake was postponed until initiateAt
	tries       int              // first messages sent since there was last a session
	initiateAt  protocols.Time   // the earliest time for a new handshake
	wanted      protocols.Time   // when a session was last needed
	answered    answered         // kept in case the peer repeats its first message
	greatest    [orderSize]byte  // incarnation and count of the peer's newest handshake
	work        protocols.Bucket // limits the handshake messages that are processed

	sessions []*session // oldest first
	current  *session   // the session used for sending, or nil
	waiting  []waiting  // oldest first
	bytes    int        // total size of waiting

	handshakes uint64 // number of completed handshakes
	repeated   uint64 // packets whose counter had been used or was too old
	refused    uint64 // packets that did not verify, or came too fast
}

// waiting is a message that waits for a session.
type waiting struct {
	message []byte
	try     int
}

func (p *peer) emit(packet []byte, try int, e *Effects) {
	e.Out = append(e.Out, Packet{To: p.id, Body: packet, Try: try})
}

// session returns the session in which this member receives under the number own, or nil.
func (p *peer) session(own uint32) *session {
	return xslices.Find(p.sessions, func(s *session) bool { return s.own == own })
}

// send encrypts a message, or holds it until there is a usable session. A session that is due for rekeying stays in
// use during the handshake.
func (p *peer) send(now protocols.Time, message []byte, try int, e *Effects) {
	p.wanted = now
	s := p.current
	if s == nil || s.needsRekey(now) {
		p.initiate(now, e)
	}
	if s == nil || s.isExhausted() {
		p.hold(message, try)
		return
	}

	for _, pc := range cut(message) {
		p.sealPiece(now, s, pc, try, e)
	}
}

// hold queues a message until a session exists. If the queue is full, it drops the oldest messages.
func (p *peer) hold(message []byte, try int) {
	p.waiting = append(p.waiting, waiting{message, try})
	p.bytes += len(message)
	for len(p.waiting) > maxWaiting || p.bytes > maxWaitingBytes {
		p.bytes -= len(p.waiting[0].message)
		p.waiting = slices.Delete(p.waiting, 0, 1)
	}
}

// flush sends the messages that have waited for a session.
func (p *peer) flush(now protocols.Time, e *Effects) {
	held := p.waiting
	p.waiting, p.bytes = nil, 0
	for _, w := range held {
		p.send(now, w.message, w.try, e)
	}
}

// sealPiece encrypts a piece and emits its packet. The counter is the cipher's nonce, so each value is used only once.
func (p *peer) sealPiece(now protocols.Time, s *session, pc piece, try int, e *Effects) {
	head := dataHead(s.theirs, s.counter)
	plain := pc.encode()
	packet := s.seal.Encrypt(head, s.counter, head, plain)

	s.counter++
	s.bytes += uint64(len(plain))
	s.used = now
	p.emit(packet, try, e)
}

// data decrypts a data packet, and delivers the message that it completes.
func (p *peer) data(now protocols.Time, pk packet, e *Effects) {
	s := p.session(pk.session)
	if s == nil {
		// One end has restarted, so this member starts a new handshake. The protocol has no "unknown session" message,
		// because a forwarder could forge it.
		p.wanted = now
		p.initiate(now, e)
		if a := p.initiation; a != nil {
			// Packets from the peer arrive, so the back-off of the handshake is reset.
			earliest := max(now, a.sent+handshakeSpacing)
			a.next = min(a.next, earliest)
			a.wait = retryMin
		}
		return
	}

	if pk.counter >= maxCounter || !s.window.Fresh(pk.counter) {
		p.repeated++
		return
	}
	plain, err := s.open.Decrypt(nil, pk.counter, pk.header, pk.sealed)
	if err != nil {
		p.refused++
		return
	}

	// The state changes only after authentication, so that a forgery can neither use up a counter nor confirm a
	// session.
	s.window.Mark(pk.counter)
	s.opened, s.used = now, now
	s.bytes += uint64(len(plain))
	if !s.established {
		p.establish(now, s)
		p.flush(now, e)
	}

	pc, err := decodePiece(plain)
	if err != nil {
		e.Blame(p.id, FaultMalformed, err.Error())
		return
	}
	if pc.count == 0 {
		return // the packet only confirms the session
	}
	if message := s.collect(pk.counter, pc); message != nil {
		e.Out = append(e.Out, Opened{From: p.id, Body: message})
	}
}

// add stores a new session. If there are too many unconfirmed sessions, it removes the oldest.
func (p *peer) add(s *session) {
	p.sessions = append(p.sessions, s)
	p.bound(maxUnconfirmed, func(s *session) bool { return !s.established })
}

// establish marks a session as established, and makes it the session for sending. If both ends initiated simultaneously
// and the current session has precedence, the new session is used only for receiving.
func (p *peer) establish(now protocols.Time, s *session) {
	s.established = true
	s.establishedAt = now
	p.tries = 0
	p.handshakes++

	old := p.current
	oldHasPrecedence := old != nil && simultaneous(old, s) && !p.byLower(s)
	if !oldHasPrecedence || old.isExhausted() {
		if old != nil {
			old.opened = now // packets in flight on the old session get RetireAfter from now
		}
		p.current = s
	}

	p.bound(maxEstablished, func(s *session) bool { return s.established && s != p.current })
}

// simultaneous reports whether both ends initiated at once. That is so if the sessions were established close together,
// and the peer's first message arrived while this member's own handshake was in progress. A first message that arrives
// later may indicate a restart of the peer.
func simultaneous(old, s *session) bool {
	return (old.crossed || s.crossed) && s.establishedAt < old.establishedAt+crossing
}

// byLower reports whether the member with the lower index began the session.
func (p *peer) byLower(s *session) bool { return s.initiated == (p.m.index < p.index) }

// bound removes one session if more than limit sessions match kind. It removes the session that has gone longest
// without receiving a packet.
func (p *peer) bound(limit int, kind func(*session) bool) {
	all := slices.DeleteFunc(slices.Clone(p.sessions), func(s *session) bool { return !kind(s) })
	if len(all) > limit {
		worst := slices.MinFunc(all, func(a, b *session) int { return cmp.Compare(a.opened, b.opened) })
		p.remove(func(s *session) bool { return s == worst })
	}
}

// remove deletes the sessions for which over returns true.
func (p *peer) remove(over func(*session) bool) {
	p.sessions = slices.DeleteFunc(p.sessions, func(s *session) bool {
		if !over(s) {
			return false
		}
		if s == p.current {
			p.current = nil
		}
		if s == p.answered.session {
			p.answered = answered{} // the answer must not be resent for a deleted session
		}
		return true
	})
}

// ends returns the time at which a session is removed if it is not used.
func (p *peer) ends(s *session) protocols.Time {
	if s == p.current {
		return s.used + IdleAfter
	}
	return s.opened + RetireAfter
}

// tick removes the expired sessions, and abandons, restarts or repeats the handshake in progress.
func (p *peer) tick(now protocols.Time, e *Effects) {
	p.remove(func(s *session) bool { return now >= p.ends(s) })

	if a := p.initiation; a != nil {
		switch {
		case now >= p.wanted+abandonAfter:
			p.drop(a)
			p.tries = 0
			p.waiting = nil
			p.bytes = 0
		case now >= a.begun+restartAfter:
			// The new handshake begins at once, and inherits the back-off.
			p.drop(a)
			p.initiateAt = now
			p.initiate(now, e)
			p.initiation.wait = a.wait
			p.initiation.next = now + a.wait
		case now >= a.next:
			a.wait = min(2*a.wait, retryMax)
			a.sent = now
			a.next = now + a.wait
			p.emitFirst(e)
		}
	}

	if p.initiateDue && now >= p.initiateAt {
		p.initiate(now, e)
	}
}

func (p *peer) deadline() protocols.Time {
	d := protocols.Never
	for _, s := range p.sessions {
		d = min(d, p.ends(s))
	}
	if p.initiation != nil {
		d = min(d, p.initiation.next, p.initiation.begun+restartAfter, p.wanted+abandonAfter)
	}
	if p.initiateDue {
		d = min(d, p.initiateAt)
	}
	return d
}
