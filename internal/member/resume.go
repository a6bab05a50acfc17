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

// retractResume takes back this member's vote to resume if c, which it has just voted for, is a cancellation. It
// doesn't wait for the log, because nothing may delay a cancellation.
func (lc LoopContext) retractResume(c Change) {
	if !lc.ext.IsCancel(c) {
		return
	}

	for _, p := range lc.Core.Replica.Proposals() {
		if !slices.Contains(p.Yes, lc.Self) || !lc.ext.IsResume(Change{Module: p.Module, Body: p.Body}) {
			continue
		}
		if _, err := lc.Core.Replica.Vote(lc.Now, p.ID, false); err != nil {
			lc.loop.cfg.Log.Warn("failed to take back a vote to resume; reject it", "proposal", p.ID, "err", err)
		}
	}
}
