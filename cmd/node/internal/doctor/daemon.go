package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
)

func memberName(id protocols.NodeID) string { return "members/" + peer.ID(id).String() }

// askMembers reports how the daemon reaches the other members.
func (dc *doctorContext) askMembers(ctx context.Context) []Check {
	if role := dc.status.Role; role == pb.Role_ROLE_DEPARTED || role == pb.Role_ROLE_OUTSIDER {
		seen := "this node is not in the federation; its role is " + cli.EnumText(role, "ROLE_")
		return append(ratePeering(dc.status.Peering), skipped("members", seen))
	}

	list, err := dc.Member.ListMembers(ctx, &pb.ListMembersRequest{PageSize: cli.PageSize})
	if err != nil {
		return failed("members", err, readLog)
	}
	var checks []Check
	for _, m := range list.Members {
		isGone := slices.Contains(m.Causes, pb.Member_CAUSE_LEFT) && cli.IsOffline(m) // checkHealth reports it
		if m.Reachability != pb.Member_REACHABILITY_SELF && m.Role != pb.Role_ROLE_DEPARTED && !isGone {
			checks = append(checks, rateMember(m).about(m.DisplayName))
		}
	}
	dependence := newQuorumView(dc.status, list.Members).rateDependence()
	return slices.Concat(ratePeering(dc.status.Peering), checks, dependence)
}

func rateMember(m *pb.Member) Check {
	name := "member"
	if m.Spare {
		name = "spare"
	}

	switch m.Reachability {
	case pb.Member_REACHABILITY_DIRECT:
		return ok(name, "responds in %v", round(m.RoundTrip.AsDuration()))
	case pb.Member_REACHABILITY_FORWARDED:
		seen := "reached indirectly, through " + strings.Join(cli.DisplayNames(m.Forwarders), ", ")
		if m.Connection.GetPath() == pb.Connection_PATH_RELAYED {
			return warning(name, seen+", because its relayed connection stalled recently",
				"if this lasts well over ten minutes, add another seed node running 'frostfed relay'")
		}
		return warning(name, seen,
			"open the port in its firewall or yours and set announce, or add a seed node running 'frostfed relay'")
	case pb.Member_REACHABILITY_SILENT:
		return warning(name, "has a connection or route, but isn't responding",
			"ask its operator if it's hung; if large packets are being dropped, set sysctl net.ipv4.tcp_mtu_probing=1")
	case pb.Member_REACHABILITY_UNSPECIFIED, pb.Member_REACHABILITY_SELF, pb.Member_REACHABILITY_UNREACHABLE:
	}

	seen := "no connection or route"
	if card, err := membership.ParseCard(m.Card); err == nil && len(card.Addrs) > 0 {
		seen += "; its card lists " + strings.Join(card.Addrs, " ")
	}

	action := "ask its operator if the daemon is running and listening there; if it has moved, add " +
		"ADDRESS/p2p/" + cli.IDOf(m.Name) + " to the seeds setting"
	if cause := m.Connection.GetLastError(); cause != "" {
		seen += "; last error: " + cause
		action = "look up the error in docs/operations/network.md, or " + action
	}
	return warning(name, seen, action)
}

// checkHealth reports the member's own diagnoses. If the member looks healthy, it's first asked to probe the log.
func (dc *doctorContext) checkHealth(ctx context.Context) []Check {
	health := &pb.CheckHealthResponse{Status: dc.status}
	if dc.status.Healthy {
		var err error
		health, err = dc.Member.CheckHealth(ctx, &pb.CheckHealthRequest{Timeout: durationpb.New(dc.Timeout * 2 / 3)})
		if err != nil {
			return failed("health", err, readLog)
		}
	}

	// Leave missing backups to checkBackup, which also works without the daemon.
	isNoBackup := func(d *pb.Diagnosis) bool { return d.Kind == "no_backup" }
	diagnoses := slices.DeleteFunc(slices.Clone(health.Status.GetDiagnoses()), isNoBackup)
	if len(diagnoses) == 0 {
		return []Check{ok("health", "the node is healthy")}
	}
	return xslices.Map(diagnoses, rateDiagnosis)
}

// checkSubmissions warns about restarting, which many other checks recommend, while that could lose a submission.
func (dc *doctorContext) checkSubmissions(context.Context) []Check {
	waiting := len(dc.status.Submissions) + int(dc.status.OmittedSubmissionCount)
	if waiting == 0 {
		return nil
	}
	return []Check{warning("submissions", fmt.Sprintf("%d not in the log yet, and a restart may drop them", waiting),
		"if you restart the daemon before the log resumes, repeat the ones that 'frostfed status' lists now")}
}

func rateDiagnosis(d *pb.Diagnosis) Check {
	c := Check{
		Name:    "health",
		Verdict: Verdict(cli.EnumText(d.Level, "LEVEL_")),
		Seen:    d.Cause,
		Action:  d.Action,
		Detail:  d.Detail,
		Steps:   d.Steps,
	}
	switch d.Kind {
	case chainstate.WaitNode:
		c.repeats = "bitcoin node"
	case "recovery_copy":
		c.repeats = "recovery copy"
	}
	return c
}

func (dc *doctorContext) checkEvidence(ctx context.Context) []Check {
	const name = "evidence"
	list, err := dc.Member.ListEvidence(ctx, &pb.ListEvidenceRequest{PageSize: 1})
	if err != nil {
		return failed(name, err, readLog)
	}
	if len(list.Evidence) > 0 {
		return []Check{warning(name, "this node has evidence against a member",
			"list it with 'frostfed member evidence'; see docs/security/evidence.md")}
	}
	return []Check{ok(name, "no evidence of misbehavior")}
}

func (dc *doctorContext) checkLimits(context.Context) []Check { return rateUsage(dc.status.Usage) }

// nearLimit is the percentage of a limit at which we start warning.
const nearLimit = 80

var limitActions = map[pb.Usage_Bound]string{
	pb.Usage_BOUND_MEMBERS:               "remove a member or pending member before admitting another",
	pb.Usage_BOUND_KEYS:                  "retire unused keys with 'frostfed key retire NAME'",
	pb.Usage_BOUND_OPEN_PROPOSALS:        endProposals,
	pb.Usage_BOUND_OPEN_PROPOSAL_BYTES:   endProposals,
	pb.Usage_BOUND_PROPOSAL_REQUEST_IDS:  "batch payouts to create fewer proposals; each ID is kept for a week",
	pb.Usage_BOUND_OPEN_SIGNING_REQUESTS: endRequests,
	pb.Usage_BOUND_OPEN_SIGNING_BYTES:    endRequests,
	pb.Usage_BOUND_UNCONFIRMED_PAYMENTS:  "run 'frostfed payout list' to see why payments aren't confirming",
	pb.Usage_BOUND_UNPAID_ADDRESSES:      "raise the quota with 'frostfed wallet watch --unpaid NUMBER'",
	pb.Usage_BOUND_ADDRESSES_PER_BLOCK:   "wait for a block, or run 'frostfed wallet watch --gap-limit NUMBER'",
	pb.Usage_BOUND_DAILY_SAT:             "wait, or raise policy.daily_limit and run 'frostfed admin reload'",
}

const (
	endProposals = "have the other operators vote, or use 'frostfed proposal withdraw NUMBER'"
	endRequests  = "list open requests with 'frostfed sign list', and check the members' validators"
)

func rateUsage(usage []*pb.Usage) []Check {
	var checks []Check
	for _, u := range usage {
		if u.Limit == 0 {
			continue
		}

		action := cmp.Or(limitActions[u.Bound], "run 'frostfed doctor' from the same release as the daemon")
		subject := cli.EnumText(u.Bound, "BOUND_")
		seen := fmt.Sprintf("%d of %d in use", u.Used, u.Limit)
		switch {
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
