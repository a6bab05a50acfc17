package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// A finding combines a remedy with information from the matching waits.
type finding struct {
	remedy
	members []module.MemberID // members being waited for; may contain duplicates
	stuckOn []module.MemberID // members that have been blocking for too long; may contain duplicates
	details []string          // one per wait
}

// diagnoseWaits returns a diagnosis for each remedy in table that has matching waits. stuck is Report.Stuck, or nil to
// avoid blaming anyone for a delay.
func (r report) diagnoseWaits(table []remedy, stuck map[string][]module.MemberID) []Diagnosis {
	var all []Diagnosis
	for _, remedy := range table {
		f, isRelevant := r.withoutLeavers(r.gather(remedy, stuck))
		if !isRelevant || len(f.details) == 0 || r.isSuperseded(f, stuck) {
			continue
		}

		f = r.adapt(f, stuck)
		slices.Sort(f.members)
		d := r.render(f.level, f.kind(), f.cause, f.action, slices.Compact(f.members)...)
		d.Detail = strings.Join(f.details, "; ")
		all = append(all, d)
	}
	return all
}

// gather collects the wait reasons that match a remedy.
func (r report) gather(remedy remedy, stuck map[string][]module.MemberID) finding {
	f := finding{remedy: remedy}
	for _, w := range r.Waits {
		if slices.Contains(remedy.reasons, WaitReason(w.Reason)) && !r.isExplainedByNewKey(w.Reason) {
			f.members = append(f.members, w.Members...)
			f.stuckOn = append(f.stuckOn, stuck[w.Reason]...)
			f.details = append(f.details, detail(w.Wait))
		}
	}
	return f
}

// isStuck reports whether the remedy's stuck variant applies.
func (f finding) isStuck() bool { return len(f.stuckOn) > 0 && f.stuck != nil }

// isSuperseded reports whether a finding would repeat or contradict another diagnosis.
func (r report) isSuperseded(f finding, stuck map[string][]module.MemberID) bool {
	switch {
	case f.reasons[0] == pb.Wait_REASON_DEPOSIT_MISSING:
		// Don't tell anyone to pay a deposit while the members have the wrong refund address. A restored spare
		// shouldn't pay either, because it will never be promoted.
		return slices.ContainsFunc(r.Waits, func(w member.Wait) bool {
			return WaitReason(w.Reason) == pb.Wait_REASON_REFUND_ADDRESS || w.Reason == membership.WaitSpareRestored
		})

	case (f.kind() == membership.WaitTooFew || f.kind() == membership.WaitOverdue) && r.isBlockedByDealers(stuck):
		// These would recommend a replacement, which can't finish until enough members deal.
		return true

	case f.kind() == membership.WaitOverdue:
		// Replacing a member takes a quorum, and the advice for the quorum already asks for these members to start.
		// If the halt is only a warning, this stays, because alerts depend on there being a problem.
		halt, _ := r.diagnoseHalt() // if there's no halt, Kind is empty
		isOther := func(id module.MemberID) bool { return !slices.Contains(halt.Members, id) }
		return halt.Kind == replica.WaitQuorum && halt.Level == levelProblem && !slices.ContainsFunc(f.members, isOther)

	case f.kind() == membership.WaitReconfiguration:
		// This remedy would say that no action is needed, but a ceremony with stuck echoes has to be restarted.
		return len(f.stuckOn) == 0 && len(stuck[keys.WaitEchoes]) > 0 && !r.isBlockedByDealers(stuck)

	case f.kind() == membership.WaitSpare:
		// If this node is the spare, diagnoseSpare says what to do.
		return slices.Contains(f.members, r.Self)

	case f.kind() == signer.WaitRetry:
		return r.Disk.IsBlocking // An approval that can't be recorded is retried too, but the validator isn't at fault.

	case f.reasons[0] == pb.Wait_REASON_SIGNERS && !f.isStuck():
		isPaused := func(p member.Peer) bool { return p.Paused && slices.Contains(f.members, p.ID) }
		if r.signers() < r.signingThreshold() && slices.ContainsFunc(r.Members, isPaused) {
			return true // This remedy would say that no action is needed, but someone has to resume.
		}

		// On the proposer, the diagnosis for missing approvals may already list all of these members.
		approvals, isProposer := r.wait(signer.WaitApprovals)
		isOther := func(id module.MemberID) bool { return !slices.Contains(approvals.Members, id) }
		return isProposer && !slices.ContainsFunc(f.members, isOther)
	}
	return false
}

// adapt tailors a finding's generic advice to the rest of the report.
func (r report) adapt(f finding, stuck map[string][]module.MemberID) finding {
	forDealers, needsDealers := r.dealerRemedy(stuck)
	switch {
	case f.kind() == membership.WaitReconfiguration && needsDealers:
		f.remedy = forDealers
		f.members = slices.Clone(r.MissingDealings.Dealers)

	case f.isStuck():
		f.remedy = *f.stuck
		f.members = f.stuckOn

	case f.kind() == membership.WaitReconfiguration:
		// A reconfiguration needs everyone, so blame the offline nodes. The others it's waiting for are just slower.
		if absent := absentAmong(slices.Concat(r.Members, r.PendingMembers), f.members); len(absent) > 0 {
			f.action = startDaemon
			f.members = absent
		}

	case f.reasons[0] == pb.Wait_REASON_SIGNERS:
		_, isProposer := r.wait(signer.WaitApprovals)
		_, hasAnswered := r.wait(signer.WaitProposer)
		if isProposer || hasAnswered {
			f.action = "no action needed, except by operators whose 'frostfed status' lists a request waiting for them"
		}

	case f.kind() == replica.WaitVotes:
		// The wait reasons cover all open proposals, but the cause only describes the one closest to passing.
		if len(r.MissingVoters) > 0 {
			f.members = slices.Clone(r.MissingVoters)
		}
		f.cause = r.votesCause()
		f.action = r.askOnline(f.action, f.members)

	case f.kind() == membership.WaitTooFew:
		f.action = r.orReview(f.action, f.members)

	case f.kind() == membership.WaitOverdue:
		f.action = steps(contactFirst, r.orReview(considerReplacing, f.members))

	case f.kind() == signer.WaitApprovals:
		f.action = r.askOnline(f.action, f.members)
		unable := r.membersWhere(func(p member.Peer) bool { // Pauses have their own diagnosis.
			return p.Connected && !p.Paused && slices.Contains(f.members, p.ID) && slices.Contains(r.Unavailable, p.ID)
		})
		if len(unable) > 0 {
			f.level = levelWarning
			f.cause = "{members} can't approve a signing request for a local reason, such as disk space"
			f.action = "{operators} must run 'frostfed status'; 'frostfed sign show ID' has each member's reason"
			f.members = unable
		}

	case f.kind() == signer.WaitLimit && r.Disk.Until != "":
		f.cause = "this node is running out of disk space for signing requests"
		if r.Disk.IsBlocking {
			f.level = levelProblem
			f.cause = "this node's disk is keeping it from approving signing requests"
		}
		f.action = "free up disk space, or rotate or repair approvals.jsonl; " +
			"see 'FrostfedSigningLimit' in docs/operations/monitoring.md"
	}

	if slices.Contains(restarts, f.kind()) && LacksDealers(r.Report) {
		f.action = noRestart
	}
	return f
}

func (r report) votesCause() string {
	if r.MissingVotes > 1 {
		return fmt.Sprintf("a proposal needs %d more approvals", r.MissingVotes)
	}
	return oneMoreApproval
}

// askOnline addresses an action to just the online members, since the others can't see the request.
func (r report) askOnline(action string, members []module.MemberID) string {
	online := r.membersWhere(func(p member.Peer) bool { return p.Connected && slices.Contains(members, p.ID) })
	if len(online) == 0 && len(members) > 0 {
		return startDaemon
	}
	return strings.ReplaceAll(action, "{operators}", r.operators(online))
}

// detail describes a wait reason for Diagnosis.Detail.
func detail(w module.Wait) string {
	if w.Subject == "" {
		return "until " + w.Until
	}
	return "for " + w.Subject + ", until " + w.Until
}
