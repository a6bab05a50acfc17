package membership

import (
	"errors"
	"slices"

	"github.com/frostfed/frostfed/protocols/module"
)

// The reasons that [Reactor.Waits] reports.
const (
	// WaitFounders means that the founding is waiting for founders from which this process has received no message.
	WaitFounders = "founders_missing"

	// WaitReconfiguration means that the key ceremony for the next committee is running. The wait lists the nodes whose
	// messages are missing.
	WaitReconfiguration = "reconfiguration"

	// WaitGate means that applicants have not yet met the condition of the [Gate].
	WaitGate = "applicant_at_gate"

	// WaitInLine means that applicants are not part of the committee that is being prepared, and will join in a later
	// reconfiguration.
	WaitInLine = "applicant_in_line"

	// WaitReplaced means that the key ceremony needs members whose replacements are still queued as applicants. If
	// these members are offline, the operators must remove them (M5).
	WaitReplaced = "replaced_member_needed"

	// WaitTooFew means that members should be removed, but fewer than four members would remain. The operators must
	// admit a member or decide the removal themselves (M2).
	WaitTooFew = "too_few_members"

	// WaitSilent means that members have sent nothing for a sixth of the time-out, which is 12 hours by default.
	WaitSilent = "member_silent"

	// WaitProofTooLarge means that evidence against nodes does not fit into the log. The operators must act.
	WaitProofTooLarge = "proof_too_large"
)

// Waits returns everything that the membership is waiting for (R10).
func (r *Reactor) Waits(local module.Local) []module.Wait {
	var waits []module.Wait
	add := func(reason string, ids []module.MemberID, until string) {
		if len(ids) > 0 {
			waits = append(waits, module.Wait{Reason: reason, Until: until + ": " + r.names(ids...), Members: ids})
		}
	}
	m := r.state

	if local.Committee().Number == 0 {
		missing := m.staying().filter(func(n *Node) bool { return n.ID != local.Self() && !r.seenFounders[n.ID] })
		add(WaitFounders, missing.ids(), "these founders connect, or the operators remove or replace them")
	}
	if change, ok := m.Reconfiguration(); ok {
		until := "the ceremony is complete and the next committee takes over: " + r.names(change.Target...)
		waits = append(waits, module.Wait{Reason: WaitReconfiguration, Until: until, Members: r.owing()})
	}
	atGate := m.applicants.filter(func(n *Node) bool { return !n.passedGate })
	add(WaitGate, atGate.ids(), "these applicants meet the conditions for entry")
	inLine := m.eligible().filter(func(n *Node) bool { return !m.isInTarget(n.ID) })
	add(WaitInLine, inLine.ids(), "a later reconfiguration has room for these applicants")
	needed := m.members.filter(func(n *Node) bool {
		isReplaced := slices.ContainsFunc(inLine, func(applicant *Node) bool { return applicant.Replaces == n.ID })
		return isReplaced && m.isInTarget(n.ID) && slices.Contains(r.owing(), n.ID)
	})
	add(WaitReplaced, needed.ids(), "these members take part or are removed; their replacements are queued")
	add(WaitTooFew, r.unremovable(), "another member joins, or the operators remove or replace these members")
	add(WaitSilent, r.quiet(), "a message arrives from these members, or they are removed")
	add(WaitProofTooLarge, r.unprovable(), "the operators verify the evidence and remove these nodes")
	return waits
}

// unremovable returns the members that stay only because too few would remain: first those with a cause in the log, and
// then those that are overdue at this member.
func (r *Reactor) unremovable() []module.MemberID {
	ids := slices.Clone(r.state.waiting)
	for _, c := range r.watchdog.overdue() {
		if errors.Is(r.state.checkOverdue(c.node, c.admission, c.reason), ErrTooFew) && !slices.Contains(ids, c.node) {
			ids = append(ids, c.node)
		}
	}
	return ids
}

// quiet returns the members that have sent nothing for a sixth of the time-out. A healthy but idle member can be silent
// for up to a twelfth of the time-out.
func (r *Reactor) quiet() (ids []module.MemberID) {
	for _, t := range r.watchdog.timers {
		if t.reason == Silent && t.elapsed() >= 2*twelfthOf(r.watchdog.timeouts.Silence) {
			ids = append(ids, t.node)
		}
	}
	return ids
}

// unprovable returns the culprits of proofs that are too large for the log.
func (r *Reactor) unprovable() (ids []module.MemberID) {
	for _, proof := range r.proofs {
		if !fitsCommand(proof) && !slices.Contains(ids, proof.node) {
			ids = append(ids, proof.node)
		}
	}
	return ids
}
