package agree

import (
	"math"
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

const (
	// shortestRound is the length of round 0 in milliseconds: three message delays on a slow
	// line. Later rounds are longer, up to longestRound times as long.
	shortestRound = 1_000
	longestRound  = 30
)

// leader returns the member that proposes in a round.
func (m *Machine) leader(slot uint64, round uint32) int {
	n := uint64(len(m.peers))
	return int((slot%n + uint64(round)) % n)
}

// act takes the next step that the rules allow in the open slot, and reports whether there
// may be another one.
func (m *Machine) act(e *Effects) bool {
	if v := m.majority(kindPrecommit); v != nil {
		if x := m.certify(*v, e); x != nil {
			m.decide(x, e)
			return false // Host folds the entry first
		}
	}
	own := m.own()
	// Of f+1 members one is honest and has a reason for its wish. This member joins before
	// it enters a round: the others may need its wish to follow.
	if r := m.wished(m.faulty + 1); r > max(m.round, own.wish) {
		m.wishFor(r, e)
		return true
	}
	if r := m.wished(m.quorum); r > m.round {
		m.round, m.entered, m.due = r, m.now, protocols.Never
		return true
	}
	if own.wish > m.round {
		// This member is done with the round. A precommit now would be a lock that the
		// next leader does not learn of: it would propose what this member must refuse.
		return false
	}
	return m.abstains() == nil && (m.precommit(e) || m.prevote(e)) || m.watch(e)
}

// precommit locks this member on the entry that a quorum prevoted in this round.
func (m *Machine) precommit(e *Effects) bool {
	v := m.majority(kindPrevote)
	if v == nil || v.round != m.round || m.own().voted(kindPrecommit, m.round) {
		return false
	}
	x := m.certify(*v, e)
	if x == nil || !m.vote(kindPrecommit, x, e) {
		return false
	}
	m.high = x
	m.saveHigh(e)
	return true
}

func (m *Machine) prevote(e *Effects) bool {
	if m.own().voted(kindPrevote, m.round) {
		return false
	}
	x := m.choose(e)
	return x != nil && m.vote(kindPrevote, x, e)
}

// choose returns the entry that this member prevotes in this round, or nil.
func (m *Machine) choose(e *Effects) *entry {
	leader := m.leader(m.slot, m.round)
	if leader == m.self {
		return m.propose()
	}
	x := m.proposal()
	if x == nil {
		return nil
	}
	// This member is locked on the entry that it precommitted, because that entry may be
	// decided. Only a certificate for another one, from the same round or later, shows
	// that it is not.
	lock := m.own().last(kindPrecommit)
	switch {
	case lock.kind != 0 && lock.hash == x.hash:
		return x
	case x.certified() && (lock.kind == 0 || x.round >= lock.round):
		if m.learn(leader, x, e) {
			return x
		}
		return nil
	case x.certified() || lock.kind != 0:
		return nil
	}
	switch m.cfg.Host.Valid(m.now, x.data) {
	case Yes:
		return x
	case Never:
		s := &m.seats[0][leader]
		s.offer, s.lied = nil, true
		e.Blame(m.cfg.Members[leader], FaultInvalidEntry, "")
	case NotYet: // the host is asked again later
	}
	return nil
}

// proposal returns what the leader of the round proposed, or nil.
func (m *Machine) proposal() *entry {
	s := &m.seats[0][m.leader(m.slot, m.round)]
	if s.last(kindPrevote).round != m.round {
		return nil
	}
	return s.offer
}

// propose returns what this member proposes as the leader of the round, or nil.
func (m *Machine) propose() *entry {
	if m.round > 0 && (m.high == nil || m.high.round+1 < m.round) && m.wished(len(m.peers)) < m.round {
		// A wish with a later certificate may be on its way. The members that are locked
		// on its entry would refuse another one.
		if until := m.entered + m.length()/4; m.now < until {
			m.at(until)
			return nil
		}
	}
	if m.high != nil {
		if m.high.round >= m.round {
			return nil // the others are in a later round
		}
		return m.high
	}
	data := m.cfg.Host.Propose(m.now)
	if len(data) == 0 || len(data) > MaxEntry || m.cfg.Host.Valid(m.now, data) != Yes {
		return nil
	}
	return &entry{data: data, hash: hashEntry(data)}
}

// learn checks a certificate of prevotes and keeps the latest one.
func (m *Machine) learn(from int, x *entry, e *Effects) bool {
	if m.high != nil && m.high.round == x.round && m.high.hash == x.hash {
		return true
	}
	s := &m.seats[0][from]
	if s.lied {
		return false
	}
	if !m.proves(kindPrevote, m.slot, x, e) {
		s.lied = true
		e.Blame(m.cfg.Members[from], FaultBadCertificate, "")
		return false
	}
	if m.high == nil || x.round > m.high.round {
		m.high = x
	}
	return true
}

// vote casts a vote for x in this round. It returns false if Config.Sign fails.
func (m *Machine) vote(kind byte, x *entry, e *Effects) bool {
	v := vote{kind: kind, slot: m.slot, round: m.round, hash: x.hash}
	if v.sig, m.failed = m.cfg.Sign(v.preimage(m.cfg.Log, m.cfg.Self)); m.failed != nil {
		return false
	}
	own := m.own()
	*own.last(kind) = cast{v, true}
	if kind == kindPrevote {
		own.offer = nil
		if m.leader(m.slot, m.round) == m.self {
			own.offer = x
		}
	}
	m.saveVotes(e)
	if m.doubt.restored {
		m.doubt.restored = false
		m.saveDoubt(e)
	}
	body := m.lastVote(kind).encode() // once for all members: it may be large
	sent := len(e.Send)
	for i := range m.peers {
		m.send(e, i, body)
	}
	for i := range e.Send[sent:] {
		e.Send[sent+i].Quiet = true // a member that misses votes wishes for another round; see also remind
	}
	return true
}

// lastVote returns this member's last vote, with the entry if it proposed one. A precommit follows the prevote
// on the way to each member, and so need not repeat the hash.
func (m *Machine) lastVote(kind byte) *message {
	own := m.own()
	msg, prevote := &message{vote: own.last(kind).vote}, own.last(kindPrevote)
	if kind == kindPrevote {
		msg.entry = own.offer
	} else if prevote.kind != 0 && prevote.round == msg.round && prevote.hash == msg.hash {
		msg.kind = kindConfirm
	}
	return msg
}

// watch runs the clock of the round while there is something to decide.
func (m *Machine) watch(e *Effects) bool {
	switch {
	case m.now < m.due && m.due != protocols.Never:
	case !m.busy() || m.round == math.MaxUint32: // only more than f liars lead there, and the next number would be 0
		m.due = protocols.Never
	case m.due == protocols.Never:
		m.due = m.now + m.length()
	default:
		m.wishFor(m.round+1, e)
		return true
	}
	m.at(m.due)
	return false
}

// length returns how long the round lasts.
func (m *Machine) length() protocols.Time {
	return shortestRound * protocols.Time(min(m.round, longestRound-1)+1)
}

// busy reports whether there is something to decide: an entry with a certificate, a
// proposal, an entry that an honest member may have decided already, or work of Host.
func (m *Machine) busy() bool {
	precommitted := protocols.Count(m.seats[0], func(s seat) bool { return s.voted(kindPrecommit, 0) })
	return m.high != nil || m.proposal() != nil || precommitted > m.faulty || m.cfg.Host.Propose(m.now) != nil
}

// wishFor asks the others to enter round r.
func (m *Machine) wishFor(r uint32, e *Effects) {
	m.own().wish = r
	m.saveVotes(e)
	for i := range m.peers {
		m.sendWish(i, e)
	}
}

// sendWish sends this member's wish. The leader of that round gets the latest certificate
// with it.
func (m *Machine) sendWish(to int, e *Effects) {
	msg := &message{vote: vote{kind: kindWish, slot: m.slot, round: m.own().wish}}
	if m.leader(m.slot, msg.round) == to && m.high != nil && m.high.round < msg.round {
		msg.entry = m.high
	}
	m.send(e, to, msg.encode())
}

// wished returns the latest round r for which count members wish for r or a later round.
func (m *Machine) wished(count int) uint32 {
	if protocols.Count(m.seats[0], func(s seat) bool { return s.wish > 0 }) < count {
		return 0
	}
	rounds := protocols.Map(m.seats[0], func(s seat) uint32 { return s.wish })
	slices.Sort(rounds)
	return rounds[len(rounds)-count]
}

func (m *Machine) onWish(i int, w *message, e *Effects) {
	if w.entry != nil && (w.entry.round >= w.round || m.leader(w.slot, w.round) != m.self) {
		e.Blame(m.cfg.Members[i], FaultMalformed, "certificate in a wish")
		return
	}
	p := &m.peers[i]
	p.slot = max(p.slot, w.slot)
	if w.slot < m.slot {
		m.greet(i, p.newest, e) // it waits for a slot that is decided
		return
	}
	s := m.seat(i, w.slot)
	if s == nil {
		return
	}
	news := w.round > s.wish
	if w.slot == m.slot && w.round < m.own().wish && (news || p.anew) {
		p.anew = false
		m.sendWish(i, e) // it was too far behind to keep the first one
	}
	if s.wish = max(s.wish, w.round); !news || w.slot > m.slot {
		return
	}
	if w.entry != nil && (m.high == nil || w.entry.round > m.high.round) {
		m.learn(i, w.entry, e)
	}
}

// decide ends the open slot with x and its certificate of precommits.
func (m *Machine) decide(x *entry, e *Effects) {
	wished := protocols.Map(m.seats[0], func(s seat) bool { return s.wish > 0 })
	e.Out = append(e.Out, Decided{m.slot, x.data})
	m.kept = append(m.kept, *x)
	saveEntry(m.slot, x, e)
	m.open(m.slot + 1)
	m.remindAt = m.now + shortestRound
	// A member that wished for another round casts no votes until others join it. If liars kept
	// their votes from it, nothing else would tell it that this slot is decided.
	for i, waits := range wished {
		if waits && i != m.self {
			m.greet(i, m.peers[i].newest, e)
		}
	}
}

// remind greets members of which no vote for the last slot came: perhaps they missed all that was sent in it.
// Those that voted notice by themselves.
func (m *Machine) remind(e *Effects) {
	if m.now < m.remindAt {
		m.at(m.remindAt)
		return
	}
	m.remindAt = protocols.Never
	for i := range m.peers {
		if p := &m.peers[i]; p.slot < m.slot && (p.newest.kind == 0 || p.newest.slot+1 < m.slot) {
			m.greet(i, p.newest, e)
		}
	}
}

// open begins a slot.
func (m *Machine) open(slot uint64) {
	for range min(slot-m.slot, window) {
		past := m.seats[0]
		copy(m.seats[:], m.seats[1:])
		clear(past)
		m.seats[window-1] = past
	}
	m.slot, m.round, m.entered, m.due, m.high = slot, 0, m.now, protocols.Never, nil
	m.catching.stop()
	m.wake = m.now
}
