package member

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/protocols/replica"
)

// checkCancellations returns an error wrapping ErrCanceling if this member's vote for a cancellation is still waiting
// for the others' votes. Resuming would release the payment, and a faulty member could help to resume while withholding
// its vote to cancel (spec wallet-11).
func (lc LoopContext) checkCancellations() error {
	isLive := func(c Change) bool { return lc.ext.IsCancel(c) && lc.Core.Replica.Check(c.Module, c.Body) == nil }

	for _, p := range lc.Core.Replica.Proposals() {
		if slices.Contains(p.Yes, lc.Self) && isLive(Change{Module: p.Module, Body: p.Body}) {
			return fmt.Errorf("%w: proposal %d", ErrCanceling, p.ID)
		}
	}

	for _, call := range lc.Core.Replica.Pending() {
		isApproval := call.Support != 0 || call.Kind == replica.OpYes
		if isApproval && isLive(Change{Module: call.Module, Body: call.Body}) {
			return fmt.Errorf("%w: its vote hasn't reached the log", ErrCanceling)
		}
	}
	return nil
}

// checkResume applies checkCancellations to a vote to resume after an unrecognized spend.
func (lc LoopContext) checkResume(c Change) error {
	if !lc.ext.IsResume(c) {
		return nil
	}
	return lc.checkCancellations()
}
