package sign

import (
	"errors"
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// session is one attempt at a lot, by exactly t signers.
type session struct {
	number   int // within the request
	signers  []int
	publics  [][][]byte // by position among the signers, then item
	gathered [][]byte   // by item
	signings []signing  // by item; nil until they are computed
	asks     []*message // by position: SIGN
	answers  []*message // by position: PSIG
	checked  []bool     // by position: the answer was verified, or is being verified
	started  protocols.Time
}

func (s *session) position(place int) int {
	position, _ := slices.BinarySearch(s.signers, place)
	return position
}

// answered reports whether all signers have answered.
func (s *session) answered() bool { return !slices.Contains(s.answers, nil) }

// abandon gives up a session that cannot complete.
func (m *Machine) abandon(l *lot, s *session) {
	l.live = slices.DeleteFunc(l.live, func(o *session) bool { return o == s })
	m.mark(l)
}

// start opens a session. The signers' nonces are used up by it.
func (m *Machine) start(fx *effects, l *lot, signers []int) {
	l.sessions++
	t := len(signers)
	s := &session{number: l.sessions, signers: slices.Sorted(slices.Values(signers)), answers: make([]*message, t),
		checked: make([]bool, t), started: m.now}
	for _, i := range s.signers {
		seat := &l.seats[i]
		s.publics = append(s.publics, seat.publics)
		seat.publics, seat.session = nil, s
	}
	l.live = append(l.live, s)
	type opened struct {
		gathered [][]byte
		signings []signing
		err      error
	}
	scheme, targets := l.key.scheme, l.targets[l.name.first:l.end]
	work(m, fx, l, l.size()*(1+t/8), func() (r opened) {
		nonces := make([][]byte, t)
		for item := range targets {
			for pos := range nonces {
				nonces[pos] = s.publics[pos][item]
			}
			gathered, err := scheme.gather(nonces)
			if err != nil {
				return opened{err: err}
			}
			r.gathered = append(r.gathered, gathered)
		}
		r.signings, r.err = scheme.open(s.signers, targets, r.gathered)
		return r
	}, func(fx *effects, r opened) {
		if r.err != nil || !slices.Contains(l.live, s) {
			m.takeBack(fx, l, s, r.err)
			return
		}
		s.gathered, s.signings = r.gathered, r.signings
		m.progress(fx, l, s)
		for pos, i := range s.signers {
			s.asks = append(s.asks, &message{kind: kindSign, lot: l.name, ref: pairsHash(s.publics[pos]), signers: s.signers, list: s.gathered})
			m.send(fx, l, i, s.asks[pos])
		}
	})
}

// takeBack ends a session of which no signer has heard, since one of its nonces is invalid or was lost in a restart. The
// others are still unused.
func (m *Machine) takeBack(fx *effects, l *lot, s *session, err error) {
	m.abandon(l, s)
	for pos, i := range s.signers {
		if seat := &l.seats[i]; seat.session == s {
			seat.session = nil
			if seat.publics == nil {
				seat.publics = s.publics[pos]
			}
		}
	}
	if bad, ok := errors.AsType[badNonce](err); ok {
		m.convict(fx, l, s.signers[bad], FaultBadNonce, "invalid nonce", nil)
	}
}

// onPSig takes the answer of a signer.
func (m *Machine) onPSig(fx *effects, l *lot, from int, msg *message) {
	seat := &l.seats[from]
	s := seat.session
	if !l.pending(from) || s.signings == nil || s.asks[s.position(from)].hash() != msg.ref {
		seat.approves = true // repeated, or to an earlier life of this member
		m.mark(l)
		return
	}
	if !msg.holds(l.size(), psigSize) {
		m.abandon(l, s)
		m.convict(fx, l, from, FaultBadReply, "wrong number or length of partial signatures", nil)
		return
	}
	s.answers[s.position(from)] = msg
	m.progress(fx, l, s)
	if s.answered() && slices.Contains(l.live, s) {
		m.complete(fx, l, s)
	}
	m.mark(l)
}

// complete adds up the answers of all signers. Nothing is verified but the result: if that is right, so is everything
// that matters.
func (m *Machine) complete(fx *effects, l *lot, s *session) {
	work(m, fx, l, l.size(), func() [][]byte {
		sigs := make([][]byte, l.size())
		psigs := make([][]byte, len(s.signers))
		for item := range sigs {
			for pos, answer := range s.answers {
				psigs[pos] = answer.list[item]
			}
			var err error
			if sigs[item], err = s.signings[item].add(psigs); err != nil {
				return nil
			}
		}
		return sigs
	}, func(fx *effects, sigs [][]byte) {
		if sigs != nil {
			m.finish(fx, l, sigs)
			return
		}
		m.abandon(l, s)
		for _, i := range s.signers {
			m.prove(fx, l, s, i)
		}
	})
}

// prove verifies what a signer has answered in a session. If it is wrong, the signer is convicted.
func (m *Machine) prove(fx *effects, l *lot, s *session, place int) {
	pos := s.position(place)
	if s.checked[pos] {
		return
	}
	s.checked[pos] = true
	answer := s.answers[pos]
	work(m, fx, l, l.size(), func() bool {
		for item, one := range s.signings {
			if !one.check(pos, s.publics[pos][item], answer.list[item]) {
				return false
			}
		}
		return true
	}, func(fx *effects, valid bool) {
		if seat := &l.seats[place]; seat.session == s {
			seat.session = nil
		}
		if !valid {
			m.abandon(l, s)
			m.accuse(fx, l, s, pos)
		}
		m.mark(l)
	})
}

// accuse convicts a signer of a wrong answer. Only now its host signature is checked: while answers are right nobody
// needs it. Without it this member alone knows who sent them.
func (m *Machine) accuse(fx *effects, l *lot, s *session, pos int) {
	place, answer := s.signers[pos], s.answers[pos]
	signer := m.peers[l.key.members[place]]
	st := m.statement(l, place, s.signers, s.gathered, s.publics[pos], answer.list)
	if place == l.key.self || !m.cfg.Verify(signer.id, st.preimage(), answer.vouch[:]) {
		m.convict(fx, l, place, FaultBadReply, "partial signature neither verifies nor is vouched for", nil)
		return
	}
	signer.proven = true
	m.convict(fx, l, place, FaultBadPartial, "partial signature does not verify", encodeProof(l.key.info, st.encode(), answer.vouch))
}

func (m *Machine) progress(fx *effects, l *lot, s *session) {
	var waiting []protocols.NodeID
	for pos, i := range s.signers {
		if s.answers[pos] == nil {
			waiting = append(waiting, m.peers[l.key.members[i]].id)
		}
	}
	fx.Out = append(fx.Out, Progress{Request: l.id, Session: s.number, Have: len(s.signers) - len(waiting), Need: len(s.signers), Waiting: waiting})
}
