package member

import (
	"context"
	"fmt"
	"maps"

	"github.com/frostfed/frostfed/internal/base/logging"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/protocols/module"
)

// A Validator is the application's callback for checking a signing request. proposer is the name of the member that
// sent the request. Each call runs in its own goroutine, and ctx is canceled when the verdict is no longer needed.
type Validator func(ctx context.Context, v signer.Validate, proposer string) signer.Verdict

// A Ticket identifies one validator call. Each module numbers its calls independently.
type Ticket struct {
	Module string
	Number uint64 // a signer.Ticket or a policy.Ticket
}

// A ValidationTarget is what a validator is asked about. Exactly one field is set.
type ValidationTarget struct {
	Request  module.Hash       // a signing request
	Proposal module.ProposalID // a spend
}

// String returns the request's ID or the proposal's number.
func (v ValidationTarget) String() string {
	if v.Proposal != 0 {
		return fmt.Sprint(v.Proposal)
	}
	return v.Request.String()
}

// validations tracks the validator calls running off the event loop.
type validations struct {
	// cancels contains a function to interrupt the validator for each request that doesn't have a verdict yet.
	cancels map[Ticket]context.CancelFunc

	// failed is the set of requests and proposals whose last validation failed. Those that have ended stay in the set
	// until the next validation, so that the operator still sees the failure.
	failed map[ValidationTarget]bool
}

// InterruptValidator cancels the context of the given validator call, if it's still running.
func (lc LoopContext) InterruptValidator(ticket Ticket) {
	if cancel := lc.loop.validations.cancels[ticket]; cancel != nil {
		cancel()
	}
}

// PanicReason is the reason given when a validator panics. The verdict is postponed, so the validator will be called
// again. The panic value only goes to the local log, because reasons may be sent to the proposer.
const PanicReason = "this member's validator panicked"

// ErrValidatorFailed is returned by a validator whose external program failed. It postpones the verdict like any
// [RetryLaterError], and is also reported as a failure. It's wrapped so that errors.Is doesn't match another
// RetryLaterError with the same text.
var ErrValidatorFailed = fmt.Errorf("%w", RetryLaterError("the validator failed"))

// FailureFile is the file in the data directory that describes the external program's latest failure.
const FailureFile = "validator.err"

// startValidation runs the validator on a signing request and passes its verdict to the core.
func (l *loop) startValidation(v signer.Validate) {
	proposer := l.view.Name(v.Request.Proposer)

	// These values are used if the validator panics.
	verdict := signer.Verdict{Vote: signer.RetryLater, Cause: signer.CauseValidatorFailed, Reason: PanicReason}
	answer := verdict // what the validator said, even if its approval can't be recorded
	isAnswer := true  // false for an interrupted call, or an operator's approval

	// ask runs in another goroutine, so it must not use l.
	m := l.member
	validator := l.cfg.Validator
	ask := func(ctx context.Context) bool {
		record := newApprovalLine(v, proposer) // first, because the validator may modify the payload
		answer = validate(ctx, validator, v, proposer)
		isAnswer = ctx.Err() == nil && !v.ByOperator
		if isAnswer && answer.Vote == signer.Refuse {
			m.log.Debug("validator refused a request", "request", v.Request.ID.String(), "reason", answer.Reason)
		}

		// An approval only takes effect once it's recorded on disk (spec signer-19).
		verdict = answer
		if verdict.Vote == signer.Approve {
			if err := m.approvalLog.record(m.ctx, record); err != nil {
				verdict = signer.Verdict{Vote: signer.RetryLater, Cause: signer.CauseUnavailable, Reason: err.Error()}
			}
		}
		return isAnswer && answer.Cause == signer.CauseValidatorFailed
	}

	ticket := Ticket{Module: signer.Name, Number: uint64(v.Ticket)}
	target := ValidationTarget{Request: v.Request.ID}
	l.loopContext().RunValidator(ticket, target, ask, func(local module.Local) (module.Effects, error) {
		if isAnswer {
			l.metrics.countVerdict(l.view, v.Request.Key, answer)
		}
		return l.core.Signer.Verdict(local, v.Ticket, verdict), nil
	})
}

// validate returns the validator's verdict, or an approval if the operator has already approved the request.
func validate(ctx context.Context, validator Validator, v signer.Validate, proposer string) signer.Verdict {
	if v.ByOperator {
		return signer.Verdict{Vote: signer.Approve, Cause: signer.CauseOperator}
	}
	return validator(ctx, v, proposer)
}

// RunValidator calls ask in a new goroutine, then calls deliver on the event loop for the reactor of ticket.Module,
// even if ask panics. Since ask runs in another goroutine, it must not use lc.
//
// Nothing waits for the goroutine, so a hung validator doesn't block the loop or Close. The reactors limit the number
// of unanswered calls, and therefore the number of goroutines.
func (lc LoopContext) RunValidator(
	ticket Ticket, target ValidationTarget, ask func(context.Context) (hasFailed bool),
	deliver func(module.Local) (module.Effects, error),
) {
	m := lc.loop.member
	ctx, cancel := context.WithCancel(m.ctx)
	lc.loop.validations.cancels[ticket] = cancel

	go func() {
		defer cancel()

		// These values are used if ask panics. An interrupted call doesn't count as either a failure or a success.
		isConclusive := true
		hasFailed := true
		defer func() {
			if value := recover(); value != nil {
				m.log.Error("validator panicked",
					"request", target.String(), "panic", value, "stack", logging.Stack(false))
			}

			_ = m.do(m.ctx, func(lc LoopContext) error { // fails only if the member has stopped
				delete(lc.loop.validations.cancels, ticket)
				if isConclusive {
					lc.loop.noteValidation(target, hasFailed)
				}
				effects, err := lc.Core.Call(lc.Now, ticket.Module, deliver)
				lc.Effects.Append(effects)
				return err
			})
		}()

		hasFailed = ask(ctx)
		isConclusive = ctx.Err() == nil
	}()
}

// noteValidation updates validations.failed. A verdict on one request must not hide that another is still failing.
func (l *loop) noteValidation(target ValidationTarget, hasFailed bool) {
	maps.DeleteFunc(l.validations.failed, func(other ValidationTarget, _ bool) bool {
		return other == target || !l.isUndecided(other)
	})
	if hasFailed {
		l.validations.failed[target] = true
	}
}

func (l *loop) isUndecided(target ValidationTarget) bool {
	if target.Proposal != 0 {
		return l.archive.IsOpen(target.Proposal)
	}
	return l.core.Signer.IsUndecided(target.Request)
}
