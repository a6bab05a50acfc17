package member

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/protocols/replica"
)

// A change returns the proposal that would bring a change about, or nil if the state shows that it has been decided.
type change func(t turn) (proposal []byte, err error)

// approve votes for a change until it has been decided.
//
// Members that approve at the same moment each open a proposal with the same content. All of them see these proposals
// in the order of the log, and vote only for the oldest. So the votes are not split, and the change is decided once.
func (d *Member) approve(ctx context.Context, moduleName string, c change) error {
	a := &approving{self: d.self, module: moduleName, change: c}
	var isOver bool
	var result error
	err := d.await(ctx, func(t turn) (bool, error) {
		isOver, result = a.step(t)
		if isOver = isOver || result != nil; isOver {
			d.detach(a.withdrawDuplicate)
		}
		return isOver, nil
	})
	switch {
	case isOver:
		return result
	case a.hasActed:
		id := cmp.Or(a.backed, a.own)
		return unknownOutcome(id, d.explainVotes(id, err))
	}
	return err
}

// An approving is the progress of one call of approve.
type approving struct {
	self   module.MemberID
	module string
	change change

	pending   *act              // the opening or the vote that the log does not show yet, or nil
	backed    module.ProposalID // the open proposal that this call votes for, or 0
	own       module.ProposalID // the proposal that this call has opened, or 0
	isOpening bool              // whether pending opens a proposal
	hasActed  bool              // whether this member's vote may be in the log

	// wantsOwn is true after a proposal that this call backed was withdrawn. The call then opens a proposal of its own,
	// because a faulty member could keep opening and withdrawing proposals.
	wantsOwn bool
}

func (a *approving) step(t turn) (done bool, err error) {
	pendingErr := a.followPending(t)
	proposal, err := a.change(t)
	if proposal == nil || err != nil {
		return true, err
	}
	if pendingErr != nil {
		return true, pendingErr
	}
	if ended, ok := endOf(t, cmp.Or(a.backed, a.own)); ok {
		if err := outcomeOf(ended); !errors.Is(err, ErrAbandoned) || ended.Author == a.self {
			return true, err
		}
		a.backed, a.wantsOwn = 0, a.own == 0
	}
	if a.pending != nil {
		return false, nil
	}

	open := t.Replica.Proposals()
	oldest := slices.IndexFunc(open, func(r replica.Proposal) bool {
		return r.Module == a.module && bytes.Equal(r.Body, proposal)
	})
	switch {
	case oldest < 0 || a.wantsOwn:
		a.backed, a.wantsOwn, a.isOpening = 0, false, true
		return false, a.begin(t, func(t turn) (replica.Ticket, error) {
			return t.Replica.Open(t.now, a.module, proposal, replica.OpenOptions{Approve: true})
		})
	case open[oldest].ID == a.backed:
		return false, nil
	}
	a.backed, a.isOpening = open[oldest].ID, false
	if slices.Contains(open[oldest].Yes, a.self) {
		a.hasActed = true
		return false, nil
	}
	return false, a.begin(t, func(t turn) (replica.Ticket, error) { return t.Replica.Vote(t.now, a.backed, true) })
}

func (a *approving) begin(t turn, start func(turn) (replica.Ticket, error)) error {
	pending := &act{start: start}
	if _, err := pending.step(t); err != nil {
		return err
	}
	a.pending, a.hasActed = pending, true
	return nil
}

// followPending notes the end of the pending act. It returns an error only if another attempt would not help.
func (a *approving) followPending(t turn) error {
	if a.pending == nil {
		return nil
	}
	done, err := a.pending.step(t)
	if !done {
		return nil
	}
	if a.isOpening && err == nil {
		a.own = a.pending.proposal
	}
	a.pending = nil
	switch {
	case errors.Is(err, replica.ErrResultUnknown):
		a.backed = 0 // the state shows whether the act must be repeated
	case errors.Is(err, replica.ErrAlreadyOpen), errors.Is(err, replica.ErrNotOpen):
	default:
		return err
	}
	return nil
}

// withdrawDuplicate withdraws this call's own proposal if it is still open, so that no operator is asked to vote on it.
// It reports false as long as the proposal has not appeared in the log.
func (a *approving) withdrawDuplicate(t turn) (done bool) {
	_ = a.followPending(t) // if the log has skipped the opening, there is nothing to withdraw
	if a.own != 0 {
		_, _ = t.Replica.Withdraw(t.now, a.own) // fails if the proposal has ended
	}
	return a.pending == nil || a.own != 0
}
