package sealed

import (
	"cmp"
	"slices"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
)

// peer is the handshake and session state for one other member.
type peer struct {
	m        *Machine
	id       protocols.NodeID
	index    uint16   // its roster index
	static   [32]byte // its overlay key
	unusable bool     // whether checkKey rejected that key, in which case no packets are exchanged

	// Handshakes.
	initiation      *initiation      // our handshake in progress, or nil
	initiateDue     bool             // whether a handshake was postponed until initiateAt
	tries           int              // first messages sent since we last had a session
	initiateAt      protocols.Time   // earliest time for a new handshake
	neededAt        protocols.Time   // when a session was last needed
	answered        answered         // kept in case the peer resends its first message
	newestHandshake [orderSize]byte  // incarnation and count of the peer's latest handshake
	handshakeBudget protocols.Bucket // rate limit on processing handshake messages

	sessions []*session // oldest first
	current  *session   // session used for sending, or nil
	waiting  []waiting  // oldest first
	bytes    int        // total size of the messages in waiting

	handshakes uint64 // number of completed handshakes
	repeated   uint64 // packets whose counter was already used or too old
	refused    uint64 // packets that failed verification or exceeded the rate limit
}

// waiting is a message queued until there's a session.
type waiting struct {
	message []byte
	try     int
}

func (p *peer) emit(packet []byte, try int, e *Effects) {
	e.Out = append(e.Out, Packet{To: p.id, Body: packet, Try: try})
}

// session returns the session with the local session number own, or nil.
func (p *peer) session(own uint32) *session {
	return xslices.Find(p.sessions, func(s *session) bool { return s.own == own })
}

// send encrypts a message, or queues it until there's a usable session. A session that's due for rekeying stays in use
// during the handshake.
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

	for _, pc := range splitMessage(message) {
		p.sealPiece(now, s, pc, try, e)
	}
}

// hold queues a message until there's a session. If the queue is full, the oldest messages are dropped.
func (p *peer) hold(message []byte, try int) {
	p.waiting = append(p.waiting, waiting{message, try})
	p.bytes += len(message)
	for len(p.waiting) > maxWaiting || p.bytes > maxWaitingBytes {
		p.bytes -= len(p.waiting[0].message)
		p.waiting = slices.Delete(p.waiting, 0, 1)
	}
}

// flush sends the messages that were waiting for a session.
func (p *peer) flush(now protocols.Time, e *Effects) {
	held := p.waiting
	p.waiting, p.bytes = nil, 0
	for _, w := range held {
		p.send(now, w.message, w.try, e)
	}
}

// sealPiece encrypts a piece and emits its packet. The counter is the AEAD nonce, so each value is used only once.
func (p *peer) sealPiece(now protocols.Time, s *session, pc piece, try int, e *Effects) {
	head := dataHead(s.theirs, s.counter)
	plain := pc.encode()
	packet := s.seal.Encrypt(head, s.counter, head, plain)

	s.counter++
	s.bytes += uint64(len(plain))
	s.usedAt = now
	p.emit(packet, try, e)
}

// handleData decrypts a data packet and delivers the message, if it's now complete.
func (p *peer) handleData(now protocols.Time, pk packet, e *Effects) {
	s := p.session(pk.session)
	if s == nil {
		// One end must have restarted, so start a new handshake. The protocol doesn't have an "unknown session"
		// message, because a forwarder could forge it.
		p.neededAt = now
		p.initiate(now, e)
		if pending := p.initiation; pending != nil {
			// The peer's packets are getting through, so reset the handshake backoff.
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

	// Only update state after authentication, so that a forgery can't use up a counter or confirm a session.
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

// addSession stores a new session, evicting the oldest unconfirmed one if there are too many.
func (p *peer) addSession(s *session) {
	p.sessions = append(p.sessions, s)
	p.limitSessions(maxUnconfirmed, func(s *session) bool { return !s.established })
}

// establish marks s as established and starts sending on it. The exception is when both ends initiated simultaneously
// and the current session takes precedence, in which case s is only used for receiving.
func (p *peer) establish(now protocols.Time, s *session) {
	s.established = true
	s.establishedAt = now
	p.tries = 0
	p.handshakes++

	old := p.current
	oldHasPrecedence := old != nil && simultaneous(old, s) && !p.initiatedByLower(s)
	if !oldHasPrecedence || old.isExhausted() {
		if old != nil {
			old.receivedAt = now // give packets in flight on the old session a full RetireAfter to arrive
		}
		p.current = s
	}

	p.limitSessions(maxEstablished, func(s *session) bool { return s.established && s != p.current })
}

// simultaneous reports whether both ends initiated at the same time: the sessions were established close together, and
// the peer's first message arrived while our own handshake was in progress. A first message that arrives later may mean
// the peer restarted.
func simultaneous(old, s *session) bool {
	return (old.crossed || s.crossed) && s.establishedAt < old.establishedAt+simultaneousWithin
}

// initiatedByLower reports whether s was initiated by the member with the lower index.
func (p *peer) initiatedByLower(s *session) bool { return s.initiated == (p.m.index < p.index) }

// limitSessions evicts one session if more than limit of them match. It picks the one that has gone longest without
// receiving a packet.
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
			p.answered = answered{} // don't resend the answer for a deleted session
		}
		return true
	})
}

// expiresAt returns when s will be removed unless it's used again.
func (p *peer) expiresAt(s *session) protocols.Time {
	if s == p.current {
		return s.usedAt + IdleAfter
	}
	return s.receivedAt + RetireAfter
}

// tick removes expired sessions, and abandons, restarts or retries the handshake in progress.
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
			// Start the new handshake immediately, but carry over the backoff.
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
