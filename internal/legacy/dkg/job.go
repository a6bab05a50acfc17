package dkg

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/protocols"
)

// The slow parts, as jobs. Each closes over what it needs: public bytes, and the function that fetches
// the host secret. All randomness follows from that secret, so this member says the same each time, also after it lost
// its disk: anything else would look like equivocation.

// work has the driver run a function for a session. then gets its result as part of an input. A job with
// the ID of the session moves it on, and there is at most one at a time; others judge complaints.
func work[T any](m *Machine, id string, e *effects, run func() T, then func(T, *effects)) {
	m.jobs[id] = func(result any, e *effects) { then(result.(T), e) }
	e.Work = append(e.Work, protocols.Job{ID: id, Run: func() any { return run() }})
}

// Tags that derive the randomness of what is broadcast.
const (
	dealTag     = "frostfed/v1/dkg randomness"
	complainTag = "frostfed/v1/dkg complaint"
)

// proceed starts the next step of a session if everything for it is here.
func (m *Machine) proceed(s *session, e *effects) {
	s.say(e)
	m.judge(s, e)
	switch missing := s.missing(PartM1); {
	case m.jobs[s.id.String()] != nil:
	case s.open() && !s.dealt && slices.Contains(missing, s.self):
		m.deal(s, e)
	case s.checked == nil && len(missing) == 0:
		m.check(s, e)
	case s.made() && !s.finished && s.checked != nil && s.checked.eqInput != nil:
		m.finish(s, e)
	}
}

// say asks for the broadcast of what this member has to say in a session, unless all have it. That may have to wait: a wrong
// signature of an earlier attempt makes this one look needless until it is checked.
func (s *session) say(e *effects) {
	if !s.open() {
		return
	}
	for _, part := range []string{PartM1, PartComplaint, PartSignature} {
		if payload := s.unsaid[part]; payload != nil && s.heard[part][s.self] == nil {
			e.Out = append(e.Out, Broadcast{Topic(s.id, part), payload})
		}
	}
	clear(s.unsaid)
}

// deal makes this member's first message. No other session has the same randomness: the proof of possession does not bind
// the session.
func (m *Machine) deal(s *session, e *effects) {
	secret, params, id := m.cfg.HostSecret, s.params, chilldkg.SessionID(s.id)
	work(m, s.id.String(), e, func() []byte {
		host := secret()
		defer clear(host[:])
		seed := memberkey.Hash(dealTag, host[:], id[:])
		defer clear(seed[:])
		m1, err := params.Deal(host[:], id, seed[:])
		if err != nil {
			panic(fmt.Sprintf("dkg: deal: %v", err)) // New checked the host key
		}
		return m1
	}, func(m1 []byte, _ *effects) { s.dealt, s.unsaid[PartM1] = true, m1 })
}

// checked is the result of checking all first messages.
type checked struct {
	culprits  []int  // whose first message is wrong
	suspect   []int  // of whom a complaint is due, if it is honest
	complaint []byte // by this member
	eqInput   []byte // what the participants sign; nil unless this one does
	sig       [sigSize]byte
}

// check judges all first messages, and signs or complains.
func (m *Machine) check(s *session, e *effects) {
	secret, h, self, m1 := m.cfg.HostSecret, s.hearing, s.self, slices.Clone(s.heard[PartM1])
	work(m, s.id.String(), e, func() *checked {
		host := secret()
		defer clear(host[:])
		aux := memberkey.Hash(complainTag, host[:], h.id[:])
		defer clear(aux[:])
		return h.check(host[:], self, m1, aux[:])
	}, func(r *checked, e *effects) {
		s.checked = r
		for _, i := range r.culprits {
			s.convict(e, i, FaultFirstMessage, "first message of a key generation is wrong", s.proof(claim{kind: formFirst, sender: i, broadcast: *m1[i]}))
		}
		if s.unsaid[PartComplaint] = r.complaint; r.eqInput != nil {
			s.unsaid[PartSignature] = r.sig[:]
		}
	})
}

// check judges the first messages of all participants, as delivered. All honest members call
// it with the same messages and convict the same culprits, all of them at once;
// only a bad share is seen by its receiver alone, who complains. aux is used up
// by the one signature, or by the complaints: each is about another accused, so
// their nonces differ.
func (h *hearing) check(host []byte, self int, m1 []*said, aux []byte) *checked {
	round, err := h.params.open(chilldkg.SessionID(h.id), protocols.Map(m1, func(b *said) []byte { return b.payload }))
	if err != nil {
		return refused(err)
	}
	sig, err := round.Certify(host, m1[self].payload, aux)
	if bad, ok := errors.AsType[*chilldkg.BadSharesError](err); ok {
		complaint, err := h.complain(host, round, bad.Dealers, m1, aux)
		if err != nil {
			return refused(err)
		}
		return &checked{complaint: complaint}
	}
	if infinite, ok := errors.AsType[*chilldkg.InfiniteShareError](err); ok {
		// Our shares are right. Either the owner of this public share received a bad one and complains, or the owner did
		// this itself and stays silent. Nobody signs meanwhile.
		return &checked{suspect: []int{infinite.Participant}}
	}
	if err != nil {
		return refused(err)
	}
	return &checked{eqInput: round.EqInput(), sig: sig}
}

func refused(err error) *checked {
	if several, ok := errors.AsType[*chilldkg.FaultyParticipantsError](err); ok { // before the other, which it wraps
		return &checked{culprits: protocols.Map(several.Faults, func(f *chilldkg.FaultyParticipantError) int { return f.Participant })}
	}
	if faulty, ok := errors.AsType[*chilldkg.FaultyParticipantError](err); ok {
		return &checked{culprits: []int{faulty.Participant}}
	}
	return new(checked) // this member's own trouble: it says nothing, and the others go on without it
}

// finish derives the key when all have signed.
func (m *Machine) finish(s *session, e *effects) {
	secret, params, eqInput := m.cfg.HostSecret, s.params, s.checked.eqInput
	sigs := protocols.Map(s.heard[PartSignature], func(b *said) []byte { return b.payload })
	s.finished = true
	type finished struct {
		key      *output
		culprits []int
	}
	work(m, s.id.String(), e, func() (r finished) {
		host := secret()
		defer clear(host[:])
		var err error
		if r.key, err = params.recover(host[:], slices.Concat(eqInput, bytes.Join(sigs, nil))); err == nil {
			return r
		}
		for i, sig := range sigs {
			if len(sig) != sigSize || params.VerifyCertSig(i, eqInput, sig) != nil {
				r.culprits = append(r.culprits, i)
			}
		}
		return r
	}, func(r finished, e *effects) {
		for _, i := range r.culprits {
			s.heard[PartSignature][i] = nil
			s.convict(e, i, FaultSignature, "signature on what the session agreed on does not verify", nil)
		}
		c := s.ceremony
		made := Generated{SessionID: s.id, CeremonyID: c.ID, Attempt: uint32(len(s.out)), Label: c.Label, Participants: slices.Clone(s.ids)}
		switch {
		case len(r.culprits) > 0:
		case r.key.bitcoin != nil:
			e.Out = append(e.Out, KeyActive{made, *r.key.bitcoin})
		case r.key.other != nil:
			e.Out = append(e.Out, SuiteKeyActive{made, *r.key.other})
		}
	})
}
