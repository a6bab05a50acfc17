package diagnosis

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// KindMemberLeft is the kind of the diagnosis for members that have left and stopped, but still have seats.
const KindMemberLeft = "member_left"

// Departure tells the operator of a node that's leaving whether it can stop, what to keep and when its bond returns
// (spec membership-12).
func Departure(facts member.Report) Diagnosis {
	r := report{facts}
	unavailable := r.membersWhere(func(p member.Peer) bool { return p.ID != r.Self && !p.IsDependable() })

	const awaitRelease = "'frostfed member leave --wait' returns once you can stop"
	cause := "this node has left, and can be shut down"
	advice := []string{"stop it with 'frostfed admin stop', and disable its service if it has one"}
	switch {
	case r.Departure == member.HandingOver:
		cause = "this node is leaving, but must keep running until the next committee has taken over"
		advice = []string{awaitRelease}
	case r.Departure == member.StillNeeded:
		cause = "this node is leaving, but must keep running, because stopping would halt the federation"
		shortage := fmt.Sprintf("the others need %d members", r.Committee.Threshold())
		if len(unavailable) > 0 {
			shortage += ", and can't count on {members} (offline, paused, leaving or faulty)"
		}
		advice = []string{shortage, "vote with them on the replacements that 'frostfed status' lists", awaitRelease}
	case r.isSeatedLeaver() && len(r.Members)-1-len(unavailable) == r.Committee.Threshold():
		advice = append(advice, "keep its data directory: until its seat is filled, one more failure halts the others")
	case r.isSeatedLeaver():
		advice = append(advice, "keep its data directory until its seat is filled, in case more members fail")
	}

	advice = append(advice, "keep its backup and passphrase, and keep them secret, because its keys stay valid")
	if r.RefundAddress != "" {
		advice = append(advice, "the others return your bond to "+r.RefundAddress)
	}
	if r.RefundHeight != 0 {
		advice = append(advice, fmt.Sprintf("that starts when its seat is filled or removed, or else at block %d, "+
			"even if this node is off", r.RefundHeight))
	}
	return r.render(levelWarning, "leaving", cause, steps(advice...), unavailable...)
}

// isSeatedLeaver reports whether this node has asked to leave and is still in the committee.
func (r report) isSeatedLeaver() bool {
	return r.Departure != member.NotLeaving && r.Role != member.RoleDeparted && r.Committee.Has(r.Self)
}

// isGone reports whether a member has left and stopped, and the others can reshare the keys without it.
func (r report) isGone(id module.MemberID) bool {
	return slices.Contains(r.membersWhere(member.Peer.IsGone), id) && !LacksDealers(r.Report)
}

// diagnoseLeavers gives one diagnosis for everything that follows from the seats of members that are gone.
func (r report) diagnoseLeavers() []Diagnosis {
	gone := r.membersWhere(func(p member.Peer) bool { return p.IsGone() && r.isGone(p.ID) })
	if len(gone) == 0 {
		return nil
	}

	cause := "{members} left and stopped"
	upgrade, _ := r.wait(replica.WaitUpgrade) // if there's no such wait, Members is empty
	switch {
	case slices.ContainsFunc(r.TargetCommittee, r.isGone):
		cause += ", so a membership change or rotation is waiting for that seat to be filled"
	case slices.ContainsFunc(upgrade.Members, r.isGone):
		cause += ", so an upgrade is waiting for that seat to be filled"
	}
	if len(r.Members)-len(r.membersWhere(isAbsent)) == r.Committee.Threshold() {
		cause += ", and one more failure will halt the federation"
	}
	return []Diagnosis{r.adviseOnSeats(KindMemberLeft, cause, gone)}
}

// adviseOnSeats returns a diagnosis whose action is to fill the seats of members that are gone.
func (r report) adviseOnSeats(kind, cause string, gone []module.MemberID) Diagnosis {
	tooFew, _ := r.wait(membership.WaitTooFew)
	isSettled := func(id module.MemberID) bool { return !slices.Contains(tooFew.Members, id) }
	if unreplaced := slices.DeleteFunc(slices.Clone(gone), isSettled); len(unreplaced) > 0 {
		return r.render(levelProblem, kind, cause, r.orReview(fillSeat, unreplaced), unreplaced...)
	}
	const action = "the operators must finish the membership change that they've already approved"
	return r.render(levelWarning, kind, cause, action, gone...)
}

// withoutLeavers removes the members that [report.diagnoseLeavers] or [Departure] covers from a finding. It returns
// false if that leaves no one to wait for.
func (r report) withoutLeavers(f finding) (finding, bool) {
	isChange := f.kind() == membership.WaitReconfiguration && r.TargetCommittee != nil
	needsEveryone := []string{membership.WaitTooFew, membership.WaitOverdue, replica.WaitUpgrade}
	if len(f.members) == 0 || (!isChange && !slices.Contains(needsEveryone, f.kind())) {
		return f, true
	}

	f.members = slices.DeleteFunc(f.members, func(id module.MemberID) bool {
		return r.isGone(id) || (id == r.Self && r.isSeatedLeaver() && f.kind() == membership.WaitTooFew)
	})
	f.stuckOn = slices.DeleteFunc(f.stuckOn, r.isGone)
	return f, len(f.members) > 0
}
