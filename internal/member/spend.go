package member

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/modules/approval"
	"github.com/frostfed/frostfed/modules/hub"
	"github.com/frostfed/frostfed/modules/treasury"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/protocols/replica"
)

// isSpend reports whether a proposal is a payout list, a sweep or a payday.
func isSpend(moduleName string, body []byte) bool {
	switch moduleName {
	case treasury.Name:
		r, err := treasury.ParseProposal(body)
		return err == nil && (r.Action == treasury.PayList || r.Action == treasury.Sweep)
	case hub.Name:
		r, err := hub.ParseProposal(body)
		return err == nil && r.Payday != nil
	}
	return false
}

// checkLimits returns the limit of this member that a proposal to the treasury exceeds on its own, or nil.
func (t turn) checkLimits(proposal []byte) error {
	spend, _ := t.Bitcoin.Treasury.Spend(proposal) // it fails only if the module refuses the proposal
	return t.Bitcoin.Approval.Check(spend)
}

func (t turn) approveSpend(id module.ProposalID) error {
	return t.callReactor(approval.Name, func() error {
		t.Bitcoin.Approval.Approve(id)
		return nil
	})
}

// spend puts a payout list to the vote. It supports the oldest open proposal with that content, and opens a
// proposal if no such proposal exists. It casts no vote itself, so that this member's limits and validator always
// apply.
//
// A proposal that the treasury or this member's limits refuse fails at once. Once the call has opened or approved a
// proposal, it reports a failure only while no proposal with that content is open, because such a proposal could be
// paid.
func (d *Member) spend(ctx context.Context, proposal []byte, deadline int64) error {
	s := &spending{self: d.self, proposal: proposal, deadline: deadline}
	var isOver bool
	var result error
	err := d.await(ctx, func(t turn) (bool, error) {
		isOver, result = s.step(t)
		if isOver = isOver || result != nil; isOver {
			d.detach(func(t turn) bool {
				_ = s.followOpening(t) // if the log has skipped the opening, there is nothing to withdraw
				s.withdrawOwn(t)
				return s.opening == nil
			})
		}
		return isOver, nil
	})
	switch {
	case isOver:
		return result
	case s.hasActed:
		id := cmp.Or(s.backed, s.own)
		return unknownOutcome(id, d.explainVotes(id, err))
	}
	return err
}

// A spending is the progress of one call of spend.
type spending struct {
	self     module.MemberID
	proposal []byte
	deadline int64 // of the proposals that this call opens; see replica.OpenOptions

	hasActed  bool              // whether the call has opened or backed a proposal
	opening   *act              // the opening that the log does not show yet, or nil
	own       module.ProposalID // the proposal that this call has opened and not withdrawn, or 0
	withdrawn module.ProposalID // the last proposal that this call has withdrawn, or 0
	backed    module.ProposalID // the open proposal that has the operator's approval, or 0

	objection error // why this member has voted against a backed proposal, or nil
	failure   error // the result of the call, once no proposal with this content is open

	// unreliable lists the authors of backed proposals that were withdrawn or had a deadline. A faulty member could
	// keep opening such proposals, so the call never gives up its own proposal for theirs.
	unreliable []module.MemberID
}

func (s *spending) step(t turn) (done bool, err error) {
	if s.hasActed && len(t.events) == 0 {
		return false, nil
	}
	openingErr := s.followOpening(t)
	s.noteEnd(t, s.backed)
	checkErr := t.Bitcoin.Treasury.Check(t.local(treasury.Name), module.Motion{
		Kind: module.Proposal, Body: s.proposal, Author: s.self,
	})
	switch {
	case errors.Is(checkErr, treasury.ErrDuplicate):
		return true, nil
	case !s.hasActed:
		if err := cmp.Or(checkErr, t.checkLimits(s.proposal)); err != nil {
			return true, err
		}
	case s.opening != nil:
		return false, nil
	}

	open := slices.DeleteFunc(t.Replica.Proposals(), func(r replica.Proposal) bool {
		return r.Module != treasury.Name || !bytes.Equal(r.Body, s.proposal)
	})
	if len(open) > 0 {
		return false, s.back(t, open)
	}
	if err := cmp.Or(checkErr, openingErr, s.failure); err != nil {
		return true, err
	}
	opening := &act{start: func(t turn) (replica.Ticket, error) {
		return t.Replica.Open(t.now, treasury.Name, s.proposal, replica.OpenOptions{Deadline: s.deadline})
	}}
	if _, err := opening.step(t); err != nil {
		return true, err
	}
	s.opening, s.hasActed = opening, true
	return false, nil
}

// back approves the oldest of the open proposals with this content. Members that call at the same moment each open a
// proposal, and validators could split their votes and daily limits among these proposals. This member therefore
// withdraws its own proposal if an older proposal is open whose author is not in s.unreliable.
func (s *spending) back(t turn, open []replica.Proposal) error {
	if slices.ContainsFunc(open, func(r replica.Proposal) bool {
		return r.ID < s.own && !slices.Contains(s.unreliable, r.Author)
	}) {
		s.withdrawOwn(t)
	}
	if open[0].ID == s.backed {
		return nil
	}
	s.backed, s.hasActed = open[0].ID, true
	return t.approveSpend(s.backed)
}

// followOpening notes the end of the opening. It returns an error only if another attempt would not help.
func (s *spending) followOpening(t turn) error {
	if s.opening == nil {
		return nil
	}
	done, err := s.opening.step(t)
	if !done {
		return nil
	}
	if err == nil {
		s.own = s.opening.proposal
		s.noteEnd(t, s.own) // the proposal can end in the batch that has opened it
	}
	s.opening = nil
	if errors.Is(err, replica.ErrResultUnknown) || errors.Is(err, replica.ErrAlreadyOpen) {
		return nil // the state shows whether the opening must be repeated
	}
	return err
}

// noteEnd looks for this member's objection to a proposal, and for the proposal's end.
func (s *spending) noteEnd(t turn, id module.ProposalID) {
	for _, event := range t.events {
		if objected, ok := event.(replica.Objected); ok && objected.Proposal == id {
			s.objection = objected.Err
		}
	}
	ended, ok := endOf(t, id)
	if !ok || id == s.withdrawn {
		return
	}
	err := outcomeOf(ended)
	switch {
	case ended.Author != s.self && (ended.Deadline != 0 || errors.Is(err, ErrAbandoned)):
		s.unreliable = append(s.unreliable, ended.Author)
	case err != nil && s.objection != nil:
		s.failure = fmt.Errorf("%w; this member's reason: %w", err, s.objection)
	default:
		s.failure = err
	}
}

func (s *spending) withdrawOwn(t turn) {
	if s.own != 0 {
		_, _ = t.Replica.Withdraw(t.now, s.own) // fails if the proposal has ended
		s.own, s.withdrawn = 0, s.own
	}
}
