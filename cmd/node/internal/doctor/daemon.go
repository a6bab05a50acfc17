package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/protocols"
)

// maxPage is the API's largest page. It has room for all members.
const maxPage = 500

func memberName(id protocols.NodeID) string { return "members/" + peer.ID(id).String() }

func names(members []*pb.MemberRef) string {
	return strings.Join(protocols.Map(members, (*pb.MemberRef).GetDisplayName), ", ")
}

// askMembers reports how the daemon reaches the other members.
func (e *exam) askMembers(ctx context.Context) []Check {
	if role := e.status.Role; role == pb.Role_ROLE_DEPARTED || role == pb.Role_ROLE_OUTSIDER {
		seen := "this node is not in the federation; its role is " + enumText(role, "ROLE_")
		return append(ratePeering(e.status.Peering), skipped("members", seen))
	}
	list, err := e.Member.ListMembers(ctx, &pb.ListMembersRequest{PageSize: maxPage})
	if err != nil {
		return failed("members", err, readLog)
	}
	var checks []Check
	for _, m := range list.Members {
		if m.Reachability != pb.Member_REACHABILITY_SELF && m.Role != pb.Role_ROLE_DEPARTED {
			checks = append(checks, rateMember(m).about(m.DisplayName))
		}
	}
	checks = append(checks, rateQuorum(e.status))
	return slices.Concat(ratePeering(e.status.Peering), checks, newQuorumView(e.status, list.Members).rateDependence())
}

func rateMember(m *pb.Member) Check {
	const name = "member"
	switch m.Reachability {
	case pb.Member_REACHABILITY_DIRECT:
		return ok(name, "it answers within %v", round(m.RoundTrip.AsDuration()))
	case pb.Member_REACHABILITY_FORWARDED:
		return warning(name, "it answers only through "+names(m.Forwarders),
			"open the port in its firewall or yours and set announce, or add a seed node that runs 'frostfed relay'")
	case pb.Member_REACHABILITY_SILENT:
		return warning(name, "there is a connection or a route, but it does not answer",
			"ask its operator whether it hangs; if large packets get lost, set the sysctl net.ipv4.tcp_mtu_probing=1")
	case pb.Member_REACHABILITY_UNSPECIFIED, pb.Member_REACHABILITY_SELF, pb.Member_REACHABILITY_UNREACHABLE:
	}
	return warning(name, "there is neither a connection nor a route", "ask its operator to run 'frostfed doctor'")
}

// isSeated reports whether the node is a member of a founded federation, even if it has yet to catch up.
func isSeated(s *pb.Status) bool {
	isOld := func(w *pb.Wait) bool { return w.Reason == pb.Wait_REASON_OLD_STATE }
	return s.Ready || slices.ContainsFunc(s.Waits, isOld)
}

func rateQuorum(s *pb.Status) Check {
	const name = "members"
	reachable, t, n := s.Committee.GetReachableCount(), s.Committee.GetThreshold(), len(s.Committee.GetMembers())
	seen := fmt.Sprintf("%d of %d members are reachable, and %d are needed", reachable, n, t)
	switch {
	case reachable < t && !isSeated(s):
		return warning(name, seen, "wait until the other members have started")
	case reachable < t:
		return problem(name, seen, "check this machine's network, then ask the operators of the missing members")
	case reachable == t && int(t) < n:
		return warning(name, seen, "one more failure stops the federation: ask the operators of the missing members")
	}
	return ok(name, "%s", seen)
}

// checkLog tests whether a no-op of this member is committed to the log. Working connections alone do not prove that.
func (e *exam) checkLog(ctx context.Context) []Check {
	const name = "log"
	if !isSeated(e.status) {
		return []Check{skipped(name, "this node is not yet, or no longer, a member of a founded federation")}
	}
	timeout := e.Timeout * 2 / 3
	health, err := e.Member.CheckHealth(ctx, &pb.CheckHealthRequest{Timeout: durationpb.New(timeout)})
	switch {
	case err != nil:
		return failed(name, err, readLog)
	case health.Latency == nil:
		return []Check{problem(name, fmt.Sprintf("a no-op was not committed within %v", round(timeout)),
			"t members must be online and vote: see the findings about members and waits")}
	case !health.Healthy:
		return []Check{warning(name, "it advances, but this member does not vote", "see the findings about waits")}
	}
	return []Check{ok(name, "a no-op was committed within %v; the log has %d entries",
		round(health.Latency.AsDuration()), health.Status.GetLog().GetAppliedCount())}
}

// checkSpending reports whether the daemon can use its Bitcoin node, and which members have paused.
func (e *exam) checkSpending(ctx context.Context) (checks []Check) {
	const name = "spending"
	for _, p := range e.status.Pauses {
		seen, action := fmt.Sprintf("its operator has paused it: %q", p.Reason), "ask that operator why"
		if p.Member.GetName() == e.status.Self.GetName() {
			action = "'frostfed admin resume' ends the pause"
		}
		checks = append(checks, warning("pause", seen, action).about(p.Member.GetDisplayName()))
	}
	w, err := e.Member.GetWalletStatus(ctx, &pb.GetWalletStatusRequest{})
	if client.ErrorInfo(err).GetReason() == pb.ErrorInfo_REASON_NOT_IN_CHARTER {
		return checks
	} else if err != nil {
		return failed(name, err, readLog)
	}
	switch {
	case w.Hold == pb.WalletStatus_HOLD_UNKNOWN_SPEND:
		return append(checks, problem(name, w.HoldDescription, unknownSpend))
	case w.Node.GetFailure() != "":
		return append(checks, problem(name, "the daemon cannot use its Bitcoin node: "+w.Node.Failure, checkNode))
	case w.Hold == pb.WalletStatus_HOLD_PAUSED:
		return checks
	case w.Hold != pb.WalletStatus_HOLD_NONE:
		return append(checks, warning(name, w.HoldDescription, "wait until the node and the federation reach the tip"))
	}
	return append(checks, ok(name, "this member may spend; the federation has processed block %d", w.Height))
}

func (e *exam) checkEvidence(ctx context.Context) []Check {
	const name = "evidence"
	list, err := e.Member.ListEvidence(ctx, &pb.ListEvidenceRequest{PageSize: 1})
	if err != nil {
		return failed(name, err, readLog)
	} else if len(list.Evidence) > 0 {
		return []Check{warning(name, "this member holds proof that a member has cheated",
			"'frostfed member evidence' lists the proofs; see docs/trust/evidence.md")}
	}
	return []Check{ok(name, "this member holds no proof of cheating")}
}

// checkStatus reports the limits and the waits.
func (e *exam) checkStatus(context.Context) []Check {
	return slices.Concat(rateUsage(e.status.Usage), rateWaits(e.status.Waits))
}

// nearLimit is the share of a limit, in percent, from which there is a warning.
const nearLimit = 80

var limitActions = map[pb.Usage_Bound]string{
	pb.Usage_BOUND_MEMBERS:               "remove a member or an applicant before you admit another",
	pb.Usage_BOUND_KEYS:                  "retire unused keys with 'frostfed key retire'",
	pb.Usage_BOUND_OPEN_PROPOSALS:        endProposals,
	pb.Usage_BOUND_OPEN_PROPOSAL_BYTES:   endProposals,
	pb.Usage_BOUND_PROPOSAL_REQUEST_IDS:  "create fewer proposals: each ID is kept for a week, so batch the payouts",
	pb.Usage_BOUND_OPEN_SIGNING_REQUESTS: endRequests,
	pb.Usage_BOUND_OPEN_SIGNING_BYTES:    endRequests,
	pb.Usage_BOUND_UNCONFIRMED_PAYMENTS:  "see why the payments do not confirm with 'frostfed payout list'",
	pb.Usage_BOUND_UNPAID_ADDRESSES:      "raise the quota with 'frostfed wallet watch'",
	pb.Usage_BOUND_ADDRESSES_PER_BLOCK:   "wait for a block, or raise the lookahead with 'frostfed wallet watch'",
	pb.Usage_BOUND_DAILY_SAT:             "wait, or raise policy.daily_limit and run 'frostfed admin reload'",
}

const (
	endProposals = "have the other operators vote, or use 'frostfed proposal withdraw'"
	endRequests  = "'frostfed sign list' shows the open requests; check the members' validators"
)

func rateUsage(usage []*pb.Usage) (checks []Check) {
	for _, u := range usage {
		action := cmp.Or(limitActions[u.Bound], "run 'frostfed doctor' of the same release as the daemon")
		subject := enumText(u.Bound, "BOUND_")
		seen := fmt.Sprintf("%d of %d are in use", u.Used, u.Limit)
		switch {
		case u.Limit == 0:
		case u.Used >= u.Limit:
			checks = append(checks, problem("limit", seen, action).about(subject))
		case u.Used*100 >= u.Limit*nearLimit:
			checks = append(checks, warning("limit", seen, action).about(subject))
		}
	}
	if len(checks) == 0 {
		return []Check{ok("limits", "all %d are below %d%%", len(usage), nearLimit)}
	}
	return checks
}
