package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/member/archive"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// A Proposal is a proposal in the log, plus this member's view of it. The view is only filled in for open proposals.
type Proposal struct {
	archive.Proposal

	// IsSpend is true if the proposal is subject to this member's limits and validator.
	IsSpend bool

	// SweepFee is the estimated fee for a sweep, or 0 for any other proposal.
	SweepFee bitcoin.Sat

	// Preview is nil unless the proposal is for the membership module.
	Preview *Preview

	// Wait lists the members that haven't voted. OwnWait is the reason this member hasn't voted, or zero.
	Wait, OwnWait module.Wait

	// AwaitsOperator is true if this member won't vote yes until its operator approves.
	AwaitsOperator bool

	isHeld bool // see SpendReview
}

// review adds this member's view to a proposal.
func (lc LoopContext) review(stored archive.Proposal) Proposal {
	p := Proposal{Proposal: stored}
	if p.Outcome != archive.Open {
		return p
	}

	var spend SpendReview
	p.IsSpend = lc.ext.IsSpend(Change{Module: p.Module, Body: p.Body})
	if p.IsSpend {
		spend = lc.ext.Review(stored)
	}
	p.OwnWait = spend.Wait
	p.SweepFee = spend.Fee
	p.isHeld = spend.IsHeld

	p.Preview = lc.preview(p.Module, p.ID, p.Body)
	p.Wait = lc.votesWait(p)
	if !slices.Contains(p.Wait.Members, lc.Self) || p.Objection != "" {
		return p
	}

	p.AwaitsOperator = !p.IsSpend || (!p.IsCosponsored && spend.NeedsOperator)
	if p.AwaitsOperator && p.OwnWait.Reason == "" {
		p.OwnWait = module.Wait{
			Reason:  waitOperator,
			Until:   "the operator approves",
			Members: []module.MemberID{lc.Self},
		}
	}
	return p
}

// votesWait lists the members that haven't voted on an open proposal. For a spend, it also reports which of them are
// paused.
func (lc LoopContext) votesWait(p Proposal) module.Wait {
	committee := lc.Core.Replica.Committee()
	threshold := committee.Threshold()
	wait := module.Wait{
		Reason: replica.WaitVotes,
		Until:  fmt.Sprintf("%d members vote yes, or %d vote no", threshold, len(committee.Members)-threshold+1),
	}

	voters := slices.Concat(p.Yes, p.No)
	for _, id := range committee.Members {
		if slices.ContainsFunc(voters, func(n archive.Node) bool { return n.ID == id }) {
			continue
		}
		wait.Members = append(wait.Members, id)
	}

	if p.IsSpend {
		return lc.withPauses(wait)
	}
	return wait
}

// explainVotes is like Explain, for a call that was waiting for votes on one proposal. It leaves out waits that are
// unrelated to that proposal.
func (ps Proposals) explainVotes(id module.ProposalID, err error) error {
	if !errors.Is(err, context.DeadlineExceeded) {
		return err
	}

	waits, _ := query(ps.m.ctx, ps.m, func(lc LoopContext) ([]Wait, error) { // none if the member stops
		all := lc.waits()
		stored, _ := lc.loop.archive.Get(id)
		if !lc.loop.archive.IsOpen(id) {
			if wait, ok := findWait(all, replica.WaitCommand, replica.WaitBudget, replica.WaitEntries); ok {
				return rootCauses(all, []Wait{wait}), nil
			}
			return rootCauses(all, all), nil
		}

		p := lc.review(stored)
		text := p.Wait.Until
		if len(p.Wait.Members) > 0 {
			text += "; votes are missing from " + strings.Join(lc.names(p.Wait.Members), ", ")
		}
		if dissenters, dissent := lc.keyDissent(Change{Module: p.Module, Body: p.Body}); dissenters > 0 {
			text += "; " + dissent
		}
		if p.OwnWait.Reason != "" {
			text += "; this member will vote when " + p.OwnWait.Until
		}

		// The members can vote before all founders have started, for example to replace one.
		all = slices.DeleteFunc(all, func(w Wait) bool { return w.Reason == membership.WaitFounders })
		return rootCauses(all, []Wait{{Wait: module.Wait{Until: text}}}), nil
	})
	return withWaits(err, waits)
}

// waitOperator has the same value as policy.WaitOperator, because the operator doesn't need to know which of the two is
// asking.
const waitOperator = "operator"
