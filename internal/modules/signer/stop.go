package signer

import (
	"bytes"
	"slices"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A StopOutcome says what this member's pause, refusal or cancellation has achieved for a request (G20). No value proves that
// a signature does not exist (G8).
type StopOutcome uint8

// The states of a brake.
const (
	InForce StopOutcome = iota + 1 // this member adds nothing more to the request
	Pending                        // its vote for the binding may still count, or others may not know of the cancellation
	TooLate                        // the request is signed, or its reference is bound to its payload or overtaken
)

// String returns the name of the state in lower case.
func (b StopOutcome) String() string {
	return enumName([]string{InForce: "in_force", Pending: "pending", TooLate: "too_late"}, b)
}

// reasonCancelledLate also records the binding, because a request that has ended no longer has its digest.
const reasonCancelledLate = "the proposer cancelled the request, but the reference stays bound to its payload"

func (c *Config) pauseSerial() uint64 {
	if c.PauseSerial == nil {
		return 0
	}
	return c.PauseSerial()
}

func (r *Reactor) isPaused(local module.Local) bool {
	return r.freeze(local).common.Reason == WaitPaused
}

// voidApprovals takes back all approvals after an order to pause or to resume (G17). It goes by the order's serial,
// because a whole pause can pass without a call of Advance.
func (r *Reactor) voidApprovals(local *moment, fx *module.Effects) {
	if !local.isVoided {
		return
	}
	r.pauseSerial, local.isVoided = r.cfg.pauseSerial(), false
	for _, e := range r.open {
		e.review.voidApproval(fx)
		if local.common.Reason != WaitPaused {
			e.review.question = 0 // so that a watcher gets the request again
		}
	}
}

// isStopped reports whether this member has cancelled a request, or holds back an open one by a pause or a refusal.
func (r *Reactor) isStopped(local module.Local, e *entry) bool {
	if e.review == nil {
		return e.own.state == Cancelled
	}
	return r.operatorVote(e) == Refuse || r.isPaused(local)
}

// stopOutcome returns the state of a brake on a request, which may have ended.
func (r *Reactor) stopOutcome(local module.Local, e *entry) StopOutcome {
	b, isBound := r.cfg.Module.bindings.get(e.Key, e.Reference)
	switch isOpen := e.review != nil; {
	case isBound && (b.request == e.ID || b.isOvertaken()),
		isOpen && (e.review.signatures != nil || r.standing(e) == won),
		!isOpen && (e.own.state == Signed || e.own.reason == reasonCancelledLate):
		return TooLate
	case !isOpen && e.own.state == Cancelled && dateOf(local) < e.Deadline,
		isOpen && isBound && e.review.plan == nil,
		isOpen && e.review.refusal.Vote != 0 && !e.subject().isKnown() && !e.review.decided(),
		e.Reference != "" && !isBound && r.mayVoteCount(local, e):
		return Pending
	}
	return InForce
}

// mayVoteCount reports whether the log has this member's vote for the binding of a request, or may still get it. A
// signed command stays valid until the log applies another one of this member (R6).
func (r *Reactor) mayVoteCount(local module.Local, e *entry) bool {
	return slices.ContainsFunc(local.Proposals(), func(p module.OpenProposal) bool {
		isUnderWay := local.LastCommand() == protocols.Never || local.LastCommand() <= r.votedAt
		return bytes.HasPrefix(p.Body, e.ID[:]) && (isUnderWay || slices.Contains(p.Yes, local.Self()))
	})
}
