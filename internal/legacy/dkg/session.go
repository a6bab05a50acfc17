package dkg

import (
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// run is a ceremony: its attempts, in order. Each has fewer participants than the one before, because
// members were excluded.
type run struct {
	ceremony Ceremony
	out      []int // members excluded so far, ascending
	sessions []*session

	accused Accused // last event
	failed  *Failed // likewise
}

// said is a broadcast as it was delivered.
type said struct {
	sig     [sigSize]byte
	payload []byte
}

// session is one attempt at a ceremony. All of it follows from what its participants broadcast. Lists are by participant,
// in the order of the members.
type session struct {
	*hearing
	run    *run
	self   int                // this member's place among the participants
	heard  map[string][]*said // what was delivered, by part; nil: missing
	unsaid map[string][]byte  // what this member has yet to broadcast, by part

	dealt    bool     // this member made its first message
	checked  *checked // what came of checking all first messages
	judged   []bool   // complaints whose judgement was started
	convicts []int    // participants that broke the protocol
	finished bool     // the key was computed, or is being computed

	silence
}

// silence is how long a session has waited for participants.
type silence struct {
	phase  Phase          // when last looked at
	have   int            // how much of it was there
	accuse protocols.Time // when silence counts against the silent
	silent []int          // participants from whom nothing came for the whole time-out
}

func newSession(h *hearing, r *run, self int) *session {
	n := len(h.ids)
	place, _ := slices.BinarySearch(h.members, self)
	return &session{hearing: h, run: r, self: place, judged: make([]bool, n), unsaid: make(map[string][]byte),
		heard: map[string][]*said{PartM1: make([]*said, n), PartSignature: make([]*said, n), PartComplaint: make([]*said, n)}}
}

// missing lists the participants that have not broadcast a part.
func (s *session) missing(part string) (participants []int) {
	for i, b := range s.heard[part] {
		if b == nil {
			participants = append(participants, i)
		}
	}
	return participants
}

// made reports whether all participants have signed: then there is a key, whatever else was said.
func (s *session) made() bool { return len(s.missing(PartSignature)) == 0 }

// open reports whether the ceremony still goes on with this session.
func (s *session) open() bool {
	r := s.run
	return !r.made() && s == r.current() && len(r.out) == len(s.out) && len(s.convicts) == 0
}

func (s *session) phase() Phase {
	switch {
	case !s.made() && !s.open():
		return PhaseFailed
	case len(s.missing(PartM1)) > 0:
		return PhaseSharing
	case s.made():
		return PhaseComplete
	case s.checked == nil || s.checked.eqInput == nil:
		return PhaseChecking
	}
	return PhaseCertifying
}

// waiting lists the participants for whom the current phase waits.
func (s *session) waiting() []int {
	switch s.phase() {
	case PhaseSharing:
		return s.missing(PartM1)
	case PhaseChecking:
		if s.checked != nil {
			return s.checked.suspect
		}
	case PhaseCertifying:
		return s.missing(PartSignature)
	case PhaseComplete, PhaseFailed: // the session waits for nobody
	}
	return nil
}

// current is the newest attempt.
func (r *run) current() *session { return r.sessions[len(r.sessions)-1] }

// made reports whether an attempt made a key.
func (r *run) made() bool { return slices.ContainsFunc(r.sessions, (*session).made) }

// spare returns how many members may be excluded.
func (m *Machine) spare(r *run) int { return m.n() - max(r.ceremony.Least, r.ceremony.T) }

// ended returns why a ceremony can make no key any longer, nil if it can or has.
func (m *Machine) ended(r *run) *Failed {
	s := r.current()
	f := Failed{CeremonyID: r.ceremony.ID}
	switch {
	case r.made():
		return nil
	case slices.Contains(r.out, m.self):
		f.Reason = ReasonExcluded
	case len(r.out) > len(s.out):
		f.Reason = ReasonTooFew
		f.Culprits = m.names(slices.DeleteFunc(slices.Clone(r.out), func(i int) bool { return slices.Contains(s.out, i) }))
	case len(s.convicts) > 0 && m.spare(r) == 0:
		f.Reason, f.Culprits = ReasonFaulty, s.names(s.convicts)
	default:
		return nil
	}
	return &f
}

// names returns the IDs of members.
func (m *Machine) names(members []int) []protocols.NodeID {
	return protocols.Map(members, func(i int) protocols.NodeID { return m.cfg.Members[i].ID })
}

// guilty lists participants of the newest attempt that were convicted in any attempt.
func (r *run) guilty() (members []int) {
	for _, s := range r.sessions {
		for _, i := range s.convicts {
			if member := s.members[i]; !slices.Contains(r.out, member) && !slices.Contains(members, member) {
				members = append(members, member)
			}
		}
	}
	slices.Sort(members)
	return members
}

// convict reports a participant that broke the protocol, once. All honest members convict the same ones. The proof is one that
// VerifyProof takes, or nil.
func (s *session) convict(e *effects, participant int, kind, detail string, proof []byte) {
	if slices.Contains(s.convicts, participant) {
		return
	}
	s.convicts = append(s.convicts, participant)
	slices.Sort(s.convicts)
	if participant != s.self {
		e.Faults = append(e.Faults, protocols.Fault{Culprit: s.ids[participant], Kind: kind, Detail: detail, Proof: proof})
	}
}

// watch reports progress, and notes who stays silent.
func (m *Machine) watch(now protocols.Time, s *session, e *effects) {
	phase, waiting := s.phase(), s.waiting()
	if phase != s.silence.phase {
		s.silence = silence{phase: phase, have: -1, accuse: now + m.cfg.Silence}
	}
	if have := len(s.ids) - len(waiting); phase != PhaseFailed && have != s.have {
		s.have = have
		e.Out = append(e.Out, Progress{CeremonyID: s.ceremony.ID, Phase: phase, Have: have, Need: len(s.ids), Waiting: s.names(waiting)})
	}
	if !s.open() || m.spare(s.run) == 0 || len(waiting) == 0 {
		return // no time-out runs
	}
	if now >= s.accuse {
		m.missed(s)
		s.accuse = now + m.cfg.Silence
	}
	m.next = min(m.next, s.accuse)
}

// missed notes the participants that an open attempt still waits for after the time-out. It notes nobody
// if they are more than may be excluded, or if our own contribution was not delivered to us: then we may
// be the one that is disconnected.
func (m *Machine) missed(s *session) {
	s.silent = s.waiting()
	gone := slices.Concat(s.out, s.run.guilty(), protocols.Map(s.silent, func(i int) int { return s.members[i] }))
	slices.Sort(gone)
	if slices.Contains(s.silent, s.self) || len(slices.Compact(gone)) > m.spare(s.run) {
		s.silent = nil
	}
}

// report emits whom this member accuses, and that the ceremony ended without a key, if that has changed. It accuses nobody
// when the ceremony cannot do without a member.
func (m *Machine) report(r *run, e *effects) {
	s, ended := r.current(), m.ended(r)
	now := Accused{CeremonyID: r.ceremony.ID}
	if ended == nil && !r.made() && m.spare(r) > 0 {
		waiting := s.waiting()
		now.Guilty = m.names(r.guilty())
		now.Silent = s.names(slices.DeleteFunc(slices.Clone(s.silent), func(i int) bool { return !slices.Contains(waiting, i) }))
	}
	if !slices.Equal(now.Guilty, r.accused.Guilty) || !slices.Equal(now.Silent, r.accused.Silent) {
		r.accused = now
		e.Out = append(e.Out, now)
	}
	if ended != nil && (r.failed == nil || len(ended.Culprits) != len(r.failed.Culprits)) {
		r.failed = ended
		e.Out = append(e.Out, *ended)
	}
}
