package diagnosis

import (
	"fmt"
	"slices"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// Operators can replace a member that blocks any other step of a reconfiguration, but the dealings have to come from t
// members of the current committee (spec keys-3). A quorum doesn't guarantee that many, because a member that was
// caught dealing a bad share still votes but can't deal again (spec keys-4).

const dealersGuide = "'Too few members can reshare' in docs/operations/recover.md"

// dealerRemedy returns the remedy for a reconfiguration that doesn't get enough dealings, or false if it may still get
// them without anyone's help. stuck is as for [report.diagnoseWaits].
func (r report) dealerRemedy(stuck map[string][]module.MemberID) (remedy, bool) {
	missing := r.MissingDealings
	if missing.IsImpossible() {
		const cause = "a key ceremony can never finish, because too many members were caught dealing bad shares"
		action := "the operators must move to a new federation; follow " + dealersGuide
		return when(levelProblem, cause, action, pb.Wait_REASON_DEALINGS), true
	}

	late := stuck[keys.WaitDealings]
	if missing.IsPossibleWithout(late) {
		return remedy{}, false
	}

	overdue, _ := r.wait(membership.WaitOverdue) // if there's no such wait, Members is empty
	failed := r.membersWhere(func(p member.Peer) bool {
		return slices.Contains(late, p.ID) && (isAbsent(p) || slices.Contains(overdue.Members, p.ID))
	})
	level := levelProblem
	if missing.IsPossibleWithout(failed) {
		level = levelWarning // enough of them are online, and they may just be slow
	}

	cause := "a key ceremony can't finish without {members}"
	if missing.Count < len(missing.Dealers) {
		cause = fmt.Sprintf("a key ceremony can't finish without at least %d of {members}", missing.Count)
	}
	action := steps(
		startDaemon,
		"replacing or removing members won't help, because only current members can reshare the keys",
		"if a member is lost, follow "+dealersGuide,
	)
	return when(level, cause, action, pb.Wait_REASON_DEALINGS), true
}

// isBlockedByDealers reports whether a reconfiguration is blocked by dealers that are convicted, offline or overdue.
func (r report) isBlockedByDealers(stuck map[string][]module.MemberID) bool {
	remedy, ok := r.dealerRemedy(stuck)
	return ok && remedy.level == levelProblem
}

// LacksDealers reports whether a membership change or rotation would stall for lack of dealings. Either one discards
// the running ceremony's dealings, so it can doom a ceremony that would have finished.
func LacksDealers(r member.Report) bool {
	late := r.Stuck[keys.WaitDealings]
	if len(r.ConvictedDealers) == 0 {
		return !r.MissingDealings.IsPossibleWithout(late) // absences alone are diagnosed as a lost quorum
	}

	unable := slices.Concat(late, r.ConvictedDealers)
	canDeal := func(p member.Peer) bool { return p.Connected && !slices.Contains(unable, p.ID) }
	return xslices.Count(r.Members, canDeal) < r.Committee.Threshold()
}

// restarts lists the remedies that recommend a membership change or rotation. If [LacksDealers], they say noRestart.
var restarts = []string{membership.WaitOverdue, membership.WaitTooFew, membership.WaitProofTooLarge, keys.WaitEchoes}

const noRestart = "don't change the members or rotate yet, because too few members are able to reshare the keys" +
	stepSeparator + "if this persists, follow " + dealersGuide
