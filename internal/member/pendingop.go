package member

import (
	"context"
	"errors"

	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols/module"
)

// SubmitUntil submits a direct operation and returns the result of the module's Apply once it's committed. The loop
// calls isDone at the start of each step. If isDone returns true, SubmitUntil returns its error, which must be nil if
// isSent is true.
func (m *Member) SubmitUntil(
	ctx context.Context, moduleName string, directOp []byte, isDone func(lc LoopContext, isSent bool) (bool, error),
) error {
	submit := func(lc LoopContext) (replica.Ticket, error) {
		return lc.Core.Replica.Submit(lc.Now, moduleName, directOp)
	}
	op := &pendingOp{start: submit}
	return m.perform(ctx, op, func(lc LoopContext) (bool, error) {
		if done, err := isDone(lc, op.ticket != 0); done {
			return true, err
		}
		return op.step(lc)
	})
}

// A pendingOp tracks an operator's no vote, withdrawal or direct operation on its way into the log (spec replica-6).
// The replica returns a ticket (a process-local ID) when it accepts the operation, and later emits a replica.Confirmed
// event with that ticket and the result.
type pendingOp struct {
	start       func(lc LoopContext) (replica.Ticket, error)
	isRejection bool

	ticket    replica.Ticket    // 0 until start succeeds
	proposal  module.ProposalID // proposal to reject or withdraw; 0 for a direct operation
	confirmed bool              // whether the operation is in the log
}

// step starts the operation as soon as there's room for it, and reports whether it's in the log.
func (op *pendingOp) step(lc LoopContext) (done bool, err error) {
	if op.ticket == 0 {
		// A withdrawal that's bound to fail, or that needs no access to approve, keeps a cancellation (spec wallet-11).
		p, isOpen := lc.Core.Replica.Proposal(op.proposal)
		isOwnApproval := p.Author == lc.Self && len(p.Cosponsors) == 1 && p.Cosponsors[0] == lc.Self
		if isOpen && (op.isRejection || isOwnApproval) {
			lc.storeCancellation(Change{Module: p.Module, Body: p.Body}, nil)
		}
		op.ticket, err = lc.startOp(&lc.queues.ops, func() (replica.Ticket, error) { return op.start(lc) })
		return false, err
	}

	c, ok := confirmationOf(lc, op.ticket)
	if !ok {
		return op.confirmed, nil
	}
	op.confirmed = true
	if errors.Is(c.Err, replica.ErrResultUnknown) {
		return true, unknownOutcome(op.proposal, c.Err)
	}
	return true, c.Err
}

// perform is like Await, for a step function that carries out a pending operation. If the wait is cut short after the
// operation has started, the outcome is unknown.
func (m *Member) perform(ctx context.Context, op *pendingOp, step func(lc LoopContext) (done bool, err error)) error {
	var stepErr error
	err := m.Await(ctx, func(lc LoopContext) (bool, error) {
		done, err := step(lc)
		stepErr = err
		return done, err
	})

	switch {
	case stepErr != nil:
		return stepErr
	case err != nil && op.ticket != 0:
		return unknownOutcome(op.proposal, m.Explain(err))
	}
	return m.Explain(err)
}
