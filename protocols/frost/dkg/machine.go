package dkg

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/protocols"
)

// Config configures a [Machine].
type Config struct {
	Params

	// Self is this node's ID. If it isn't a participant, the machine only observes and never broadcasts.
	Self protocols.NodeID

	// HostSecret returns a copy of this node's host secret, which the machine wipes after use. It's called from jobs,
	// so it must be safe for concurrent use. Observers may leave it nil.
	HostSecret func() [32]byte

	Verifier BroadcastVerifier
}

// Effects lists the actions the caller must perform for the machine. Persist and Send are always empty.
type Effects = protocols.Effects[Event]

// An Event is a [Broadcast] or [Completed].
type Event interface{ isEvent() }

// Broadcast asks the caller to reliably broadcast a payload, including to this machine. After a restart, the machine
// may ask again with the same bytes.
type Broadcast struct {
	Topic   string
	Payload []byte
}

// Completed is emitted once, when all participants have signed. Record passes [VerifyRecord].
type Completed struct{ Record []byte }

func (Broadcast) isEvent() {}
func (Completed) isEvent() {}

// A Machine is one node's side of one ceremony. It isn't safe for concurrent use.
type Machine struct {
	session    *session
	verifier   BroadcastVerifier
	hostSecret func() [32]byte
	self       int // this node's participant index, or -1 for an observer

	// participants tracks each participant's progress, in the same order as Params.Participants.
	participants []participant

	// jobs maps the ID of each running job to its result handler.
	jobs map[string]func(result any, e *Effects)

	// ownDealing is this node's dealing. It's nil until computed, and always nil for an observer.
	ownDealing []byte

	// sum is nil until all dealings have been validated and added up. After that, it never changes.
	sum *sum

	// record is nil until all participants have signed.
	record []byte

	// err is the local failure preventing this node from signing or complaining, if any. Only respond sets it.
	err error
}

// A participant tracks one participant's broadcasts and the verdicts on them. Each field is set at most once.
type participant struct {
	delivered [numParts]*broadcast
	dealing   openedDealing // set once the dealing is known to be well formed
	signed    bool          // its signature on the sum is valid
	convicted bool          // it violated the protocol
}

// A broadcast is a delivered payload and its sender's signature, which a [BroadcastVerifier] can check.
type broadcast struct {
	payload []byte
	sig     [signatureSize]byte
}

// signatureSize is the length in bytes of a signature on either a broadcast or the sum.
const signatureSize = 64

// New starts a ceremony. Errors wrap [ErrParams].
func New(cfg Config) (*Machine, Effects, error) {
	s, err := newSession(cfg.Params)
	if err != nil {
		return nil, Effects{}, err
	}
	if cfg.Verifier.Hash == nil || cfg.Verifier.Verify == nil {
		return nil, Effects{}, fmt.Errorf("%w: missing verifier", ErrParams)
	}

	m := &Machine{
		session:      s,
		verifier:     cfg.Verifier,
		hostSecret:   cfg.HostSecret,
		self:         s.index(cfg.Self),
		participants: make([]participant, len(s.Participants)),
		jobs:         make(map[string]func(any, *Effects)),
	}

	var e Effects
	if m.isParticipant() {
		if !ownsHostKey(cfg.HostSecret, s.Participants[m.self].HostKey) {
			return nil, Effects{}, fmt.Errorf("%w: host secret does not match this node's host key", ErrParams)
		}
		m.deal(&e)
	}
	return m, e, nil
}

func ownsHostKey(hostSecret func() [32]byte, hostKey [33]byte) bool {
	if hostSecret == nil {
		return false
	}
	secret := hostSecret()
	defer clear(secret[:])
	public, err := chilldkg.HostPubkeyGen(secret[:])
	return err == nil && public == hostKey
}

func (m *Machine) isParticipant() bool { return m.self >= 0 }

// Admits reports whether a broadcast belongs to this ceremony, in which each participant has three topics. The result
// is the same on every node and never changes, so the broadcast layer can use it to reject everything else.
func (m *Machine) Admits(sender protocols.NodeID, topic string) bool {
	return m.session.index(sender) >= 0 && slices.Contains(m.session.topics[:], topic)
}

// Delivered handles a payload delivered by reliable broadcast. sig is the sender's signature, which the caller must
// have verified. The machine retains payload, so the caller must not modify it.
//
// Broadcasts may arrive in any order. Duplicates are ignored, as is anything that [Machine.Admits] rejects.
func (m *Machine) Delivered(sender protocols.NodeID, topic string, payload []byte, sig [64]byte) Effects {
	var e Effects
	if !m.Admits(sender, topic) {
		return e
	}

	i := m.session.index(sender)
	p := part(slices.Index(m.session.topics[:], topic))
	if m.participants[i].delivered[p] != nil {
		return e
	}
	m.participants[i].delivered[p] = &broadcast{payload: payload, sig: sig}

	if p == partDealing {
		m.openDealing(i, &e)
		return e
	}
	m.checkSingleResponse(i, &e)
	if m.sum != nil { // otherwise combine will check the response
		m.checkResponse(i, p, &e)
	}
	return e
}

// Done handles the result of a job. Jobs from other ceremonies are ignored.
func (m *Machine) Done(jobID string, result any) Effects {
	var e Effects
	if then, ok := m.jobs[jobID]; ok {
		delete(m.jobs, jobID)
		then(result, &e)
	}
	return e
}

// Record returns the record, or nil until all participants have signed. The caller must not modify it.
func (m *Machine) Record() []byte { return m.record }

// Err returns the local failure preventing this node from finishing the ceremony, if any. It wraps
// [chilldkg.ErrOwnMessage] if a different dealing was broadcast in this node's name, which suggests that another
// process is using its identity.
func (m *Machine) Err() error { return m.err }

// Waiting returns the participants that are blocking the ceremony, in order, or nil once the record exists. A
// participant counts as blocking from the moment it has all the inputs for its next message until it broadcasts a valid
// one, so convicted participants are always included.
func (m *Machine) Waiting() []protocols.NodeID {
	if m.record != nil {
		return nil
	}

	// A faulty participant can prevent an honest one from responding, so responses aren't due after a conviction.
	anyConvicted := slices.ContainsFunc(m.participants, func(p participant) bool { return p.convicted })
	responsesDue := m.sum != nil && !anyConvicted

	var waiting []protocols.NodeID
	for i, p := range m.participants {
		owesDealing := p.delivered[partDealing] == nil
		if p.convicted || owesDealing || (responsesDue && m.owesResponse(i)) {
			waiting = append(waiting, m.session.Participants[i].ID)
		}
	}
	return waiting
}

// owesResponse reports whether participant i still has to respond to the sum. Any complaint counts as a response, since
// every complaint leads to a conviction.
func (m *Machine) owesResponse(i int) bool {
	p := &m.participants[i]
	switch {
	case p.delivered[partComplaint] != nil:
		return false
	case len(m.sum.unusable) > 0:
		// Honest participants won't sign this sum. The owner of an unusable share either made it unusable, or received
		// a bad share and must complain. (See the package comment for an exception.)
		return slices.Contains(m.sum.unusable, i)
	default:
		return !p.signed
	}
}

// convict records that participant i violated the protocol. Only the first offense is reported as a fault, and never
// one by this node.
func (m *Machine) convict(i int, kind string, proof []byte, e *Effects) {
	if !m.participants[i].convicted && i != m.self {
		culprit := m.session.Participants[i].ID
		e.Faults = append(e.Faults, protocols.Fault{
			Culprit: culprit,
			Kind:    kind,
			Detail:  faultDetails[kind],
			Proof:   proof,
		})
	}
	m.participants[i].convicted = true
}

// send requests a broadcast, unless it has already been delivered, as happens after a restart.
func (m *Machine) send(p part, payload []byte, e *Effects) {
	if m.participants[m.self].delivered[p] == nil {
		e.Out = append(e.Out, Broadcast{Topic: m.session.topics[p], Payload: payload})
	}
}

// startJob asks the caller to execute run, which must not access the machine. Done passes the result to then.
func startJob[T any](m *Machine, name string, e *Effects, run func() T, then func(T, *Effects)) {
	id := fmt.Sprintf("dkg/%x/%s", m.session.id, name)
	m.jobs[id] = func(result any, e *Effects) { then(result.(T), e) }
	e.Work = append(e.Work, protocols.Job{ID: id, Run: func() any { return run() }})
}
