package sign

import (
	"cmp"
	"maps"
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// seat is what this member, as coordinator of a lot, knows of a participant.
type seat struct {
	approves bool
	publics  [][]byte // its unused nonces; nil if there are none here
	order    int      // in which they came
	needed   bool     // it was asked for some
	session  *session // that it has not answered, or whose answer is not verified yet
	strikes  int      // sessions that it spoilt without a fault
}

// maxStrikes is how many sessions of a lot a member may spoil by losing its nonces in a restart before this
// coordinator stops asking it.
const maxStrikes = 3

// pending reports whether a participant is to answer a session.
func (l *lot) pending(place int) bool {
	s := l.seats[place].session
	return s != nil && s.answers[s.position(place)] == nil
}

// trusts reports whether it makes sense to wait for a participant.
func (m *Machine) trusts(l *lot, place int) bool {
	p := m.peers[l.key.members[place]]
	return !p.down && !p.proven && l.out[place] == ""
}

// onReady notes that a participant approves, and its nonces.
func (m *Machine) onReady(fx *effects, l *lot, from int, msg *message) {
	if msg.digest != l.digest {
		if l.out[from] == "" {
			l.out[from] = ReasonInconsistent // either side may be the odd one
		}
		m.mark(l)
		return
	}
	if l.out[from] == ReasonInconsistent {
		delete(l.out, from)
	}
	if len(msg.list) != 0 && !msg.holds(l.size(), l.key.nonceSize()) {
		m.convict(fx, l, from, FaultBadNonce, "wrong number or length of nonces", nil)
		return
	}
	seat := &l.seats[from]
	if l.pending(from) {
		if s := seat.session; pairsHash(s.publics[s.position(from)]) == pairsHash(msg.list) {
			return // repeated
		}
		// It has restarted, and its session is dead.
		m.abandon(l, seat.session)
		seat.session = nil
		seat.strikes++
	}
	seat.approves = true
	if len(msg.list) > 0 {
		l.received++
		seat.publics, seat.order, seat.needed = msg.list, l.received, false
	}
	m.mark(l)
}

// advance does what this member can do now as coordinator of a lot: it opens a session whenever t members are ready,
// which is ROAST's loop. Beside a session that may still complete the next one waits for some patience. That times
// nobody out; it saves the second session that would follow every first one.
func (m *Machine) advance(fx *effects, l *lot) {
	l.wake = protocols.Never
	for !l.over && !m.hopeless(fx, l.request) {
		if at := m.patienceEnds(l); at > m.now {
			l.wake = at
			return
		}
		ready, others := m.candidates(l)
		t := l.key.T()
		if len(ready) >= t {
			if m.trusts(l, ready[t-1]) || l.hold != 0 && l.hold <= m.now {
				m.start(fx, l, ready[:t])
				continue
			}
			l.hold = cmp.Or(l.hold, m.now+m.sessionTime(l))
			l.wake = l.hold // somebody better may come
		}
		if len(ready)+len(others) >= t {
			m.need(fx, l, others)
		}
		return
	}
}

// patienceEnds is when another session may start: now, if there is none that may complete.
func (m *Machine) patienceEnds(l *lot) protocols.Time {
	at := m.now
	for _, s := range l.live {
		if s.answered() {
			return protocols.Never // it is being added up
		}
		if !slices.ContainsFunc(s.signers, func(i int) bool { return l.pending(i) && !m.trusts(l, i) }) {
			at = max(at, s.started+m.sessionTime(l))
		}
	}
	return at
}

// candidates returns the participants that can join a session, those that are trusted and came first in front, and
// those that approve and owe this member no answer but have no nonces here.
func (m *Machine) candidates(l *lot) (ready, others []int) {
	for i := range l.seats {
		seat := &l.seats[i]
		switch {
		case !seat.approves || !l.key.usable(i) || l.out[i] != "" || seat.strikes > maxStrikes || l.pending(i):
		case seat.publics != nil && seat.session == nil:
			ready = append(ready, i)
		default:
			others = append(others, i)
		}
	}
	slices.SortFunc(ready, func(a, b int) int {
		return cmp.Or(protocols.TrueFirst(m.trusts(l, a), m.trusts(l, b)), cmp.Compare(l.seats[a].order, l.seats[b].order))
	})
	return ready, others
}

// need makes members ready. One that has answered is proved honest before it is asked again: otherwise one liar could
// spoil any number of sessions.
func (m *Machine) need(fx *effects, l *lot, members []int) {
	for _, i := range members {
		switch seat := &l.seats[i]; {
		case seat.session != nil:
			m.prove(fx, l, seat.session, i)
		case !seat.needed:
			seat.needed = true
			m.send(fx, l, i, &message{kind: kindNeed, lot: l.name})
		}
	}
}

// hopeless reports whether more than n-t participants cannot sign a request, and says so once it is approved.
func (m *Machine) hopeless(fx *effects, r *request) bool {
	if len(r.out) <= r.key.N()-r.key.T() {
		return false
	}
	if r.approved && !r.failed {
		r.failed = true
		reason := ReasonLiars
		if slices.Contains(slices.Collect(maps.Values(r.out)), ReasonInconsistent) {
			reason = ReasonInconsistent
		}
		fx.Out = append(fx.Out, Failed{r.id, reason})
	}
	return true
}

// convict ends the part of a participant in a request for a fault.
func (m *Machine) convict(fx *effects, l *lot, place int, kind, detail string, proof []byte) {
	m.fault(fx, l, place, kind, detail, proof)
	l.out[place] = ReasonLiars
	for _, o := range l.lots {
		m.mark(o)
	}
}
