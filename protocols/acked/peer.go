package acked

import (
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// peer is the conversation with one peer: who it is (its boot), what waits for it,
// and the one timer of it all.
type peer struct {
	id    protocols.NodeID
	self  uint64  // our boot in this conversation
	lanes []*lane // in the order of Config.Protocols

	up    bool
	dirty bool // something may be ready to leave

	// Greeting. A boot is believed only when it answers a question asked of it,
	// so a late frame of an earlier boot can never displace the living one.
	boot   uint64         // 0: unknown
	ping   uint64         // the question that waits for an answer; 0: none
	asked  uint64         // questions so far
	hello  bool           // a hello is due
	pong   uint64         // the answer it carries; 0: none
	pongTo uint64         // the boot that asked
	met    protocols.Time // when boot was accepted

	// Outbox, over all lanes.
	messages, bytes int
	lost            bool           // overflowed: drop all until it is empty, then Resumed
	resumeAt        protocols.Time // but not before this

	// The timer runs while the peer is up and owes us an answer.
	resendAt protocols.Time // Never: not running
	attempts int            // time-outs since the last answer
	since    protocols.Time // when the peer began to owe us an answer, or last gave one
	stalled  bool

	now protocols.Time // of the last input

	// estimate holds the round trips measured since PeerUp. Stats adds what the peer owes.
	estimate protocols.Estimate

	// late counts the answers since the last measurement that came only after a time-out.
	late int

	early int // bytes held out of order

	budget protocols.Bucket // of bytes
	freeAt protocols.Time   // when frames that wait for sendRate may leave; Never: none does
}

func (p *peer) lane(proto protocols.Protocol) *lane {
	return protocols.Find(p.lanes, func(l *lane) bool { return l.protocol == proto })
}

func (p *peer) enqueue(now protocols.Time, l *lane, body []byte, quiet bool) {
	if p.lost || p.messages == MaxOutbox || p.bytes+len(body) > MaxOutboxBytes {
		// Dropping everything from here on, rather than what happens not to fit,
		// lets the peer see a prefix of the messages and then a fresh start.
		p.lost = true
		return
	}
	if !p.waiting() {
		p.since = now
	}
	l.queue = append(l.queue, outgoing{body, quiet})
	p.messages++
	p.bytes += len(body)
	p.dirty = true
}

func (p *peer) step(now protocols.Time, l *lane, f frame, e *Effects) {
	p.dirty, p.now = true, now
	if f.kind == kindHello {
		p.greet(now, f, e)
		return
	}
	if p.boot == 0 || f.boots != bootsOf(p.boot, p.self) {
		// It was meant for, or comes from, a boot that has ended or that we
		// have not met. Its sender repeats it once we know each other.
		p.ask()
		return
	}
	if !l.acknowledged(p, f.ack, f.held, e) {
		e.Blame(p.id, FaultBadAck, "")
		return
	}
	p.resume(now, e)
	if f.hasSegments() {
		l.receive(p, f, e)
	}
}

// greet handles a hello: answer its question, check its answer.
func (p *peer) greet(now protocols.Time, f frame, e *Effects) {
	if f.ping != 0 {
		p.hello, p.pong, p.pongTo = true, f.ping, f.from
	}
	switch {
	case p.ping != 0 && f.pong == p.ping && f.to == p.self:
		if f.from != p.boot && p.boot != 0 && now < p.met+resendMin {
			// Resumed makes the machines above say much again. A peer that
			// restarts faster than this does it to make us talk; the question
			// stays open and the timer repeats it.
			return
		}
		p.ping = 0
		p.progress(now, e)
		if f.from != p.boot {
			p.meet(now, f.from, e)
		}
	case f.from != p.boot:
		p.ask()
	case f.to != p.self && f.to != 0:
		p.ask() // it takes us for an earlier boot
	}
}

// ask starts a question unless one is on its way; the timer repeats it.
func (p *peer) ask() {
	if p.ping != 0 {
		return
	}
	p.asked++
	p.ping, p.hello = p.asked, true
}

// meet accepts the peer's boot. If it is not its first, the peer lost its memory:
// sequence numbers begin anew on both sides, and what waited for it goes, because
// it may refer to what was said before.
func (p *peer) meet(now protocols.Time, boot uint64, e *Effects) {
	first := p.boot == 0
	p.boot, p.met = boot, now
	if first {
		return
	}
	for i, l := range p.lanes {
		p.lanes[i] = &lane{protocol: l.protocol}
	}
	p.messages, p.bytes, p.early, p.lost = 0, 0, 0, false
	e.Out = append(e.Out, Resumed{p.id})
}

// resume says that the peer has all that was not dropped. The machines above then repeat what matters. If that is
// more than the outbox holds, it would go on without end, so it waits longer than the first time.
func (p *peer) resume(now protocols.Time, e *Effects) {
	if p.lost && p.messages == 0 && now >= p.resumeAt {
		p.lost, p.resumeAt = false, now+resumeMin
		e.Out = append(e.Out, Resumed{p.id})
	}
}

// progress notes that the peer gave an answer that was owed.
func (p *peer) progress(now protocols.Time, e *Effects) {
	if p.attempts > 0 {
		p.late++
	}
	p.resendAt, p.attempts, p.since = protocols.Never, 0, now
	if p.stalled {
		p.stalled = false
		e.Out = append(e.Out, Recovered{p.id})
	}
}

// repeat makes everything the peer owes an answer to leave again.
func (p *peer) repeat() {
	p.hello = p.hello || p.ping != 0
	for _, l := range p.lanes {
		for i := range l.flight {
			l.flight[i].due = !l.flight[i].held
		}
	}
}

// waiting reports whether messages wait for the peer or its acknowledgement. Quiet ones that were sent do
// not, unless others were dropped: then the outbox must get empty.
func (p *peer) waiting() bool {
	return p.messages > 0 && (p.lost || slices.ContainsFunc(p.lanes, (*lane).waiting))
}

// owes reports whether the peer has been sent anything that it must answer.
func (p *peer) owes() bool { return p.ping != 0 || p.waiting() }

// measure takes the round-trip time of a frame that was sent once.
func (p *peer) measure(rtt protocols.Time) {
	p.estimate.Observe(rtt)
	p.late = 0
}

// resendAfter returns the retransmission time-out (E4). Only its floor doubles with each time-out. A forwarder can
// inflate the estimate, and doubling the estimate would let that forwarder delay the search for a better route.
//
// A repeated frame gives no measurement, so a round trip above the time-out would never be measured. The time-out of a
// frame's first transmission therefore doubles after three acknowledgements that came only after a repetition, and
// again after six. TCP doubles it at once, but here a late answer more often means that a forwarder has dropped the
// frame, and then other routes should be tried soon.
func (p *peer) resendAfter() protocols.Time {
	bound := p.estimate.Bound()
	if p.attempts == 0 {
		return min(max(bound, resendMin)<<min(p.late/3, 2), protocols.MaxBound)
	}
	return min(max(bound, resendMin<<min(p.attempts, 5)), resendMax)
}

// stallAt returns when Stalled is due if the peer stays silent. At least three time-outs come before it (E4).
func (p *peer) stallAt() protocols.Time { return p.since + max(6*p.estimate.Bound(), stallAfter) }

func (p *peer) tick(now protocols.Time, e *Effects) {
	p.now = now
	if !p.stalled && now >= p.stallAt() && p.waiting() {
		p.stalled = true
		e.Out = append(e.Out, Stalled{p.id})
	}
	if !p.up {
		return
	}
	ready := p.dirty || now >= p.freeAt // else no lane has anything to send
	if now >= p.resendAt {
		p.attempts++
		p.resendAt = protocols.Never
		p.repeat()
		ready = true
	}
	p.resume(now, e)
	if p.boot == 0 {
		p.ask()
	}
	if p.hello {
		p.sayHello(e)
	}
	if ready {
		p.freeAt = protocols.Never
	}
	if ready && p.boot != 0 {
		for _, l := range p.lanes {
			l.transmit(p, e)
		}
	}
	p.dirty = false
	if p.resendAt == protocols.Never && p.owes() {
		p.resendAt = now + p.resendAfter()
	}
}

func (p *peer) sayHello(e *Effects) {
	f := frame{kind: kindHello, from: p.self, to: p.boot, ping: p.ping, pong: p.pong}
	if p.pong != 0 {
		f.to = p.pongTo
	}
	p.hello, p.pong, p.pongTo = false, 0, 0
	p.send(e, p.lanes[0].protocol, f)
}

func (p *peer) send(e *Effects, proto protocols.Protocol, f frame) {
	body := f.encode()
	p.budget.Spend(p.now, int64(len(body)))
	e.Send = append(e.Send, protocols.Envelope{To: p.id, Protocol: proto, Body: body})
}

// mayAfford reports whether another frame with messages may leave now.
func (p *peer) mayAfford() bool {
	if p.budget.Left(p.now) > 0 {
		return true
	}
	p.freeAt = p.budget.When(1)
	return false
}

func (p *peer) deadline(now protocols.Time) protocols.Time {
	d := protocols.Never
	if !p.stalled && p.waiting() {
		d = p.stallAt()
	}
	if !p.up {
		return d
	}
	if p.dirty {
		return now
	}
	if p.lost && p.messages == 0 {
		d = min(d, p.resumeAt)
	}
	return min(d, p.resendAt, p.freeAt)
}
