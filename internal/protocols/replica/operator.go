package replica

import (
	"bytes"
	"slices"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// Limits on the operator's pending operations. Each call makes this member sign a command containing the whole queue,
// so the cost of filling the queue is quadratic in its length.
const (
	maxQueuedOps   = 512
	maxQueuedBytes = 4 * MaxOpenBytes
)

// A Ticket identifies a pending operation: one call to Open, Cosponsor, Vote, Withdraw or Submit in this process.
// Tickets start at 1. Every call that returns a ticket ends with a [Confirmed] event.
//
// Pending operations enter the log in call order. They're only kept in memory, so restoring an old disk can't replay
// them (spec replica-6). If the process exits before the event, the result is unknown. All of these calls fail with
// ErrBehind until the state is trusted (spec replica-11).
type Ticket uint64

// A Call describes a pending operation.
type Call struct {
	Ticket Ticket
	Time   protocols.Time // when the operator made the call

	// Kind is OpOpen, OpCosponsor, OpYes, OpNo, OpWithdraw or OpDirect. Support is only set for OpOpen.
	Kind    OpKind
	Support Support

	// Proposal is the open proposal that the call refers to. It's 0 for OpOpen and OpDirect.
	Proposal module.ProposalID

	// Body is the content of the proposal or direct operation. The caller must not modify it.
	Module string
	Body   []byte

	digest module.Hash // hash of Body, if Proposal is 0
}

func newCall(kind OpKind, name string, body []byte) Call {
	return Call{Kind: kind, Module: name, Body: bytes.Clone(body), digest: hashBlob(body)}
}

func (p *proposal) call(kind OpKind) Call {
	return Call{Kind: kind, Proposal: p.id, Module: p.module, Body: p.motion().Body}
}

// Pending returns the pending operations in call order. A repeated call is listed once, in its last position and with
// its first time. Automatic proposals aren't listed: the operator didn't ask for them, and they can reveal what a
// member is signing.
func (r *Replica) Pending() []Call {
	type identity struct {
		kind     OpKind
		support  Support
		proposal module.ProposalID
		module   string
		digest   module.Hash
	}

	var calls []Call
	positions := make(map[identity]int)
	for _, s := range slices.Backward(r.operator.queue) {
		if !s.isLast || s.call.Kind == 0 {
			continue
		}
		c := s.call
		id := identity{kind: c.Kind, support: c.Support, proposal: c.Proposal, module: c.Module, digest: c.digest}
		if i, isRepeated := positions[id]; isRepeated {
			calls[i].Time = c.Time
			continue
		}

		c.Ticket = s.ticket
		positions[id] = len(calls)
		calls = append(calls, c)
	}
	slices.Reverse(calls)
	return calls
}

// PendingBytes returns the total size of the pending operations, including automatic proposals.
func (r *Replica) PendingBytes() int { return r.operator.size }

// Support specifies how an operator approves a proposal. The values are part of the wire format.
type Support uint8

const (
	// Cosponsor records the approval in the log and leaves the vote to this member's policy. Other members can't
	// withdraw a proposal that this member cosponsors, so the approval stands even after the operator has walked away
	// (spec replica-4).
	Cosponsor Support = iota + 1

	// CosponsorAndVote also votes yes, regardless of the policy.
	CosponsorAndVote
)

// noSupport opens a proposal without approving it.
const noSupport Support = 0

// OpenOptions are the optional parts of a proposal.
type OpenOptions struct {
	// Support is the operator's approval, or 0 for none. If a proposal with the same content is already open, the
	// approval goes to it, regardless of its author. Otherwise, a new proposal is opened. This is resolved in the log,
	// so concurrent approvals end up on the same proposal.
	Support Support

	// Key is an optional idempotency key of up to MaxKeySize arbitrary bytes. It's stored in the proposal, so a caller
	// that has lost its ticket can still recognize the proposal. Keys are unique among an author's open proposals.
	Key string

	// deadline is 0 if there isn't one. Only automatic proposals can have one (spec replica-13).
	deadline protocols.UnixMilli
}

// Open puts a proposal of at most MaxOpenBytes to a vote. It can fail with ErrNotMember, ErrTooLarge, ErrExpired,
// ErrBusy, an error from [Replica.Check], or the error that stopped this replica.
func (r *Replica) Open(now protocols.Time, name string, proposal []byte, options OpenOptions) (Ticket, error) {
	if err := r.checkMember(); err != nil {
		return 0, err
	}
	if len(proposal) > MaxOpenBytes || len(options.Key) > MaxKeySize {
		return 0, ErrTooLarge
	}
	if err := r.Check(name, proposal); err != nil {
		return 0, err
	}
	if options.Support != noSupport {
		p := r.state.proposals.findEqual(name, newChunked(proposal))
		if p != nil && r.reviewer.isLate(p) {
			return 0, ErrExpired
		}
	}

	call := newCall(OpOpen, name, proposal)
	call.Support = options.Support
	return r.enqueue(now, call, openOps(name, proposal, options)...)
}

// Check returns the error that the module would refuse a new proposal with, if this member's operator opened it. It can
// also return ErrUnknownModule or ErrAutomatic.
func (r *Replica) Check(name string, proposal []byte) error {
	if r.state.isAutomatic(name) {
		return ErrAutomatic
	}
	return r.state.check(name, module.Motion{Kind: module.Proposal, Body: proposal, Author: r.cfg.Self})
}

// HasQuota reports whether this member's quota has room for another proposal of the given size, counting both open
// proposals and those on their way into the log (spec replica-4). The log skips proposals that don't fit.
func (r *Replica) HasQuota(size int) bool {
	count, used := r.QuotaUsed()
	return count < MaxOpenProposals && used+size <= MaxOpenBytes
}

// QuotaUsed returns the number and total size of the proposals that count toward this member's quota, including
// automatic ones and those on their way into the log.
func (r *Replica) QuotaUsed() (count, size int) {
	for _, p := range r.state.proposals.byAuthor[r.cfg.Self] {
		count++
		size += len(p.body.data)
	}
	if parts := r.state.proposals.parts[r.cfg.Self]; parts != nil && len(r.operator.queue) > 0 {
		size += len(parts.data) // If the queue is empty, these are leftovers that the next proposal discards.
	}

	for _, s := range r.operator.queue {
		if s.op.Kind == OpOpen {
			count++
		}
		if s.op.Kind == OpOpen || s.op.Kind == OpPart {
			size += len(s.op.Body)
		}
	}
	return count, size
}

// Find returns the open proposal that [Replica.Open] would add the operator's support to, or 0.
func (r *Replica) Find(name string, proposal []byte) module.ProposalID {
	if p := r.state.proposals.findEqual(name, newChunked(proposal)); p != nil && r.isTrusted {
		return p.id
	}
	return 0
}

// Cosponsor adds the operator's support to an open proposal. It returns the same errors as voting yes with
// [Replica.Vote].
func (r *Replica) Cosponsor(now protocols.Time, id module.ProposalID, support Support) (Ticket, error) {
	if support == CosponsorAndVote {
		// Vote first, because the log ignores cosponsorship from a member whose vote is still no.
		return r.answer(now, id, OpYes, OpCosponsor)
	}
	return r.answer(now, id, OpCosponsor)
}

// Vote casts or changes this member's vote on a proposal, overriding its policy. It can fail with ErrNotMember,
// ErrNotOpen, ErrExpired (for a yes vote on an expired proposal), ErrBusy, or the error that stopped this replica.
func (r *Replica) Vote(now protocols.Time, id module.ProposalID, yes bool) (Ticket, error) {
	if yes {
		return r.answer(now, id, OpYes)
	}
	return r.answer(now, id, OpNo)
}

// answer queues one operation of each kind for an open proposal, all under a single ticket.
func (r *Replica) answer(now protocols.Time, id module.ProposalID, kinds ...OpKind) (Ticket, error) {
	if err := r.checkMember(); err != nil {
		return 0, err
	}
	p := r.state.proposals.find(id)
	if p == nil || r.state.isAutomatic(p.module) {
		return 0, ErrNotOpen
	}
	if kinds[0].approves() && r.reviewer.isLate(p) {
		return 0, ErrExpired
	}

	ops := xslices.Map(kinds, p.op)
	return r.enqueue(now, p.call(kinds[0]), ops...)
}

// Withdraw ends a proposal that this member opened. The proposal can still be approved until the withdrawal is in the
// log. If another member has cosponsored it, the log skips the withdrawal with ErrCosponsored.
//
// Withdraw can fail with ErrNotMember, ErrNotOpen, ErrNotAuthor, ErrBusy, or the error that stopped this replica.
func (r *Replica) Withdraw(now protocols.Time, id module.ProposalID) (Ticket, error) {
	if err := r.checkMember(); err != nil {
		return 0, err
	}
	p := r.state.proposals.find(id)
	if p == nil || r.state.isAutomatic(p.module) {
		return 0, ErrNotOpen
	}
	if p.author != r.cfg.Self {
		return 0, ErrNotAuthor
	}

	return r.enqueue(now, p.call(OpWithdraw), p.op(OpWithdraw))
}

// Recall stops sending the pending calls that match, and ends them with ErrResultUnknown, because peers may already
// have them. It doesn't make this member sign a new command.
func (r *Replica) Recall(matches func(Call) bool) Effects {
	var out Effects
	r.operator.abandonIf(func(s step) bool { return matches(s.call) }, ErrResultUnknown, &out)
	return out
}

// Submit submits a direct operation on the operator's behalf, such as an announcement that the member is leaving.
// Guests of the module may call it too. It can fail with ErrUnknownModule, ErrNotMember, ErrTooLarge, ErrBusy, or the
// error that stopped this replica.
func (r *Replica) Submit(now protocols.Time, name string, directOp []byte) (Ticket, error) {
	if r.stopErr != nil {
		return 0, r.stopErr
	}
	if _, err := r.state.module(name); err != nil {
		return 0, err
	}

	op := newDirectOp(name, directOp)
	if !r.maySend(op) {
		return 0, ErrNotMember
	}
	if len(directOp) > maxDirectOpSize(r.state.committee.Has(r.cfg.Self)) {
		return 0, ErrTooLarge
	}

	return r.enqueue(now, newCall(OpDirect, name, directOp), op)
}

func maxDirectOpSize(isMember bool) int {
	if isMember {
		return MaxDirectOpSize
	}
	return MaxGuestOpSize
}

// checkMember returns the error that stopped this replica, or ErrNotMember if it isn't in the committee.
func (r *Replica) checkMember() error {
	if r.stopErr != nil {
		return r.stopErr
	}
	if !r.state.committee.Has(r.cfg.Self) {
		return ErrNotMember
	}
	return nil
}

// maySend reports whether this node can get op into the log, either as a member or as a guest.
func (r *Replica) maySend(op Op) bool {
	if r.state.committee.Has(r.cfg.Self) {
		return true
	}
	return op.Kind == OpDirect && r.state.acceptsGuest(r.cfg.Self, []byte(op.Body))
}

// enqueue queues the operations of one operator call, to be sent on the next Tick.
func (r *Replica) enqueue(now protocols.Time, call Call, ops ...Op) (Ticket, error) {
	if !r.isTrusted {
		return 0, ErrBehind // The operator may have been shown a false proposal under a genuine ID.
	}

	call.Time = now
	ticket, err := r.operator.add(call, ops)
	if err != nil {
		// Don't schedule a Tick here, or a driver that retries after every Tick would never go idle.
		return 0, err
	}
	r.Refresh(now)
	return ticket, nil
}

// An operator queues the operator's calls until their operations are in the log. It's never persisted (spec replica-6).
type operator struct {
	// queue is in call order. Every command from this process starts with a prefix of it.
	queue []step
	size  int // total size of the operations in queue, in bytes

	lastTicket Ticket
}

// A step is one of the Ops that make up a call.
type step struct {
	op     Op
	ticket Ticket
	isLast bool
	call   Call // without its ticket; zero for an automatic proposal
}

// add queues the operations of one call, or returns ErrBusy.
func (o *operator) add(call Call, ops []Op) (Ticket, error) {
	if len(o.queue)+len(ops) > maxQueuedOps || o.size+sizeOf(ops) > maxQueuedBytes {
		return 0, ErrBusy
	}

	o.lastTicket++
	for i, op := range ops {
		o.queue = append(o.queue, step{op: op, ticket: o.lastTicket, isLast: i == len(ops)-1, call: call})
	}
	o.size += sizeOf(ops)
	return o.lastTicket, nil
}

func (o *operator) ops() []Op { return xslices.Map(o.queue, func(s step) Op { return s.op }) }

// confirm handles an applied command from this process. Apart from recalled calls, it starts with a prefix of the
// queue, which confirm removes. A call finishes at its last operation, or at the first one that the log skipped.
func (o *operator) confirm(ops []Op, receipts []receipt, out *Effects) {
	done := 0
	var ended Ticket
	for i, op := range ops {
		if done == len(o.queue) || o.queue[done].op != op {
			continue
		}
		s := o.queue[done]
		result := receipts[i]
		if s.ticket != ended && (s.isLast || result.err != nil) {
			ended = s.ticket
			out.Out = append(out.Out, Confirmed{Ticket: s.ticket, Proposal: result.proposal, Err: result.err})
		}
		done++
	}

	// If the last call failed partway through, drop its remaining operations.
	for done < len(o.queue) && o.queue[done].ticket == ended {
		done++
	}

	o.queue = slices.Delete(o.queue, 0, done)
	o.size = sizeOf(o.ops())
}

// abandonIf fails the calls for which isLost is true, without sending them. isLost must return the same result for
// every step of a call.
func (o *operator) abandonIf(isLost func(step) bool, reason error, out *Effects) {
	var kept []step
	for _, s := range o.queue {
		switch {
		case !isLost(s):
			kept = append(kept, s)
		case s.isLast:
			out.Out = append(out.Out, Confirmed{Ticket: s.ticket, Err: reason})
		}
	}
	o.queue = kept
	o.size = sizeOf(o.ops())
}

// abandon fails all queued calls.
func (o *operator) abandon(reason error, out *Effects) {
	o.abandonIf(func(step) bool { return true }, reason, out)
}
