package agree

import (
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

const (
	// lag is how long this member waits, in milliseconds, for the last votes for a slot
	// when others are in the next one. Then it asks for the entry.
	lag = 500
	// patience is how long an answer may take, in milliseconds, before another member is
	// asked: a part of a snapshot at 26 kB/s.
	patience = 10_000
	// speed limits what one member can make this one send to it, in bytes per
	// millisecond. Requests are small and answers are not.
	speed = 2_500
)

// catching is the state of a member that is behind. It asks one member at a time for one
// thing at a time.
type catching struct {
	from    int            // the member to ask, or asked
	waiting bool           // for its answer
	at      protocols.Time // when to ask, or to stop waiting; Never if this member is not behind

	// The snapshot that is being fetched: the entry that certifies it, or nil, and its
	// parts so far.
	slot  uint64
	entry *entry
	parts [][]byte
}

func (c *catching) stop() { *c = catching{from: c.from, at: protocols.Never} }

// snapshot is the state that this member serves. It stays the same until its entry is
// forgotten, so that members which fetch it at the same time do not disturb each other.
type snapshot struct {
	slot uint64 // of the last entry in it
	data []byte
}

// greet tells a member which slot is open here, and shows it a vote of its own.
func (m *Machine) greet(to int, newest vote, e *Effects) {
	msg := &message{vote: vote{kind: kindGreeting, slot: m.slot}, newest: newest}
	if len(m.kept) > 0 {
		msg.last = m.kept[len(m.kept)-1].hash
	}
	m.send(e, to, msg.encode())
}

func (m *Machine) onGreeting(i int, g *message, e *Effects) {
	p := &m.peers[i]
	if !m.knows(&g.newest) {
		if !m.verify(m.self, &g.newest) {
			e.Blame(m.cfg.Members[i], FaultBadSignature, "vote in a greeting")
			return
		}
		// The first vote that a member shows was cast before this process started.
		m.shown(g.newest, p.began > 0, e)
	}
	if p.slot = g.slot; p.began == 0 {
		p.began = g.slot + 1
	}
	switch {
	case g.slot > m.slot:
		if !m.catching.waiting {
			m.catching.at = m.now
		}
	case g.slot > m.first() && m.entryOf(g.slot-1).hash != g.last:
		m.ask(i, g.slot-1, askEntry, e) // if it can prove that entry, the log is forked
	}
}

// entryOf returns the decided entry of a slot that is kept.
func (m *Machine) entryOf(slot uint64) *entry { return &m.kept[slot-m.first()] }

// ahead returns the next member that claims a later slot, or -1.
func (m *Machine) ahead() int {
	for k := range m.peers {
		i := (m.catching.from + k) % len(m.peers)
		if p := &m.peers[i]; p.up && p.slot > m.slot {
			return i
		}
	}
	return -1
}

// catchUp asks for the entry of the open slot if others have decided it.
func (m *Machine) catchUp(e *Effects) {
	c := &m.catching
	if c.waiting && m.now >= c.at {
		m.giveUp()
	}
	if !c.waiting {
		i := m.ahead()
		switch {
		case i < 0:
			c.at = protocols.Never
		case c.at == protocols.Never:
			c.at = m.now + lag
		case m.now >= c.at:
			c.from = i
			m.request(m.slot, askEntry, e)
		}
	}
	m.at(c.at)
}

// giveUp makes the next request go to another member, if there is one.
func (m *Machine) giveUp() {
	m.catching.stop()
	m.catching.from, m.catching.at = m.catching.from+1, m.now
}

func (m *Machine) request(slot uint64, part uint32, e *Effects) {
	m.catching.waiting, m.catching.at = true, m.now+patience
	m.ask(m.catching.from, slot, part, e)
}

func (m *Machine) ask(to int, slot uint64, part uint32, e *Effects) {
	m.send(e, to, (&message{vote: vote{kind: kindAsk, slot: slot}, part: part}).encode())
}

// onDecision takes a decided entry: of the open slot, of a later one that comes with a
// snapshot, or of an earlier one that shows a fork.
func (m *Machine) onDecision(i int, d *message, e *Effects) {
	s, c, x := &m.seats[0][i], &m.catching, d.entry
	useful := d.slot == m.slot
	if d.slot > m.slot {
		useful = c.waiting && c.from == i && (c.entry == nil || d.slot > c.slot)
	} else if d.slot < m.slot {
		useful = d.slot >= m.first() && m.entryOf(d.slot).hash != x.hash
	}
	switch {
	case s.lied || !useful:
	case !m.proves(kindPrecommit, d.slot, x, e):
		s.lied = true
		e.Blame(m.cfg.Members[i], FaultBadCertificate, "")
	case d.slot < m.slot:
		m.fork(d.slot, e)
	case d.slot == m.slot:
		m.decide(x, e)
		c.at = m.now // ask for the next entry at once
	default:
		c.slot, c.entry, c.parts = d.slot, x, nil
		m.request(d.slot, askPart, e)
	}
}

// onPart takes the next part of a snapshot. The last part is smaller than the others.
func (m *Machine) onPart(i int, p *message, e *Effects) {
	c := &m.catching
	if !c.waiting || c.from != i || c.entry == nil || p.slot != c.slot || int(p.part) != len(c.parts) {
		return
	}
	c.parts = append(c.parts, p.data)
	if len(p.data) == partSize && len(c.parts) <= MaxSnapshot/partSize {
		m.request(c.slot, askPart+uint32(len(c.parts)), e)
		return
	}
	data := slices.Concat(c.parts...)
	if !m.cfg.Host.Certifies(c.entry.data, data) {
		e.Blame(m.cfg.Members[i], FaultBadSnapshot, "")
		m.giveUp()
		return
	}
	m.install(c.slot, c.entry, data, e)
}

// install replaces the log up to slot by its last entry and the state after it.
func (m *Machine) install(slot uint64, x *entry, state []byte, e *Effects) {
	for s := m.first(); s < m.slot; s++ {
		deleteEntry(s, e)
	}
	m.kept, m.serving = []entry{*x}, snapshot{}
	saveEntry(slot, x, e)
	e.Out = append(e.Out, Installed{slot, x.data, state})
	m.open(slot + 1)
	m.catching.at = m.now
}

// answer serves the requests that are due.
func (m *Machine) answer(e *Effects) {
	for i := range m.peers {
		p := &m.peers[i]
		switch {
		case p.asked == nil:
		case m.now < p.free:
			m.at(p.free)
		default:
			before := len(e.Send)
			m.serve(i, p.asked, e)
			p.asked, p.free = nil, m.now
			for _, sent := range e.Send[before:] {
				p.free += protocols.Time(len(sent.Body) / speed)
			}
		}
	}
}

// serve answers an ASK.
func (m *Machine) serve(to int, a *message, e *Effects) {
	answer := &message{vote: vote{kind: kindDecision, slot: a.slot}}
	switch {
	case a.slot >= m.slot:
		return
	case a.part == askEntry && a.slot >= m.first():
		answer.entry = m.entryOf(a.slot)
		m.send(e, to, answer.encode())
		return
	case m.serving.data == nil:
		m.serving = snapshot{m.slot - 1, m.cfg.Host.Snapshot()}
	}
	if x := &m.serving; a.part == askEntry || a.slot != x.slot {
		answer.slot, answer.entry = x.slot, m.entryOf(x.slot)
	} else {
		answer.kind, answer.part = kindPart, a.part-askPart
		rest := x.data[min(int(answer.part)*partSize, len(x.data)):]
		answer.data = rest[:min(len(rest), partSize)]
	}
	m.send(e, to, answer.encode())
}

// repeat sends a member this one's last votes and wish in the open slot.
func (m *Machine) repeat(to int, e *Effects) {
	for _, kind := range []byte{kindPrevote, kindPrecommit} {
		if m.own().voted(kind, 0) {
			m.send(e, to, m.lastVote(kind).encode())
		}
	}
	if m.own().wish > 0 {
		m.sendWish(to, e)
	}
}
