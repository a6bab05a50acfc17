package diagnosis

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/protocols"
)

// KindNewKey is the kind of the diagnosis for an application key that has been approved but doesn't exist yet.
const KindNewKey = "new_key"

// diagnoseNewKey says whether the next application key will be created without its missing members (spec keys-12), and
// what the operators must do if it won't.
func (r report) diagnoseNewKey() []Diagnosis {
	p := r.NewKey
	switch {
	case p == nil:
		return nil
	case p.IsBlocked():
		return []Diagnosis{r.diagnoseBlockedKey(*p)}
	case p.AwaitsChange:
		return []Diagnosis{r.diagnoseQueuedKey(*p)}
	case p.CanSkip():
		return []Diagnosis{r.diagnoseAdvancingKey(*p)}
	}
	return nil // the remedies for other ceremonies apply
}

// diagnoseAdvancingKey describes a key that the members can finish on their own.
func (r report) diagnoseAdvancingKey(p keys.Progress) Diagnosis {
	var cause string
	switch {
	case len(p.Skipped) > 0:
		cause = fmt.Sprintf("key %q has skipped %s (skipped members still get shares)", p.Name, r.list(p.Skipped))
		if len(p.Late) > 0 {
			cause += ", and is waiting for {members}"
		}
	case len(p.Late) > 0:
		cause = fmt.Sprintf("key %q is waiting for {members}", p.Name)
	default:
		cause = fmt.Sprintf("key %q is being created", p.Name)
	}

	_, lacksEchoes := r.wait(keys.WaitEchoes)
	action := notYet
	switch {
	case len(p.Late) > 0:
		action = "no action needed; the others will start creating it without {members} " + p.When() +
			", but skipped members still get shares"
	case lacksEchoes && p.RestartIn != protocols.Never:
		action = "no action needed; a restore is holding it up, so it will restart " + p.When()
	}
	return r.render(levelOK, KindNewKey, cause, action, p.Late...)
}

// diagnoseQueuedKey describes a key that's waiting for a reconfiguration whose participants are all online.
func (r report) diagnoseQueuedKey(p keys.Progress) Diagnosis {
	cause := fmt.Sprintf("key %q is waiting for a membership change or rotation", p.Name)
	if r.isCeremonyHeldUp() {
		return r.render(levelWarning, KindNewKey, cause+" that has stalled",
			"the operators must follow the advice for the key ceremony in 'frostfed status'")
	}
	return r.render(levelOK, KindNewKey, cause, notYet)
}

// diagnoseBlockedKey describes a key that can't be created until some of the missing members return.
func (r report) diagnoseBlockedKey(p keys.Progress) Diagnosis {
	var cause string
	switch {
	case p.AwaitsChange:
		cause = fmt.Sprintf("key %q is waiting for a membership change or rotation that needs {members}", p.Name)
	case p.MaxSkipped == 0:
		cause = fmt.Sprintf("key %q needs {members}, because a committee of two can't skip a member", p.Name)
	default:
		cause = fmt.Sprintf("key %q is missing {members}, but can only skip %d of them", p.Name, p.MaxSkipped)
	}

	if expected := slices.DeleteFunc(slices.Clone(p.Missing), r.isVacant); len(expected) == 0 && r.isHealthy() {
		return r.adviseOnSeats(KindNewKey, cause, p.Missing)
	}

	// Replacing members takes a quorum of the others and enough dealings from them. It can't finish while any member
	// that stays is missing.
	action := r.reconnectAdvice(p.Missing)
	seated := r.membersWhere(func(m member.Peer) bool { return slices.Contains(p.Missing, m.ID) })
	lost := r.membersWhere(func(m member.Peer) bool { return isAbsent(m) || slices.Contains(seated, m.ID) })
	hasQuorum := len(r.Members)-len(lost) >= r.Committee.Threshold()
	if len(seated) > 0 && hasQuorum && r.MissingDealings.IsPossibleWithout(lost) && !LacksDealers(r.Report) {
		action = steps(action, r.orReview("if a member is gone for good, the operators must run {replace}", seated))
	}
	return r.render(levelWarning, KindNewKey, cause, action, p.Missing...)
}

// isExplainedByNewKey reports whether diagnoseNewKey takes the place of the usual remedy for a wait reason.
func (r report) isExplainedByNewKey(reason string) bool {
	p := r.NewKey
	if p == nil || p.AwaitsChange || (!p.CanSkip() && !p.IsBlocked()) {
		return false
	}

	switch reason {
	case keys.WaitGeneration, keys.WaitEchoes, keys.WaitDealings, keys.WaitAcks:
		return true
	case keys.WaitTranscript:
		return len(r.Stuck[reason]) == 0 // nobody is skipped for withholding a vote
	}
	return false
}
