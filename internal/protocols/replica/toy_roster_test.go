package replica

import (
	"errors"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file contains a toy reconfigurer. Members admit and remove nodes by proposal. The module then picks the next
// committee, and hands over once all of its members have acknowledged it.

// rosterName identifies the module in the log.
const rosterName = "roster"

// Lower limits for the size of the committee.
const (
	minMembers     = 2 // for removeProposal
	minSafeMembers = 4 // for any other reason; the smallest committee that survives a faulty member
)

// Errors for direct operations and proposals that the module refuses.
var (
	errRosterMalformed = errors.New("roster: malformed operation or proposal")
	errKnown           = errors.New("roster: node is already a member or a pending member")
	errUnknown         = errors.New("roster: node is not a member or a pending member, or is already leaving")
	errSize            = errors.New("roster: committee would be too large or too small")
	errWrongOccasion   = errors.New("roster: message is for another ceremony or admission")
)

// A pendingMember is a node that has been admitted but isn't in the committee yet.
type pendingMember struct {
	id        module.MemberID
	replaces  module.MemberID // the member that leaves when this one joins; empty for none
	admission uint64          // distinguishes this admission from earlier ones of the same node; positive
}

// ceremonyStarted is emitted when the next committee is chosen.
type ceremonyStarted struct {
	Number          uint64
	TargetCommittee []module.MemberID
}

// toyRoster is the replicated state of the membership. It implements [module.Module], [module.Reconfigurer],
// [module.HandoverObserver] and [module.GuestAcceptor].
type toyRoster struct {
	members    []module.MemberID // the acting committee
	pending    []pendingMember   // in the order in which they enter; none is a member
	admissions uint64            // number of admissions so far

	// departing holds the members that leave at the next handover. It grows until then, and leaves at least minMembers.
	departing []module.MemberID

	// waiting holds the members that will depart once minSafeMembers would remain, oldest first. None is departing.
	waiting []module.MemberID

	// targetCommittee is the next committee, or empty if no reconfiguration is running. Between entries, it doesn't
	// include any departing member or dropped pending member.
	targetCommittee []module.MemberID

	// isStale is true from the removal or replacement of a member of the next committee until the end of that entry.
	isStale bool

	ceremony uint64            // number of ceremonies so far, which is the number of the running one
	acked    []module.MemberID // the members of the next committee that have acknowledged the running ceremony
}

// newToyRoster returns the module of a federation that consists of its founders.
func newToyRoster(founders []module.MemberID) *toyRoster {
	return &toyRoster{members: slices.Clone(founders)}
}

// Name returns "roster".
func (m *toyRoster) Name() string { return rosterName }

// IsGuest reports whether a node is a pending member.
func (m *toyRoster) IsGuest(id module.MemberID) bool { return m.admission(id) > 0 }

// admission returns the number of a pending member's admission, or 0 for any other node.
func (m *toyRoster) admission(id module.MemberID) uint64 {
	for _, a := range m.pending {
		if a.id == id {
			return a.admission
		}
	}
	return 0
}

// owesAck reports whether the running ceremony waits for a node.
func (m *toyRoster) owesAck(id module.MemberID) bool {
	return slices.Contains(m.targetCommittee, id) && !slices.Contains(m.acked, id)
}

// isStaying reports whether a node is a member that is not departing.
func (m *toyRoster) isStaying(id module.MemberID) bool {
	return slices.Contains(m.members, id) && !slices.Contains(m.departing, id)
}

// Apply handles an acknowledgement or a request to leave.
func (m *toyRoster) Apply(_ module.Env, from module.MemberID, directOp []byte) error {
	var msg rosterMessage
	if !codec.Read(directOp, msg.layout) {
		return errRosterMalformed
	}
	switch {
	case msg.op == opAck && msg.occasion == m.ceremony:
		if m.owesAck(from) {
			m.acked = append(m.acked, from)
		}
	case msg.op == opLeave && msg.occasion == m.admission(from):
		m.release(from)
	case msg.op == opAck || msg.op == opLeave:
		return errWrongOccasion
	default:
		return errRosterMalformed
	}
	return nil
}

// Check returns an error if a proposal cannot take effect now.
func (m *toyRoster) Check(_ module.View, p module.Motion) error {
	_, err := m.parse(p)
	return err
}

// parse decodes a proposal and checks it against the state.
func (m *toyRoster) parse(p module.Motion) (rosterMessage, error) {
	var msg rosterMessage
	switch {
	case !codec.Read(p.Body, msg.layout):
		return rosterMessage{}, errRosterMalformed
	case p.Kind == module.Proposal && msg.op == opAdmit:
		return msg, m.checkAdmit(msg.node, msg.replaces)
	case p.Kind == module.Proposal && msg.op == opRemove:
		return msg, m.checkRemove(msg.node)
	case p.Kind == module.Observation && msg.op == opOverdue:
		return msg, m.checkOverdue(msg.node, msg.occasion)
	}
	return rosterMessage{}, errRosterMalformed
}

func (m *toyRoster) checkAdmit(id, replaces module.MemberID) error {
	switch {
	case id == "":
		return errRosterMalformed
	case slices.Contains(m.members, id) || m.IsGuest(id):
		return errKnown
	case replaces != "" && !m.isStaying(replaces):
		return errUnknown
	case len(m.members)+len(m.pending) >= protocols.MaxMembers:
		return errSize
	}
	return nil
}

func (m *toyRoster) checkRemove(id module.MemberID) error {
	switch {
	case m.IsGuest(id):
		return nil
	case !m.isStaying(id):
		return errUnknown
	case len(m.members)-len(m.departing) <= minMembers:
		return errSize
	}
	return nil
}

func (m *toyRoster) checkOverdue(id module.MemberID, ceremony uint64) error {
	switch {
	case ceremony != m.ceremony || !m.owesAck(id):
		return errWrongOccasion
	case (!m.IsGuest(id) && !m.isStaying(id)) || slices.Contains(m.waiting, id):
		return errUnknown
	}
	return nil
}

// Decide admits or removes a node.
func (m *toyRoster) Decide(_ module.Env, p module.Motion) error {
	msg, err := m.parse(p)
	if err != nil {
		return err
	}
	switch msg.op {
	case opAdmit:
		m.admit(msg.node, msg.replaces)
	case opRemove:
		m.remove(msg.node)
	case opOverdue:
		m.release(msg.node)
	}
	return nil
}

// admit adds a pending member. If it replaces a member of the next committee, it goes to the front of the queue: that
// member may be blocking the ceremony, and the next committee may only have room for one pending member.
func (m *toyRoster) admit(id, replaces module.MemberID) {
	m.admissions++
	position := len(m.pending)
	if slices.Contains(m.targetCommittee, replaces) {
		position = 0
		m.isStale = true
	}
	m.pending = slices.Insert(m.pending, position, pendingMember{id: id, replaces: replaces, admission: m.admissions})
}

// remove drops a pending member or marks a staying member as departing.
func (m *toyRoster) remove(id module.MemberID) {
	if m.isStaying(id) {
		m.departing = append(m.departing, id)
	}
	m.pending = slices.DeleteFunc(m.pending, func(a pendingMember) bool { return a.id == id })
	m.waiting = slices.DeleteFunc(m.waiting, func(other module.MemberID) bool { return other == id })
	m.isStale = m.isStale || slices.Contains(m.targetCommittee, id)
}

// release removes a pending member immediately, and a member as soon as enough others would remain.
func (m *toyRoster) release(id module.MemberID) {
	switch {
	case m.IsGuest(id):
		m.remove(id)
	case m.isStaying(id) && !slices.Contains(m.waiting, id):
		m.waiting = append(m.waiting, id)
	}
}

// EndEntry starts a ceremony if a change is due and none runs, or if the next committee is stale.
func (m *toyRoster) EndEntry(env module.Env) {
	for len(m.waiting) > 0 && len(m.members)-len(m.departing) > minSafeMembers {
		m.remove(m.waiting[0])
	}
	if m.isStale || (len(m.targetCommittee) == 0 && len(m.departing)+len(m.pending) > 0) {
		m.targetCommittee = m.chooseTargetCommittee()
		m.isStale = false
		m.ceremony++
		m.acked = nil
		env.Emit(ceremonyStarted{Number: m.ceremony, TargetCommittee: slices.Clone(m.targetCommittee)})
	}
}

// chooseTargetCommittee returns the staying members with as many pending members as is safe. Nothing is known yet about
// the pending members, so together with f faulty members they must stay below the next committee's threshold.
func (m *toyRoster) chooseTargetCommittee() []module.MemberID {
	f := protocols.MaxFaulty(len(m.members))
	for count := min(max(1, f), len(m.pending)); ; count-- {
		next := slices.DeleteFunc(slices.Clone(m.members), func(id module.MemberID) bool { return !m.isStaying(id) })
		for _, a := range m.pending[:count] {
			next = slices.DeleteFunc(next, func(id module.MemberID) bool { return id == a.replaces })
			next = append(next, a.id)
		}
		if count == 0 || count+f < (module.Committee{Members: next}).Threshold() {
			return next
		}
	}
}

// NextMembers returns the next committee once all its members have acknowledged the ceremony.
func (m *toyRoster) NextMembers() []module.MemberID {
	if len(m.targetCommittee) == 0 || len(m.acked) < len(m.targetCommittee) {
		return nil
	}
	return m.targetCommittee
}

// OnHandover ends the reconfiguration. Pending members that were not in the next committee keep their place in the
// queue.
func (m *toyRoster) OnHandover(env module.Env) {
	committee := env.Committee()
	m.members = slices.Clone(committee.Members)
	m.pending = slices.DeleteFunc(m.pending, func(a pendingMember) bool { return committee.Has(a.id) })
	m.waiting = slices.DeleteFunc(m.waiting, func(id module.MemberID) bool { return !committee.Has(id) })
	m.departing = nil
	m.targetCommittee = nil
	m.acked = nil
}

// Snapshot returns the whole state.
func (m *toyRoster) Snapshot() []byte { return codec.Write(m.layout) }

// Restore replaces the state by a snapshot.
func (m *toyRoster) Restore(snapshot []byte) error {
	var restored toyRoster
	if err := codec.Parse(snapshot, restored.layout); err != nil {
		return err
	}
	*m = restored
	return nil
}

// layout omits isStale, which is false between entries.
func (m *toyRoster) layout(c *codec.Codec) {
	for _, ids := range []*[]module.MemberID{&m.members, &m.departing, &m.waiting, &m.targetCommittee, &m.acked} {
		codec.List(c, 1, ids, func(id *module.MemberID) { codec.Bytes(c, 1, id) })
	}
	codec.List(c, 1, &m.pending, func(a *pendingMember) {
		codec.Bytes(c, 1, &a.id)
		codec.Bytes(c, 1, &a.replaces)
		codec.Int(c, 8, &a.admission)
	})
	codec.Int(c, 8, &m.admissions, &m.ceremony)
}

// rosterReactor acknowledges ceremonies and reports the nodes that don't.
type rosterReactor struct {
	module.Passive

	state      *toyRoster
	self       module.MemberID
	ackTimeout protocols.Time // how long a node may take to acknowledge, in milliseconds

	ceremony uint64         // the newest ceremony that this process has seen
	dueAt    protocols.Time // when the time for that ceremony runs out
}

// newRosterReactor returns the reactor of node self. It gives others ackTimeout milliseconds to acknowledge a ceremony.
func newRosterReactor(state *toyRoster, self module.MemberID, ackTimeout protocols.Time) *rosterReactor {
	return &rosterReactor{state: state, self: self, ackTimeout: ackTimeout}
}

// Desired returns this node's acknowledgement if it is owed, and an observation for each other node that is overdue.
func (r *rosterReactor) Desired(local module.Local) (directOps, observations [][]byte) {
	if r.ceremony != r.state.ceremony {
		r.ceremony = r.state.ceremony
		r.dueAt = local.Now() + r.ackTimeout
	}
	for _, id := range r.state.targetCommittee {
		switch {
		case !r.state.owesAck(id):
		case id == r.self:
			directOps = append(directOps, rosterMessage{op: opAck, occasion: r.ceremony}.encode())
		case local.Now() >= r.dueAt:
			observations = append(observations, rosterMessage{op: opOverdue, node: id, occasion: r.ceremony}.encode())
		}
	}
	return directOps, observations
}

// A rosterOp is the first byte of a message. The values are part of the wire format.
type rosterOp uint8

const (
	opAdmit   rosterOp = 1 // a proposal
	opRemove  rosterOp = 2 // a proposal
	opOverdue rosterOp = 3 // an observation: the node has not acknowledged a ceremony in time
	opAck     rosterOp = 4 // a direct operation
	opLeave   rosterOp = 5 // a direct operation
)

// A rosterMessage is any of the module's direct operations and proposals.
type rosterMessage struct {
	op       rosterOp
	node     module.MemberID // the node that a proposal is about
	replaces module.MemberID // for opAdmit; empty for none
	occasion uint64          // the ceremony for opOverdue and opAck; the admission for opLeave, or 0 for a member
}

func (m *rosterMessage) layout(c *codec.Codec) {
	codec.Int(c, 1, &m.op)
	codec.Bytes(c, 1, &m.node)
	codec.Bytes(c, 1, &m.replaces)
	codec.Int(c, 8, &m.occasion)
}

func (m rosterMessage) encode() []byte { return codec.Write(m.layout) }

// admitProposal returns the proposal to admit a node in place of a member, or in addition if replaces is empty.
// Each ID has at most 255 bytes.
func admitProposal(id, replaces module.MemberID) []byte {
	return rosterMessage{op: opAdmit, node: id, replaces: replaces}.encode()
}

// removeProposal returns the proposal to remove a member or a pending member. The ID has at most 255 bytes.
func removeProposal(id module.MemberID) []byte { return rosterMessage{op: opRemove, node: id}.encode() }

// Leave returns the direct operation with which a member or pending member asks to leave. For a pending member it
// includes the admission number, so that a member can't relay it again after a later admission.
func (m *toyRoster) Leave(self module.MemberID) []byte {
	return rosterMessage{op: opLeave, occasion: m.admission(self)}.encode()
}

// RemovedAt implements [module.Reconfigurer]. The roster forgets the guests that it removes.
func (m *toyRoster) RemovedAt(module.MemberID) (uint64, bool) { return 0, false }
