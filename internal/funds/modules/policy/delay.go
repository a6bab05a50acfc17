package policy

import "github.com/frostfed/frostfed/protocols/module"

// Delay is the alternative to [Reactor.ReviewSpend] for a module that has its own reason not to vote on a spend yet.
// The policy reports that reason, and doesn't ask the validator. The result wraps module.ErrUndecided.
func (r *Reactor) Delay(id module.ProposalID, wait module.Wait) error {
	if rev := r.find(id); rev != nil {
		rev.wait = wait
		rev.validation.wanted = false
		rev.requested = 0
	}
	return &undecidedError{wait}
}
