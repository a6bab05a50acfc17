package signer

import "github.com/frostfed/frostfed/protocols"

// A stage is how far this member's review of an open request has come. It's derived rather than stored, so it can't
// disagree with the review's fields. The package comment lists the transitions.
type stage uint8

const (
	stageDecoding   stage = iota // there's no plan yet
	stageQueued                  // the validator or operator hasn't been asked yet
	stageAsked                   // the operator hasn't answered
	stageValidating              // a Validate event hasn't been answered
	stageRetrying                // the validator answered RetryLater, and the delay hasn't passed
	stageApproved                // this member takes part in signing
	stageSigned                  // this member has the signatures for another member's request
	stageRefused                 // this member won't sign
	stageLost                    // the reference is bound to another payload, or is too old
)

// stage returns the stage of an open request.
func (r *Reactor) stage(now protocols.Time, req *trackedRequest) stage {
	v := req.review
	switch {
	case r.bindingState(req) == lost:
		return stageLost
	case v.verdict.Vote == Refuse:
		return stageRefused
	case v.verdict.Vote == Approve && v.signatures != nil:
		return stageSigned
	case v.verdict.Vote == Approve:
		return stageApproved
	case v.plan == nil:
		return stageDecoding
	case r.awaitsOperator(req):
		return stageAsked
	case v.ticket != 0:
		return stageValidating
	case v.retryAt > now:
		return stageRetrying
	}
	return stageQueued
}
