package dkg

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/protocols"
)

// DefaultSilence is the time-out of Config.Silence: ten minutes.
const DefaultSilence protocols.Time = 600_000

// Member is one participant. Its place in Config.Members is its index.
type Member struct {
	ID      protocols.NodeID
	HostKey [33]byte // compressed public key
}

// Config configures a Machine. All fields are required but Silence.
type Config struct {
	Self    protocols.NodeID
	Members []Member // in the order all members agreed on
	// HostSecret returns a copy of the 32-byte secret of this member's host key; the
	// machine wipes each copy. Jobs call it too, at the same time as others.
	HostSecret func() [32]byte
	Notary     Notary // of the broadcasts that Delivered takes
	// Silence is the time in a phase after which this member accuses those from which it has received nothing; 0 means
	// DefaultSilence. It affects only when a ceremony ends.
	Silence protocols.Time
}

// ErrConfig reports a Config that no session can be run with.
var ErrConfig = errors.New("invalid dkg config")

// MaxLabel is the longest label of a ceremony in bytes.
const MaxLabel = 64

// Ceremony says which key to make. All members of Config take part in the first
// attempt. ID must commit to all that people agreed on, everything below and the
// federation included: a session ID binds ID, T, the host keys of the
// participants and their number, nothing else.
type Ceremony struct {
	ID    [32]byte
	T     int    // signers needed, 1 <= T <= n; the same in every attempt
	Label string // for people, at most MaxLabel bytes
	Suite Suite  // Bitcoin, or outside
	Least int    // participants of an attempt, if more than T; n: nobody is ever excluded
}

// Machine runs key generation sessions for one member. Its inputs only note what happened; Tick acts.
type Machine struct {
	cfg      Config
	self     int
	index    map[protocols.NodeID]int
	runs     map[[32]byte]*run // by ceremony
	sessions map[SessionID]*session
	jobs     map[string]func(result any, e *effects) // by ID
	next     protocols.Time                          // of the next Tick; 0: something changed since the last one
}

// effects is short for what every entry point returns.
type effects = protocols.Effects[Event]

// New returns a machine without sessions. It returns an error wrapping
// ErrConfig if the members cannot form a session or this member's secret is not
// theirs.
func New(cfg Config) (*Machine, error) {
	if cfg.HostSecret == nil || cfg.Notary.Hash == nil || cfg.Notary.Verify == nil {
		return nil, fmt.Errorf("%w: HostSecret and Notary are required", ErrConfig)
	}
	index, self, err := protocols.Index(protocols.Map(cfg.Members, func(m Member) protocols.NodeID { return m.ID }), cfg.Self)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	m := &Machine{cfg: cfg, self: self, index: index, runs: make(map[[32]byte]*run), sessions: make(map[SessionID]*session),
		jobs: make(map[string]func(any, *effects)), next: protocols.Never}
	m.cfg.Members = slices.Clone(cfg.Members)
	m.cfg.Silence = cmp.Or(cfg.Silence, DefaultSilence)
	// t = 1 is valid for every n: this checks the keys.
	if _, err := newHearing(cfg.Members, cfg.Notary, Ceremony{T: 1}, nil); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	secret := cfg.HostSecret()
	defer clear(secret[:])
	if public, err := chilldkg.HostPubkeyGen(secret[:]); err != nil || public != m.cfg.Members[m.self].HostKey {
		return nil, fmt.Errorf("%w: host secret does not belong to this member's host key", ErrConfig)
	}
	return m, nil
}

func (m *Machine) n() int { return len(m.cfg.Members) }

// Start begins ceremony c among all members. Every member must start it; starting it again has no
// effect. The machine keeps all ceremonies, so the caller limits their number, alike at all members.
func (m *Machine) Start(c Ceremony) protocols.Effects[Event] {
	var e effects
	if m.runs[c.ID] != nil {
		return e
	}
	if err := m.attempt(&run{ceremony: c}, nil, &e); err != nil {
		e.Out = append(e.Out, Failed{CeremonyID: c.ID, Reason: ReasonInvalid})
	}
	return e
}

// Exclude begins the next attempt at a ceremony without the given members, in addition to those that were
// excluded before. The ceremony fails if too few members are left. All members must exclude the same
// ones, in the same order. It returns no effects if nothing changes.
func (m *Machine) Exclude(ceremony [32]byte, members ...protocols.NodeID) protocols.Effects[Event] {
	var e effects
	r := m.runs[ceremony]
	if r == nil {
		return e
	}
	out := slices.Clone(r.out)
	for _, id := range members {
		if i, ok := m.index[id]; ok && !slices.Contains(out, i) {
			out = append(out, i)
		}
	}
	if slices.Sort(out); len(out) > len(r.out) {
		if err := m.attempt(r, out, &e); err != nil {
			panic("dkg: parameters of an attempt: " + err.Error()) // the members were checked, and at least t are left
		}
	}
	return e
}

// attempt goes on with a ceremony without the members out, if they are not too many and this one is not among them.
func (m *Machine) attempt(r *run, out []int, e *effects) error {
	c := r.ceremony
	if len(c.Label) > MaxLabel || c.Least < 0 || c.Least > m.n() {
		return ErrConfig
	}
	if len(out) == 0 || len(out) <= m.spare(r) && !slices.Contains(out, m.self) {
		h, err := newHearing(m.cfg.Members, m.cfg.Notary, c, out)
		if err != nil {
			return err
		}
		s := newSession(h, r, m.self)
		m.sessions[s.id] = s
		r.sessions = append(r.sessions, s)
	}
	r.out, m.runs[c.ID], m.next = out, r, 0
	e.Persist = append(e.Persist, record(c, out))
	return nil
}

// Delivered takes a message that reliable broadcast delivered from sender, and the
// signature it came with, which Config.Notary verifies. The machine keeps payload: do not change it. Broadcasts
// about a session count when it runs here (Knows).
func (m *Machine) Delivered(sender protocols.NodeID, topic string, payload []byte, sig [64]byte) protocols.Effects[Event] {
	var e effects
	id, part, ok := ParseTopic(topic)
	s := m.sessions[id]
	if !ok || s == nil {
		return e
	}
	i := slices.Index(s.ids, sender)
	if i < 0 {
		return e // it did not know yet that it was excluded
	}
	s.heard[part][i] = &said{sig, payload}
	if complaint, signed := s.heard[PartComplaint][i], s.heard[PartSignature][i]; complaint != nil && signed != nil {
		s.convict(&e, i, FaultSigned, "complains about a session and signs for it",
			s.proof(claim{kind: formSigned, sender: i, broadcast: *complaint, hash: s.notary.Hash(signed.payload), sig: signed.sig}))
	}
	m.next = 0
	return e
}

// Done takes the result of a job.
func (m *Machine) Done(_ protocols.Time, jobID string, result any) protocols.Effects[Event] {
	var e effects
	if then := m.jobs[jobID]; then != nil {
		delete(m.jobs, jobID)
		then(result, &e)
		m.next = 0
	}
	return e
}

// Tick takes the next step of each session for which everything is here. It accuses members that lied or stay silent.
func (m *Machine) Tick(now protocols.Time) protocols.Effects[Event] {
	var e effects
	if now < m.next {
		return e // the rule, since each input of a member asks all machines
	}
	m.next = protocols.Never
	for _, s := range m.sorted() {
		m.proceed(s, &e)
		m.watch(now, s, &e)
	}
	for _, id := range protocols.SortedIDs(m.runs) {
		m.report(m.runs[id], &e)
	}
	return e
}

// Deadline returns when to call Tick: at once if anything changed, protocols.Never if nothing is missing.
func (m *Machine) Deadline() protocols.Time { return m.next }

// sorted returns the sessions, by ceremony and attempt.
func (m *Machine) sorted() []*session {
	return slices.SortedFunc(maps.Values(m.sessions), func(a, b *session) int {
		return cmp.Or(bytes.Compare(a.ceremony.ID[:], b.ceremony.ID[:]), cmp.Compare(len(a.out), len(b.out)))
	})
}

// SessionView describes a session to the operator.
type SessionView struct {
	SessionID  SessionID
	CeremonyID [32]byte
	Label      string
	T          int
	Members    []protocols.NodeID // participants
	Phase      Phase
	Waiting    []protocols.NodeID // whom the phase waits for
	Final      bool               // failed, and no further attempt follows by itself
}

// Sessions lists all sessions, by ceremony and attempt.
func (m *Machine) Sessions() []SessionView {
	return protocols.Map(m.sorted(), func(s *session) SessionView {
		c := s.ceremony
		return SessionView{SessionID: s.id, CeremonyID: c.ID, Label: c.Label, T: c.T, Members: slices.Clone(s.ids),
			Phase: s.phase(), Waiting: s.names(s.waiting()), Final: m.ended(s.run) != nil}
	})
}

// Knows reports whether this member runs a session, or ran it: broadcasts under its topics are for it.
func (m *Machine) Knows(id SessionID) bool { return m.sessions[id] != nil }
