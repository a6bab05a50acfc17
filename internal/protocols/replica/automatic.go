package replica

import (
	"slices"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// reopenDelay is the minimum time before an automatic proposal is opened again. Without it, a proposal that the others
// keep refusing would generate a constant stream of entries.
const reopenDelay = 5 * second

// isAutomatic reports whether a module's proposals are opened and approved only by reactors (spec replica-13).
func (s *state) isAutomatic(name string) bool {
	_, ok := s.installed[name].(module.Automatic)
	return ok
}

// operatorProposals returns the open proposals that aren't automatic, oldest first.
func (s *state) operatorProposals() []*proposal {
	return slices.DeleteFunc(slices.Clone(s.proposals.open), func(p *proposal) bool { return s.isAutomatic(p.module) })
}

// An opener keeps this member's automatic proposals in sync with the ones its reactors want (spec replica-13). It
// shares the operator's queue, because the parts of two large proposals from the same author must not be interleaved.
type opener struct {
	// last is the ticket of the opener's latest pending operation. The opener doesn't queue anything else until that
	// one has left the queue, so it won't duplicate an operation in flight or fill the queue while the log is stalled.
	last Ticket

	// reopenAt is the earliest time at which each desired proposal may be opened again.
	reopenAt map[module.Hash]protocols.Time
}

// update queues any operations needed to open or withdraw proposals. It returns when it must be called again.
func (o *opener) update(
	now protocols.Time, s *state, self module.MemberID, d desiredOps, pending *operator,
) protocols.Time {
	if len(pending.queue) > 0 && pending.queue[0].ticket <= o.last {
		return protocols.Never
	}

	previous := o.reopenAt
	o.reopenAt = make(map[module.Hash]protocols.Time)
	isMissing := make(map[string]bool)
	for _, p := range d.proposals {
		o.reopenAt[p.Key] = previous[p.Key]
		isMissing[string(p.Key[:])] = true
	}

	// Withdraw open proposals that are no longer desired.
	for _, p := range s.proposals.byAuthor[self] {
		if s.isAutomatic(p.module) && !isMissing[p.key] {
			o.queue(pending, p.op(OpWithdraw))
		}
		delete(isMissing, p.key)
	}

	// Open desired proposals that aren't open yet.
	deadline := protocols.Never
	for _, p := range d.proposals {
		key := string(p.Key[:])
		if !isMissing[key] {
			continue
		}
		if now < o.reopenAt[p.Key] {
			deadline = min(deadline, o.reopenAt[p.Key])
			continue
		}

		motion := module.Motion{Kind: module.Proposal, Body: p.Body, Author: self}
		if s.proposals.fits(self, len(p.Body)) && s.check(p.module, motion) == nil {
			o.reopenAt[p.Key] = now + reopenDelay
			o.queue(pending, openOps(p.module, p.Body, OpenOptions{Key: key, deadline: p.Deadline})...)
		}
	}
	return deadline
}

// queue adds a pending operation to the operator's queue. If the queue is full, the operation is dropped. That's fine,
// because the queued operations will produce an entry, after which update runs again.
func (o *opener) queue(pending *operator, ops ...Op) {
	ticket, err := pending.add(Call{}, ops)
	if err == nil {
		o.last = ticket
	}
}

// A desiredProposal is a proposal that a module's reactor wants to have open.
type desiredProposal struct {
	module.OwnProposal
	module string
}
