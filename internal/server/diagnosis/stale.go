package diagnosis

import (
	"slices"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/member"
)

// chainReasons are the waits that can mean that the state's last block isn't the tip of the Bitcoin chain.
var chainReasons = []pb.Wait_Reason{
	pb.Wait_REASON_BITCOIN_NODE, pb.Wait_REASON_DEEP_REORGANIZATION, pb.Wait_REASON_NODE_BEHIND,
	pb.Wait_REASON_CHAIN_BEHIND,
}

// StaleWarning returns the reason that the member's state may be out of date, or "" if it's following both the log and
// the Bitcoin chain (spec replica-10). It uses the same diagnoses as [Of], so it can't contradict the status. However,
// it ignores reported outages (spec chain-13), so it may name a delay where [Of] names the outage behind it.
func StaleWarning(facts member.Report) string {
	r := report{facts}
	if fork := r.diagnoseFork(); len(fork) > 0 {
		return fork[0].Cause
	}
	if halt, ok := r.diagnoseHalt(); ok {
		return halt.Cause
	}
	if r.Log.Stopped != nil {
		return stoppedCause
	}

	// A pending member or spare can fail its health check for reasons that don't keep it from following the log.
	if !r.isHealthy() && r.Role != member.RolePending {
		return handoverCause
	}

	// It's normal for the state to be a block or two behind for a moment.
	for _, d := range r.diagnoseWaits(remedies, r.Stuck) {
		if slices.Contains(chainReasons, WaitReason(d.Kind)) && (r.IsChainBehind || d.Level == levelProblem) {
			return d.Cause
		}
	}
	return ""
}
