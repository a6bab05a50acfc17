package sealed

import (
	"cmp"
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// peer is the state for one member.
type peer struct {
	m        *Machine
	id       protocols.NodeID
	index    uint16
	static   [32]byte
	unusable bool

	// Handshakes.
	asking   *asking
	askDue   bool
	tries    int            // first messages sent since there was last a session
	askFrom  protocols.Time // no new one before
	wanted   protocols.Time // when somebody last wanted a session
	answered answered
	greatest [16]byte         // boot and count of the newest handshake that the peer began
	work     protocols.Bucket // handshake messages that may be worked on

	sessions []*session // oldest first
	current  *session   // the one that is sent on; nil: none
	waiting  []waiting
	bytes    int // of waiting

	handshakes uint64 // completed
	repeated   uint64 // packets whose counter had been used or was too old
	refused    uint64 // packets that did not verify, or came too fast
}

// waiting is a message that came before there was a session.
type waiting struct {
	message []byte
	try     int
}

func (p *peer) emit(packet []byte, try int, e *Effects) {
	e.Out = append(e.Out, Packet{To: p.id, Body: packet, Try: try})
}

func (p *peer) session(own uint32) *session {
	return protocols.Find(p.sessions, func(s *session) bool { return s.own == own })
}

func (p *peer) send(now protocols.Time, message []byte, try int, e *Effects) {
	p.wanted = now
	s := p.current
	if s == nil || s.worn(now) {
		p.ask(now, e)
	}
	if s == nil || s.counter+maxPieces > maxCounter {
		p.hold(message, try)
		return
	}
	for _, pc := range cut(message) {
		p.sealPiece(now, s, pc, try, e)
	}
}

// hold keeps a message until there is a session; the oldest give way.
func (p *peer) hold(message []byte, try int) {
	p.waiting = append(p.waiting, waiting{message, try})
	p.bytes += len(message)
	for len(p.waiting) > maxWaiting || p.bytes > maxWaitingBytes {
		p.bytes -= len(p.waiting[0].message)
		p.waiting = slices.Delete(p.waiting, 0, 1)
	}
}

func (p *peer) flush(now protocols.Time, e *Effects) {
	held := p.waiting
	p.waiting, p.bytes = nil, 0
	for _, w := range held {
		p.send(now, w.message, w.try, e)
	}
}

func (p *peer) sealPiece(now protocols.Time, s *session, pc piece, try int, e *Effects) {
	head := dataHead(s.theirs, s.counter)
	plain := pc.encode()
	packet := s.seal.Encrypt(head, s.counter, head, plain)
	s.counter++
	s.bytes += uint64(len(plain))
	s.used = now
	p.emit(packet, try, e)
}

// data opens a packet.
func (p *peer) data(now protocols.Time, pk packet, e *Effects) {
	s := p.session(pk.session)
	if s == nil {
		// A restart, of one of us. The sender is told by a handshake: there is no
		// message that says "unknown session", because anybody could send it.
		p.wanted = now
		p.ask(now, e)
		if a := p.asking; a != nil {
			// The peer can be heard: no reason to wait long for its answer.
			a.wait, a.next = askMin, min(a.next, max(now, a.sent+askSpacing))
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
	// Only now: a forgery must neither use up a counter nor confirm a session.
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
		return
	}
	if message := s.collect(pk.counter, pc); message != nil {
		e.Out = append(e.Out, Opened{From: p.id, Body: message})
	}
}

// add keeps a session that a handshake made; the oldest unconfirmed one gives way.
func (p *peer) add(s *session) {
	p.sessions = append(p.sessions, s)
	p.bound(maxUnconfirmed, func(s *session) bool { return !s.established })
}

// establish begins to send on a session, or only to receive if the other end began
// one at the same time that has precedence.
func (p *peer) establish(now protocols.Time, s *session) {
	s.established, s.born = true, now
	p.tries = 0
	p.handshakes++
	old := p.current
	if old == nil || !simultaneous(old, s) || old.counter+maxPieces > maxCounter || p.byLower(s) {
		if old != nil {
			old.opened = now // what is on its way may take RetireAfter from here
		}
		p.current = s
	}
	p.bound(maxEstablished, func(s *session) bool { return s.established && s != p.current })
}

// simultaneous reports whether both ends began at once: the first message of one of
// the sessions, which follow each other closely, came while the other was being
// asked for. If it came later it may tell of a restart.
func simultaneous(old, s *session) bool {
	return (old.crossed || s.crossed) && s.born < old.born+crossing
}

// byLower reports whether the member with the lower index began the session.
func (p *peer) byLower(s *session) bool { return s.initiated == (p.m.index < p.index) }

// bound removes a session of a kind if there are more than limit: the one on which
// nothing opened for longest.
func (p *peer) bound(limit int, kind func(*session) bool) {
	all := slices.DeleteFunc(slices.Clone(p.sessions), func(s *session) bool { return !kind(s) })
	if len(all) > limit {
		worst := slices.MinFunc(all, func(a, b *session) int { return cmp.Compare(a.opened, b.opened) })
		p.remove(func(s *session) bool { return s == worst })
	}
}

// remove ends sessions.
func (p *peer) remove(over func(*session) bool) {
	p.sessions = slices.DeleteFunc(p.sessions, func(s *session) bool {
		if !over(s) {
			return false
		}
		if s == p.current {
			p.current = nil
		}
		if s == p.answered.session {
			p.answered = answered{} // it should no longer be announced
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

func (p *peer) tick(now protocols.Time, e *Effects) {
	p.remove(func(s *session) bool { return now >= p.ends(s) })
	if a := p.asking; a != nil {
		switch {
		case now >= p.wanted+abandonAfter:
			p.drop(a)
			p.tries, p.waiting, p.bytes = 0, nil, 0
		case now >= a.begun+askFresh:
			p.drop(a)
			p.askFrom = now
			p.ask(now, e)
			p.asking.wait, p.asking.next = a.wait, now+a.wait
		case now >= a.next:
			a.wait = min(2*a.wait, askMax)
			a.sent, a.next = now, now+a.wait
			p.emitFirst(e)
		}
	}
	if p.askDue && now >= p.askFrom {
		p.ask(now, e)
	}
}

func (p *peer) deadline() protocols.Time {
	d := protocols.Never
	for _, s := range p.sessions {
		d = min(d, p.ends(s))
	}
	if p.asking != nil {
		d = min(d, p.asking.next, p.asking.begun+askFresh, p.wanted+abandonAfter)
	}
	if p.askDue {
		d = min(d, p.askFrom)
	}
	return d
}
