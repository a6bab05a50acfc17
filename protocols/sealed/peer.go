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
	unusable bool     // vetKey has refused that key, so no packets are exchanged

	// Handshakes.
	initiation      *initiation      // this member's handshake in progress, or nil
	initiateDue     bool             // a handshake was postponed until initiateAt
	tries           int              // first messages sent since there was last a session
	initiateAt      protocols.Time   // the earliest time for a new handshake
	neededAt        protocols.Time   // when a session was last needed
	answered        answered         // kept in case the peer repeats its first message
	newestHandshake [orderSize]byte  // incarnation and count of the peer's newest handshake
	handshakeBudget protocols.Bucket // limits the handshake messages that are processed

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
	p.neededAt = now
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
	s.usedAt = now
	p.emit(packet, try, e)
}

// handleData decrypts a data packet, and delivers the message that it completes.
func (p *peer) handleData(now protocols.Time, pk packet, e *Effects) {
	s := p.session(pk.session)
	if s == nil {
		// One end has restarted, so this member starts a new handshake. The protocol has no "unknown session" message,
		// because a forwarder could forge it.
		p.neededAt = now
		p.initiate(now, e)
		if pending := p.initiation; pending != nil {
			// Packets from the peer arrive, so the back-off of the handshake is reset.
			earliest := max(now, pending.sent+handshakeSpacing)
			pending.next = min(pending.next, earliest)
			pending.wait = retryMin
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
	s.receivedAt, s.usedAt = now, now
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

// addSession stores a new session. If there are too many unconfirmed sessions, it removes the oldest.
func (p *peer) addSession(s *session) {
	p.sessions = append(p.sessions, s)
	p.limitSessions(maxUnconfirmed, func(s *session) bool { return !s.established })
}

// establish marks a session as established, and makes it the session for sending. If both ends initiated simultaneously
// and the current session has precedence, the new session is used only for receiving.
func (p *peer) establish(now protocols.Time, s *session) {
	s.established = true
	s.establishedAt = now
	p.tries = 0
	p.handshakes++

	old := p.current
	oldHasPrecedence := old != nil && simultaneous(old, s) && !p.initiatedByLower(s)
	if !oldHasPrecedence || old.isExhausted() {
		if old != nil {
			old.receivedAt = now // packets in flight on the old session get RetireAfter from now
		}
		p.current = s
	}

	p.limitSessions(maxEstablished, func(s *session) bool { return s.established && s != p.current })
}

// simultaneous reports whether both ends initiated at once. That is so if the sessions were established close together,
// and the peer's first message arrived while this member's own handshake was in progress. A first message that arrives
// later may indicate a restart of the peer.
func simultaneous(old, s *session) bool {
	return (old.crossed || s.crossed) && s.establishedAt < old.establishedAt+simultaneousWithin
}

// initiatedByLower reports whether the member with the lower index began the session.
func (p *peer) initiatedByLower(s *session) bool { return s.initiated == (p.m.index < p.index) }

// limitSessions removes one session if more than limit sessions match. It removes the session that has gone longest
// without receiving a packet.
func (p *peer) limitSessions(limit int, matches func(*session) bool) {
	all := slices.DeleteFunc(slices.Clone(p.sessions), func(s *session) bool { return !matches(s) })
	if len(all) > limit {
		stalest := slices.MinFunc(all, func(a, b *session) int { return cmp.Compare(a.receivedAt, b.receivedAt) })
		p.removeSessions(func(s *session) bool { return s == stalest })
	}
}

// removeSessions deletes the sessions for which shouldRemove returns true.
func (p *peer) removeSessions(shouldRemove func(*session) bool) {
	p.sessions = slices.DeleteFunc(p.sessions, func(s *session) bool {
		if !shouldRemove(s) {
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

// expiresAt returns the time at which a session is removed if it is not used.
func (p *peer) expiresAt(s *session) protocols.Time {
	if s == p.current {
		return s.usedAt + IdleAfter
	}
	return s.receivedAt + RetireAfter
}

// tick removes the expired sessions, and abandons, restarts or repeats the handshake in progress.
func (p *peer) tick(now protocols.Time, e *Effects) {
	p.removeSessions(func(s *session) bool { return now >= p.expiresAt(s) })

	if pending := p.initiation; pending != nil {
		switch {
		case now >= p.neededAt+abandonAfter:
			p.dropInitiation(pending)
			p.tries = 0
			p.waiting = nil
			p.bytes = 0
		case now >= pending.begun+restartAfter:
			// The new handshake begins at once, and inherits the back-off.
			p.dropInitiation(pending)
			p.initiateAt = now
			p.initiate(now, e)
			p.initiation.wait = pending.wait
			p.initiation.next = now + pending.wait
		case now >= pending.next:
			pending.wait = min(2*pending.wait, retryMax)
			pending.sent = now
			pending.next = now + pending.wait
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
		d = min(d, p.expiresAt(s))
	}
	if p.initiation != nil {
		d = min(d, p.initiation.next, p.initiation.begun+restartAfter, p.neededAt+abandonAfter)
	}
	if p.initiateDue {
		d = min(d, p.initiateAt)
	}
	return d
}
