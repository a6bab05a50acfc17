package diagnosis

import (
	"maps"
	"slices"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file covers the members that report an outage of their Bitcoin node (spec chain-13). A payout needs t members to
// sign it, and t members to keep the state near the tip of the chain. These needn't be the same members: a paused
// member still votes for blocks, and one whose node is merely behind still signs.

// hasOutage reports whether a member's outage counts. Reports are ignored while this node is unhealthy, so that another
// member can't change the reason given for that.
func (r report) hasOutage(p member.Peer) bool {
	return r.isHealthy() && p.Connected && p.Outage != member.NoOutage
}

// payers counts the members that can vote for spends and sign them.
func (r report) payers() int {
	return xslices.Count(r.Members, func(p member.Peer) bool {
		return p.Connected && !p.Paused && p.Outage != member.NodeUnusable
	})
}

// followers counts the members that can vote for the next block.
func (r report) followers() int {
	return xslices.Count(r.Members, func(p member.Peer) bool { return p.Connected && p.Outage == member.NoOutage })
}

// outageShortage describes what too few members can do because of outages. It returns false if enough remain, or if
// pauses would stop payouts anyway.
func (r report) outageShortage() (string, bool) {
	t := r.Committee.Threshold()
	switch {
	case !slices.ContainsFunc(r.Members, r.hasOutage):
		return "", false
	case r.payers() < t && r.signers() >= t:
		return "too few members can pay", true
	case r.followers() < t:
		return "too few members can follow the chain", true
	}
	return "", false
}

// isShortOfMembers reports whether pauses or outages are already stopping some work, in which case it would be
// misleading to warn about what one more failure would do.
func (r report) isShortOfMembers() bool {
	_, isShort := r.outageShortage()
	return isShort || r.signers() < r.signingThreshold()
}

// diagnoseWaitsAndOutages diagnoses the waits, but names an outage instead of the delays that it causes.
func (r report) diagnoseWaitsAndOutages() []Diagnosis {
	failing := r.membersWhere(r.hasOutage)
	if len(failing) == 0 {
		return r.diagnoseWaits(remedies, r.Stuck)
	}

	rest := r.withoutOutageEffects(failing)
	all := rest.diagnoseWaits(remedies, rest.Stuck)

	// One of the waits already says what's wrong with this member's own node.
	others := slices.DeleteFunc(failing, func(id module.MemberID) bool { return id == r.Self })
	i := slices.IndexFunc(all, func(d Diagnosis) bool { return slices.Contains(ownOutages, WaitReason(d.Kind)) })
	if len(others) > 0 {
		i = len(all)
		all = append(all, r.diagnoseOutages(others))
	}

	if shortage, isShort := r.outageShortage(); isShort && i >= 0 {
		all[i].Level = levelProblem
		all[i].Cause += ", and " + shortage
	}
	return all
}

// diagnoseOutages warns about other members' Bitcoin nodes.
func (r report) diagnoseOutages(members []module.MemberID) Diagnosis {
	cause := "{members}'s Bitcoin node is down or out of sync"
	if len(members) > 1 {
		cause = "the Bitcoin nodes of {members} are down or out of sync"
	}
	if min(r.payers(), r.followers()) == r.Committee.Threshold() {
		cause += ", and one more failure will halt payouts"
	}
	return r.render(levelWarning, "member_bitcoin_node", cause, askDoctor, members...)
}

var (
	// ownOutages are the waits that describe an outage of this member's own node.
	ownOutages = []pb.Wait_Reason{
		pb.Wait_REASON_BITCOIN_NODE, pb.Wait_REASON_DEEP_REORGANIZATION, pb.Wait_REASON_NODE_BEHIND,
		pb.Wait_REASON_CHAIN_FORK,
	}

	// outageEffects are the waits that an outage can prolong.
	outageEffects = []pb.Wait_Reason{
		pb.Wait_REASON_CHAIN_BEHIND, pb.Wait_REASON_FEE_REPORTS, pb.Wait_REASON_IMPORT, pb.Wait_REASON_SIGNATURE,
		pb.Wait_REASON_SIGNERS,
	}
)

// withoutOutageEffects returns a copy of the report without the delays that the outages explain. They only explain a
// delay if they leave too few members, and if it's just failing and absent members that are holding things up.
// Otherwise, a faulty member could report an outage to hide a delay that it's causing, or to leave others with the
// blame.
func (r report) withoutOutageEffects(failing []module.MemberID) report {
	explained := slices.Concat(failing, r.membersWhere(isAbsent))
	isUnexplained := func(id module.MemberID) bool { return !slices.Contains(explained, id) }
	_, isShort := r.outageShortage()

	rest := r
	rest.Waits = nil
	rest.Stuck = make(map[string][]module.MemberID)
	maps.Copy(rest.Stuck, r.Stuck)
	for _, w := range r.Waits {
		isExplained := isShort && !slices.ContainsFunc(r.Stuck[w.Reason], isUnexplained)
		switch reason := WaitReason(w.Reason); {
		case slices.Contains(ownOutages, reason) && slices.Contains(failing, r.Self):
			rest.Stuck[w.Reason] = []module.MemberID{r.Self} // the others are already asking this operator to act
		case slices.Contains(outageEffects, reason) && isExplained:
			delete(rest.Stuck, w.Reason)
			if !slices.ContainsFunc(w.Members, isUnexplained) {
				continue // its remedy would say that no action is needed
			}
		}
		rest.Waits = append(rest.Waits, w)
	}
	return rest
}
