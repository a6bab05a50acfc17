package member

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/frostfed/frostfed/internal/member/archive"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols/module"
)

// ownVoteTimeout limits how long [Proposals.Approve] waits for the policy to vote on a spend, since a validator can
// take days.
const ownVoteTimeout = 3 * time.Second

// A Change is the content of a proposal. Approvals of identical changes are counted together.
type Change struct {
	Module string
	Body   []byte
}

// hasContent reports whether p proposes c.
func (c Change) hasContent(p replica.Proposal) bool {
	return p.Module == c.Module && bytes.Equal(p.Body, c.Body)
}

// isDecided reports whether c is already reflected in the state.
func (lc LoopContext) isDecided(c Change) bool {
	return lc.Core.IsTrusted() && errors.Is(lc.check(c), module.ErrDecided)
}

// check returns the reason that c can't be approved in the current state, or nil.
func (lc LoopContext) check(c Change) error {
	return cmp.Or(lc.checkSlash(c), lc.Core.Replica.Check(c.Module, c.Body), lc.checkResume(c), lc.checkRotation(c))
}

// checkLocally returns this member's reason not to approve a change that the log may accept, or nil.
func (lc LoopContext) checkLocally(c Change) error {
	return cmp.Or(lc.checkSlash(c), lc.checkResume(c), lc.checkRotation(c))
}

// An Approval is an operator's consent to a change, given either by content or by proposal number.
type Approval struct {
	Change
	Proposal module.ProposalID // if nonzero, Change must be empty

	// Override votes for a spend immediately. Without it, the member only votes once its limits, pause setting, Bitcoin
	// node and validator allow it to, and a change that exceeds a limit on its own is refused.
	Override bool

	// Weaken accepts a change even if its preview shows that it weakens the federation (spec membership-8).
	Weaken bool

	// Credential identifies the caller for [Member.Revoke]. If it's empty, the approval isn't affected by revocations.
	Credential string

	// IsRestricted keeps the call from using the part of the proposal quota that's reserved for the operator.
	IsRestricted bool

	// Wait blocks the call until the members decide, and makes it fail unless the change took effect.
	Wait bool

	// stopIfSplit makes Wait give up once too many members have voted for the same key with a different [KeySpec]. It
	// doesn't apply to a repeated approval: a program that exits on the error would otherwise never stay up long enough
	// for the others to get their corrected votes into the log.
	stopIfSplit bool
}

// Approve submits an approval to the log and returns the ID of the proposal it counts toward, or 0 if the members
// decided the change without it. The call is safe to retry if the module reports [module.ErrDecided].
//
// The log collects approvals of identical changes in a single proposal, and a member can't withdraw a proposal that
// others have approved (spec replica-4). Once the approval is committed, it no longer depends on this call or this
// process.
func (ps Proposals) Approve(ctx context.Context, given Approval) (module.ProposalID, error) {
	done := ps.m.inFlight.add(given.Change)
	defer done()
	if err := ps.retractRivals(ctx, given); err != nil {
		return 0, err
	}

	a := &approvalTask{Approval: given, m: ps.m}
	var isDone bool
	var result error
	err := ps.m.Await(ctx, func(lc LoopContext) (bool, error) {
		isDone, result = a.step(lc)
		isDone = isDone || result != nil
		return isDone, nil
	})

	switch {
	case !isDone && a.mayBeInLog:
		return 0, unknownOutcome(a.cosponsored, ps.explainVotes(a.cosponsored, err))
	case !isDone:
		return 0, ps.m.Explain(err)
	case result == nil && !a.Wait:
		if p, isAgainst := ps.awaitOwnVote(ctx, a.cosponsored); isAgainst {
			return 0, a.giveUp(ctx, p)
		}
	}
	return a.cosponsored, result
}

// Decide approves a change and waits for the decision. Changes that weaken the federation are accepted, because the
// application asked for them explicitly.
func (ps Proposals) Decide(ctx context.Context, moduleName string, body []byte) error {
	_, err := ps.Approve(ctx, Approval{Change: Change{Module: moduleName, Body: body}, Weaken: true, Wait: true})
	return err
}

// awaitOwnVote waits briefly for this member's policy to vote on a proposal, so that the operator sees the result.
func (ps Proposals) awaitOwnVote(ctx context.Context, id module.ProposalID) (p Proposal, isAgainst bool) {
	ctx, cancel := withTimeToSpare(ctx, ownVoteTimeout)
	defer cancel()

	// Ignore the error: the approval stands even if this wait is cut short.
	_ = ps.m.Await(ctx, func(lc LoopContext) (bool, error) {
		stored, ok := lc.loop.archive.Get(id)
		if !ok {
			return true, nil
		}

		p = lc.review(stored)
		isSelf := func(n archive.Node) bool { return n.ID == lc.Self }
		isAgainst = p.Outcome != replica.Approved && slices.ContainsFunc(p.No, isSelf)
		return p.isHeld || !slices.Contains(p.Wait.Members, lc.Self), nil
	})
	return p, isAgainst
}

// An approvalTask carries the state of an Approve call between its steps on the event loop.
type approvalTask struct {
	Approval
	m *Member

	ticket      replica.Ticket    // identifies the approval on its way into the log; 0 until it's sent
	cosponsored module.ProposalID // proposal containing the approval; 0 until it appears in the log
	objection   error             // why this member's policy voted against that proposal, or nil
	mayBeInLog  bool              // whether the approval may be in the log
}

// step runs one step of Approve. It sends the approval first, then watches the log's events for the result.
func (a *approvalTask) step(lc LoopContext) (done bool, err error) {
	if a.ticket == 0 {
		a.stopIfSplit = a.stopIfSplit && !a.isRepeat(lc)
		return a.send(lc)
	}
	if len(lc.Events) == 0 {
		return false, nil
	}

	confirmed, isConfirmed := confirmationOf(lc, a.ticket)
	if isConfirmed && confirmed.Err == nil {
		a.cosponsored = confirmed.Proposal
	}
	if a.cosponsored != 0 && !a.Wait {
		return true, nil
	}

	for _, event := range lc.Events {
		switch e := event.(type) {
		case replica.AutoRejected:
			if e.Proposal == a.cosponsored {
				a.objection = e.Err
			}
		case replica.Ended:
			if a.hasContent(e.Proposal) && lc.outcomeError(e, nil) == nil {
				a.cosponsored = e.ID
				return true, nil
			}
		}
	}

	ended, hasEnded := endOf(lc, a.cosponsored)
	switch {
	case lc.isDecided(a.Change):
		a.cosponsored = 0
		return true, nil
	case errors.Is(confirmed.Err, replica.ErrNotOpen):
		return a.send(lc) // reports how the proposal ended
	case errors.Is(confirmed.Err, replica.ErrResultUnknown):
		return true, unknownOutcome(a.Proposal, confirmed.Err)
	case confirmed.Err != nil:
		return true, confirmed.Err
	case hasEnded:
		return true, a.outcome(lc, ended)
	case a.cosponsored != 0 && !lc.Local(a.Module).IsOpen(a.cosponsored): // a snapshot skipped past its end
		return true, unknownOutcome(a.cosponsored, replica.ErrResultUnknown)
	case a.cosponsored != 0 && a.stopIfSplit:
		return false, lc.checkKeySplit(a.cosponsored, a.Change)
	}
	return false, nil
}

// isRepeat reports whether this member has already approved an open proposal for the same change.
func (a *approvalTask) isRepeat(lc LoopContext) bool {
	for _, p := range lc.Core.Replica.Proposals() {
		if a.hasContent(p) && slices.Contains(p.Cosponsors, lc.Self) {
			return true
		}
	}
	return false
}

// send submits the approval to the log, unless the members have already decided.
func (a *approvalTask) send(lc LoopContext) (done bool, err error) {
	before := a.ticket
	switch {
	case a.Proposal != 0:
		done, err = a.sendByNumber(lc)
	case lc.isDecided(a.Change):
		done = true
	default:
		err = a.sendChange(lc)
	}
	if a.ticket != 0 && a.ticket != before {
		a.mayBeInLog = true
		a.noteApprover(lc)
		lc.storeCancellation(a.Change, a.Body)
		lc.retractResume()
	}

	err = lc.withClockWaits(err)
	if err == nil || lc.Core.Replica.Check(a.Module, a.Body) != nil {
		return done, err
	}

	// Sending failed, but the change is valid and may still pass, because this could be a retry of an earlier call
	// whose approval still counts. Even an expired proposal stays open until votes end it.
	for _, p := range lc.Core.Replica.Proposals() {
		if a.hasContent(p) && (slices.Contains(p.Cosponsors, lc.Self) || errors.Is(err, replica.ErrExpired)) {
			return true, unknownOutcome(p.ID, err)
		}
	}
	return true, err
}

// sendByNumber approves a.Proposal, or reports how it ended.
func (a *approvalTask) sendByNumber(lc LoopContext) (done bool, err error) {
	p, err := lc.proposal(a.Proposal)
	if err != nil {
		return true, err
	}

	switch {
	case p.Outcome == replica.Approved && p.Failure == "":
		a.cosponsored = p.ID
		return true, nil
	case p.HasBody && lc.isDecided(Change{Module: p.Module, Body: p.Body}): // decided by another proposal
		return true, nil
	case p.Outcome != archive.Open:
		return true, fmt.Errorf("proposal %d has ended: %w", p.ID, replica.ErrNotOpen)
	}

	a.Change = Change{Module: p.Module, Body: p.Body}
	if err := cmp.Or(lc.checkLocally(a.Change), a.checkWeaken(lc)); err != nil {
		return true, err
	}
	a.ticket, err = lc.startOp(&lc.queues.ops, func() (replica.Ticket, error) {
		return lc.Core.Replica.Cosponsor(lc.Now, p.ID, a.support(lc.review(p).IsSpend))
	})
	return false, err
}

// sendChange approves a.Change. The log opens a new proposal unless an identical one is already open.
func (a *approvalTask) sendChange(lc LoopContext) error {
	if err := cmp.Or(lc.checkLocally(a.Change), a.checkWeaken(lc)); err != nil {
		return err
	}

	options := replica.OpenOptions{Support: a.support(lc.ext.IsSpend(a.Change))}
	if options.Support == replica.Cosponsor {
		// If the module also refuses the change, prefer the module's error.
		if err := lc.ext.CheckLimits(a.Change); err != nil && lc.Core.Replica.Check(a.Module, a.Body) == nil {
			return err
		}
	}

	ticket, err := lc.openFor(a.IsRestricted, a.Change, options)
	a.ticket = ticket
	return err
}

// checkWeaken refuses a change that weakens the federation unless the operator has accepted that. It runs in the same
// step that casts the vote, because the preview the operator saw may be out of date.
func (a *approvalTask) checkWeaken(lc LoopContext) error {
	if p := lc.preview(a.Module, a.Proposal, a.Body); p != nil && p.Weakens() && !a.Weaken {
		return cmp.Or(p.Err, ErrWeakens)
	}
	return nil
}

// support returns how the approval is recorded in the log. For a spend, it only records the operator's consent
// (Cosponsor) and leaves the vote to this member's policy. Other changes, and spends with Override set, also get an
// immediate vote.
func (a *approvalTask) support(isSpend bool) replica.Support {
	if isSpend && !a.Override {
		return replica.Cosponsor
	}
	return replica.CosponsorAndVote
}

// outcome returns the call's result after its proposal has ended. Failure is only definite if there's no other proposal
// with the same content. This matters because a caller who's told that a payout failed may pay it some other way.
func (a *approvalTask) outcome(lc LoopContext, ended replica.Ended) error {
	err := lc.outcomeError(ended, a.objection)
	if err == nil {
		return nil
	}

	open := lc.Core.Replica.Proposals()
	if i := slices.IndexFunc(open, a.hasContent); i >= 0 {
		return unknownOutcome(open[i].ID, fmt.Errorf("it is identical to proposal %d, which failed", ended.ID))
	}
	if a.objection != nil {
		return fmt.Errorf("%w; this member's reason: %w", err, a.objection)
	}
	return err
}

// giveUp returns the error for a call whose proposal p was voted against by this member's own policy. The other members
// could still pass p.
//
// A caller that specified the proposal number gets ErrObjection even while p is open. A caller that specified a change
// would assume from that error that the change had failed. In that case, giveUp tries to withdraw the proposal that the
// approval opened, and reports an unknown outcome if the change has passed or still could.
func (a *approvalTask) giveUp(ctx context.Context, p Proposal) error {
	objection := fmt.Errorf("%w: %s", ErrObjection, cmp.Or(p.Objection, "it rejected the proposal"))
	if a.objection != nil { // The archive only keeps the text, but callers also want to know which rule objected.
		objection = fmt.Errorf("%w: %w", ErrObjection, a.objection)
	}
	if a.Proposal != 0 {
		return objection
	}

	if p.Author.ID == a.m.self && p.RequestID == "" {
		_ = a.m.Proposals().Withdraw(ctx, p.ID) // If this fails, the query below still finds the proposal.
	}

	// If the query fails, isCertain is false and the outcome is reported as unknown.
	isCertain, _ := query(ctx, a.m, func(lc LoopContext) (bool, error) {
		return !lc.isDecided(a.Change) && !slices.ContainsFunc(lc.Core.Replica.Proposals(), a.hasContent), nil
	})
	if !isCertain {
		return unknownOutcome(p.ID, fmt.Errorf(
			"the other members can still approve it, although %w; only an override can change that vote", objection))
	}
	return objection
}
