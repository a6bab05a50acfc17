package sim

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/protocols/channels"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// retryDelay is how long an operator or application waits before retrying a failed call.
const retryDelay = 5 * Second

// reachedStoppedLeaver is the situation that stopLeaver counts in clients.reached.
const reachedStoppedLeaver = "a leaver that stopped while it had its seat"

// A Proposal is a log proposal that all honest members support.
type Proposal struct {
	// ID is 0 until the log has opened the proposal.
	ID module.ProposalID

	// Outcome is empty until the proposal ends. If the module refuses the proposal, which can happen before it's
	// opened, Err is the reason.
	Outcome replica.Outcome
	Err     error

	// isDisputed is true if an honest member has auto-rejected the proposal, because the module now refuses it or it
	// has expired.
	isDisputed bool

	// hadObstacle is true if the module had a reason to refuse the proposal at some point. It's reset when the log
	// opens the proposal.
	hadObstacle bool

	// isChecked is true once checkProposals has seen the outcome.
	isChecked bool

	// ignoredBy lists the nodes whose operators never vote on it. Scenarios set it before the log opens the proposal.
	ignoredBy []*Node

	author   *Node
	key      string // idempotency key
	module   string
	body     []byte
	openedAt Time
}

// IsDone reports whether the proposal has reached a final state. The world checks that any failure had a reason.
func (r *Proposal) IsDone() bool { return r.Outcome != "" || r.Err != nil }

// hasPassed reports whether the proposal has taken effect.
func (r *Proposal) hasPassed() bool { return r.Outcome == replica.Approved && r.Err == nil }

// hasLapsed reports whether a handover invalidated the proposal (spec membership-2).
func (r *Proposal) hasLapsed() bool {
	return r.Outcome == replica.Lapsed || errors.Is(r.Err, membership.ErrLapsed)
}

// dispute records an honest member's rejection. The votes may be split now, so the author gives up.
func (r *Proposal) dispute(n *Node) {
	w := n.world
	if !r.isDisputed {
		r.isDisputed = true
		w.After(n.draw(w.cfg.Operators), r.withdraw)
	}
}

// withdraw has the author withdraw the proposal after an honest member objects. The vote may be split at that point, so
// a faulty member could keep the proposal open until it expires.
func (r *Proposal) withdraw() {
	n := r.author
	n.repeatUntilConfirmed(func() bool { return !r.IsDone() }, func() (replica.Ticket, error) {
		return n.Core.Replica.Withdraw(n.Now(), r.ID)
	})
}

// isLost reports whether the author went away before the log opened the proposal.
func (r *Proposal) isLost() bool {
	return r.ID == 0 && (r.author.isGone || r.author.world.ledger.hasLeft(r.author))
}

// Propose has a member's operator open a proposal. The other honest members approve it, through their policies if it's
// a notice and through their operators otherwise.
func (w *World) Propose(author *Node, name string, body []byte) *Proposal {
	r := &Proposal{author: author, key: fmt.Sprint(len(w.proposals)), module: name, body: body}
	w.proposals = append(w.proposals, r)

	isNeeded := func() bool { return r.ID == 0 && r.Err == nil && !r.isLost() }
	author.repeatUntilConfirmed(isNeeded, func() (replica.Ticket, error) {
		log := author.Core.Replica
		ticket, err := log.Open(author.Now(), name, body, replica.OpenOptions{Key: r.key})
		if err == nil {
			author.process.openings[ticket] = r
		} else if author.isCaughtUp() && author.Core.IsTrusted() && author.IsMember() {
			if !r.hasObstacle() {
				w.failf("S3: %v refused proposal %s to %s (%v), but nothing stood in its way",
					author, r.key, name, err)
			}
			w.logf("%v cannot open a proposal to %s: %v", author, name, err)
			r.Err = err
		}
		return ticket, err
	})

	what := fmt.Sprintf("proposal %s of %v to %s ends", r.key, author, name)
	w.expect(what, 2*w.cfg.Operators.Max+logLimit, func() bool { return r.IsDone() || r.isLost() })
	return r
}

// repeatUntilConfirmed retries an operator action until the log confirms it or it's no longer needed.
func (n *Node) repeatUntilConfirmed(isNeeded func() bool, submit func() (replica.Ticket, error)) {
	if n.isGone || !isNeeded() {
		return
	}

	again := func() { n.repeatUntilConfirmed(isNeeded, submit) }
	if n.process == nil {
		n.atStart = append(n.atStart, again)
		return
	}

	retry := func() { n.world.After(retryDelay, again) }
	n.Do(func(Time) core.Effects {
		ticket, err := submit()
		if err != nil {
			retry()
		} else {
			n.process.retries[ticket] = retry
		}
		return core.Effects{}
	})
}

// isCaughtUp reports whether the node is running and has applied the whole log.
func (n *Node) isCaughtUp() bool {
	return n.process != nil && n.applied == uint64(n.world.Entries())
}

// review has the operator vote on an open proposal after a delay: yes if an honest member proposed it, otherwise no.
func (n *Node) review(proposal replica.Proposal) {
	w := n.world
	if proposal.Module == boardName || isSpend(proposal) || !n.IsHonest() {
		return
	}
	if r := w.wanted(proposal.ID); r != nil && slices.Contains(r.ignoredBy, n) {
		return
	}

	isOpen := func() bool { return w.ledger.isOpen(proposal.ID) && !w.ledger.hasLeft(n) }
	w.After(n.draw(w.cfg.Operators), func() {
		n.repeatUntilConfirmed(isOpen, func() (replica.Ticket, error) {
			return n.Core.Replica.Vote(n.Now(), proposal.ID, w.wanted(proposal.ID) != nil)
		})
	})
}

// wanted returns the Proposal with the given ID, or nil if it didn't come from an honest member.
func (w *World) wanted(id module.ProposalID) *Proposal {
	return xslices.Find(w.proposals, func(r *Proposal) bool { return r.ID == id })
}

// Author returns a random honest member that isn't about to leave, preferring ones that are running.
func (w *World) Author() *Node {
	members := w.authors()
	if len(members) == 0 && w.isSafetyOnly {
		members = filter(w.Members(), (*Node).isCorrect)
	}
	if len(members) == 0 {
		w.failf("no honest member is left")
	}

	if running := filter(members, func(n *Node) bool { return n.process != nil }); len(running) > 0 {
		members = running
	}
	return pick(w, members)
}

// hasAuthor reports whether an honest member is left, which isn't a given in a world that only checks safety.
func (w *World) hasAuthor() bool {
	return !w.isSafetyOnly || slices.ContainsFunc(w.Members(), (*Node).isCorrect)
}

// authors returns the honest members that aren't about to leave.
func (w *World) authors() []*Node {
	return filter(w.Members(), func(n *Node) bool { return n.isCorrect() && !w.ledger.hasCause[n] })
}

// NewKey proposes a new application key.
func (w *World) NewKey(name string, suite keys.Suite, options keys.Options) *Proposal {
	w.logf("the operators request key %q", name)
	return w.Propose(w.Author(), keys.Name, keys.NewKeyProposal(name, suite, options))
}

// Retire proposes retiring a key.
func (w *World) Retire(name string) *Proposal {
	w.logf("the operators want to retire the key %q", name)
	return w.Propose(w.Author(), keys.Name, keys.RetireProposal(name))
}

// Key looks up a usable live key by name.
func (w *World) Key(name string) (keys.Key, bool) {
	key := xslices.Find(w.ledger.keys, func(key keys.Key) bool { return key.Name == name })
	return key, key.Name == name
}

// Rotate proposes a reconfiguration with the same members.
func (w *World) Rotate() *Proposal {
	w.logf("the operators want a rotation")
	return w.Propose(w.Author(), membership.Name, membership.RotateProposal(w.ledger.committee.Number))
}

// Remove proposes removing a member or pending member.
func (w *World) Remove(n *Node) *Proposal {
	w.logf("the operators want to remove %v", n)
	remaining := w.remaining(n)
	return w.Propose(w.Author(), membership.Name, membership.RemoveProposal(w.Committee().Number, n.ID, remaining))
}

// remaining returns how many members would be left if n were removed now.
func (w *World) remaining(n *Node) int {
	return xslices.Count(w.Members(), func(m *Node) bool { return m != n && !w.ledger.isDeparting[m] })
}

// Join starts an honest node and proposes admitting it. If replaces isn't nil, the node takes that member's place.
func (w *World) Join(replaces *Node) *Node { return w.admit(w.addNode(), replaces) }

// admit starts n, has the operators propose its admission, and returns n. They switch it off if the proposal fails.
func (w *World) admit(n, replaces *Node) *Node {
	var place module.MemberID
	if replaces != nil {
		place = replaces.ID
		replaces.isReplaced = true
	}
	w.logf("the operators want to admit %v in place of %v", n, replaces)

	n.invitation = n.nextIssuer().invite()
	n.newsSeen = len(w.news)
	n.Start()
	for _, proposal := range w.ledger.open {
		n.review(proposal)
	}

	propose := func() *Proposal {
		if n.isSpare {
			return w.Propose(w.Author(), membership.Name, membership.SpareProposal(w.Committee().Number, n.Card, 0))
		}
		return w.Propose(w.Author(), membership.Name, membership.AdmitProposal(w.Committee().Number, n.Card, place, 0))
	}

	admission := propose()
	var await func()
	await = func() {
		switch {
		case admission.hasPassed():
			// The node was admitted, so there's nothing left to do.
		case admission.hasLapsed() && len(w.authors()) > 0: // The operators still want the new member.
			admission = propose()
			await()
		case admission.IsDone() || admission.isLost():
			n.SwitchOff()
			if replaces != nil && !replaces.isCorrect() {
				replaces.isReplaced = false
				w.replaceBlocker(replaces)
			}
		default:
			w.After(Minute, await)
		}
	}
	await()
	return n
}

// invite returns a member's invitation to the latest committee.
func (n *Node) invite() *membership.Invitation {
	w := n.world
	cards := xslices.Map(w.Members(), func(member *Node) *membership.Card { return member.Card })
	return must.Get(membership.NewInvitation(w.Charter, w.Committee().Number, cards, n.ID, nil))
}

func (n *Node) canInvite() bool { return n.process != nil && n.IsMember() && n.Core.IsTrusted() }

// nextIssuer returns the member to ask for an invitation: the first one after the previous issuer that's able to
// invite, whether or not it's honest.
func (n *Node) nextIssuer() *Node {
	members := n.world.Members()
	isLast := func(m *Node) bool { return n.invitation != nil && m.ID == n.invitation.Issuer }
	next := 1 + slices.IndexFunc(members, isLast)
	others := filter(slices.Concat(members[next:], members[:next]), func(m *Node) bool { return m != n })
	return cmp.Or(xslices.Find(others, (*Node).canInvite), others[0])
}

// watchIssuer has the operator get a new invitation if none of the node's log sources is both honest and reachable. A
// restored node's only source is the issuer, while a joining node uses every member in the invitation
// (spec replica-11).
func (n *Node) watchIssuer() {
	w := n.world
	if w.cfg.IgnoreAlerts || n.Core.IsTrusted() {
		return
	}

	isJoiner := !n.Core.Replica.IsRestored() && !n.invitation.Committee().Has(n.ID)
	isSource := func(s channels.Status) bool {
		m := w.byID[s.Peer]
		isAsked := isJoiner || m.ID == n.invitation.Issuer
		return isAsked && m.IsHonest() && m.canInvite() && s.Path != channels.Unreachable
	}
	if !n.isAdmitted || slices.ContainsFunc(n.Core.Peers.Status(), isSource) {
		n.after(recoveryTime/2, n.watchIssuer)
		return
	}

	n.Stop()
	n.invitation = n.nextIssuer().invite()
	n.Start()
}

// watchEchoes has the operators restart a ceremony that's stalled by a restore (spec keys-2).
func (w *World) watchEchoes(number uint64) {
	known := len(w.ledger.checkedRecords)
	w.After(recoveryTime, func() {
		hasEnded := w.ledger.ceremony.Number != number || len(w.ledger.checkedRecords) > known
		if w.cfg.IgnoreAlerts || hasEnded {
			return
		}

		isHeldUp := func(n *Node) bool { return n.process != nil && n.waitsFor(keys.WaitEchoes) }
		if slices.ContainsFunc(w.authors(), isHeldUp) {
			w.Rotate()
		} else {
			w.watchEchoes(number)
		}
	})
}

// handleOverdue is the operators' response when an honest member reports an expired timeout. The log drops pending
// members automatically (spec membership-3). The operators replace a member if it really is faulty.
func (w *World) handleOverdue(n *Node, reason membership.Reason) {
	w.checkCause(n, reason)
	w.After(logLimit, func() {
		if !n.isCorrect() {
			w.replaceBlocker(n)
		}
	})
}

// replaceBlocker has the operators replace a faulty member, unless it's already on its way out. It does nothing if
// [Config.IgnoreAlerts] or [Config.OnlySpares] is set.
func (w *World) replaceBlocker(n *Node) {
	w.After(n.draw(w.cfg.Operators), func() {
		if w.cfg.IgnoreAlerts || w.cfg.OnlySpares {
			return
		}
		if !n.isReplaced && n.IsMember() && !w.ledger.isDeparting[n] {
			w.Join(n)
		}
	})
}

// watchKeyGeneration has the operators check the wait reasons if an application key is slow to generate. They replace
// the members blocking the ceremony, all of which must be faulty (L3).
func (w *World) watchKeyGeneration(number uint64) {
	known := len(w.ledger.checkedRecords)
	var look func()
	look = func() {
		hasEnded := w.ledger.ceremony.Number != number || len(w.ledger.checkedRecords) > known
		if hasEnded {
			return
		}
		if w.Now()-w.goals.calmSince < logLimit {
			w.After(logLimit, look)
			return
		}

		n := w.Author()
		waits := n.Core.Waits(n.Now())
		steps := []string{keys.WaitGeneration, keys.WaitDealings, keys.WaitAcks}
		wait := xslices.Find(waits, func(wait module.Wait) bool { return slices.Contains(steps, wait.Reason) })
		blockers := w.nodes(wait.Members)
		if len(blockers) == 0 || slices.ContainsFunc(blockers, (*Node).isCorrect) {
			w.failf("L3: %v names %v as blockers of ceremony %d, want faulty members only", n, blockers, number)
		}

		for _, blocker := range blockers {
			w.replaceBlocker(blocker)
		}
	}
	w.After(logLimit, look)
}

// Leave has the operator of a member or pending member announce that it's leaving.
func (w *World) Leave(n *Node) {
	w.logf("%v wants to leave", n)
	isNeeded := func() bool { return !w.ledger.hasCause[n] && !w.ledger.hasLeft(n) }
	n.repeatUntilConfirmed(isNeeded, func() (replica.Ticket, error) {
		directOp, err := n.Core.Membership.LeaveOp(n.ID)
		if err != nil {
			return 0, err
		}
		return n.Core.Replica.Submit(n.Now(), membership.Name, directOp)
	})
	w.expect(fmt.Sprintf("the log shows that %v leaves", n), logLimit, func() bool { return !isNeeded() || n.isGone })
}

// mayStop reports whether a member that has asked to leave is told that it can stop. By its own view of the log, it
// must be keeping its seat (spec membership-2), and it must be able to reach a quorum of the others. Those that are on
// their way out don't count: another leaver may stop too, and a departing member won't be in the next committee.
func (n *Node) mayStop() bool {
	if n.process == nil || !n.Core.IsTrusted() {
		return false
	}

	members := n.Core.Membership.Members()
	self := xslices.Find(members, func(m membership.Node) bool { return m.ID == n.ID })
	hasAsked := slices.ContainsFunc(self.Causes, func(c membership.Cause) bool { return c.Reason == membership.Left })
	change, isChanging := n.Core.Membership.Reconfiguration()
	isDeparting := isChanging && !slices.Contains(change.TargetCommittee, n.ID)

	reachable := xslices.Count(n.Core.Peers.Status(), func(s channels.Status) bool {
		isStaying := func(m membership.Node) bool { return m.ID == s.Peer && len(m.Causes) == 0 }
		return s.Path != channels.Unreachable && slices.ContainsFunc(members, isStaying)
	})
	return hasAsked && !isDeparting && reachable >= protocols.Threshold(len(members))
}

// stopLeaver switches off a member that has asked to leave, although it still has its seat.
func (w *World) stopLeaver(n *Node) {
	w.logf("%v stops without waiting for a handover", n)
	w.stoppedLeavers = append(w.stoppedLeavers, n)
	if w.economy != nil {
		w.economy.clients.reached[reachedStoppedLeaver]++
	}
	n.SwitchOff()
}

// IsMember reports whether the node is in the latest committee.
func (n *Node) IsMember() bool { return slices.Contains(n.world.Committee().Members, n.ID) }
