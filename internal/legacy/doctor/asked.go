package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/legacy/api"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
)

// asked looks at the others and at the keys through the daemon.
func (s *subject) asked(ctx context.Context) []Check {
	var old []Check
	if s.bonded() {
		res, err := s.Client.GetMembership(ctx, connect.NewRequest(&v1.GetMembershipRequest{}))
		if err == nil && res.Msg.Role == string(federation.RoleOutsider) {
			return append(judgeAbstentions(res.Msg.Abstentions),
				skipped("members", "this node is no longer a member; 'frostfed epoch' shows since when, and what happened to its bond"))
		}
		if err == nil {
			old = append(judgeAbstentions(res.Msg.Abstentions), judgeLost(res.Msg.Lost, res.Msg.Waiting, res.Msg.Small))
		}
	}
	out := []Check{reachCheck(s.status)}
	var members []*v1.MemberStatus
	if res, err := s.Client.ListMembers(ctx, connect.NewRequest(&v1.ListMembersRequest{})); err != nil {
		out = append(out, explained("members", err, "read the log of the daemon"))
	} else {
		members = res.Msg.Members
		out = append(out, s.judgeLinks(res.Msg)...)
	}
	if res, err := s.Client.ProbeMembers(ctx, connect.NewRequest(&v1.ProbeMembersRequest{})); err != nil {
		out = append(out, explained("clock", err, "read the log of the daemon").about("members"))
	} else {
		out = append(out, judgeClocks(res.Msg.Members))
	}
	if res, err := s.Client.ListKeys(ctx, connect.NewRequest(&v1.ListKeysRequest{})); err != nil {
		out = append(out, explained("keys", err, "read the log of the daemon"))
	} else {
		out = append(out, judgeKeys(res.Msg.Keys, s.bonded())...)
	}
	if res, err := s.Client.GetPool(ctx, connect.NewRequest(&v1.GetPoolRequest{})); err == nil && len(res.Msg.Coins) > 0 {
		out = append(out, judgePool(res.Msg, s.status.GetTip().GetHeight())...)
		out = append(out, judgePoolNodes(members, int(res.Msg.T))...)
	}
	if res, err := s.Client.ListPayoutLists(ctx, connect.NewRequest(&v1.ListPayoutListsRequest{})); err != nil {
		out = append(out, explained("lists", err, "read the log of the daemon"))
	} else {
		out = append(out, judgeLists(res.Msg.Lists)...)
	}
	if res, err := s.Client.ListEvidence(ctx, connect.NewRequest(&v1.ListEvidenceRequest{})); err != nil {
		out = append(out, explained("conduct", err, "read the log of the daemon"))
	} else {
		out = append(out, judgeConduct(res.Msg))
	}
	return append(append(out, old...), s.readiness())
}

// judgeLists names the payout lists that wait for the operator since a restore. Those that it removed itself are gone.
func judgeLists(lists []*v1.PayoutList) (out []Check) {
	for _, l := range lists {
		if l.State == v1.RequestState_REQUEST_STATE_WITHDRAWN {
			out = append(out, warning("lists", "a restore took back this member's consent to this payout list",
				"if it is to be paid, add its newest version again, with the same reference; else remove it").about(cmp.Or(l.Reference, l.Id)))
		}
	}
	return out
}

// judgeAbstentions names the past epochs that may be unable to move their coins without the vote of this node.
func judgeAbstentions(epochs []uint32) []Check {
	return protocols.Map(epochs, func(number uint32) Check {
		return problem("old epoch", fmt.Sprintf("the members of epoch %d have coins to move, and this node does not vote, since its database may lack votes that it cast", number),
			"if this lasts, make sure that no other process runs with this identity, then run 'frostfed vouch --yes'")
	})
}

// judgeLost counts coins that somebody paid to addresses of past epochs, and that are lost or will be.
func judgeLost(lost, waiting, small []*v1.CoinLost) Check {
	const name = "old addresses"
	if len(waiting) > 0 {
		return problem(name, fmt.Sprintf("%d coins of past epochs are not moved yet, the first one %s of epoch %d; nobody can spend them when the next epoch begins",
			len(waiting), waiting[0].Outpoint, waiting[0].Epoch), "start the members of that epoch that are away, also those that left, and ask them to run 'frostfed doctor'")
	}
	if len(lost) == 0 && len(small) > 0 {
		return ok(name, "%d coins of past epochs are worth less than the fee to move them, the first one %s of epoch %d; they wait for lower fees",
			len(small), small[0].Outpoint, small[0].Epoch)
	}
	if len(lost) == 0 {
		return ok(name, "no coin at an address of a past epoch is lost or overdue")
	}
	last := lost[len(lost)-1]
	return problem(name, fmt.Sprintf("%d coins came too late to addresses of past epochs in two weeks, the last one in block %d: %s to epoch %d; nobody can spend them",
		len(lost), last.Height, last.Outpoint, last.Epoch), "find out who pays there, and give them a new address with 'frostfed address new'")
}

// bonded reports whether members come and go.
func (s *subject) bonded() bool { return s.charter != nil && s.charter.Terms != nil }

// judgeLinks goes by what the daemon sees of seeds and members.
func (s *subject) judgeLinks(res *v1.ListMembersResponse) (out []Check) {
	reached := protocols.Count(res.Members, func(m *v1.MemberStatus) bool { return !m.Self && m.Up })
	for _, seed := range res.Seeds {
		if !slices.ContainsFunc(res.Members, func(m *v1.MemberStatus) bool { return m.Member.GetPeerId() == seed.PeerId }) {
			out = append(out, seedCheck(seed, reached > 0))
		}
	}
	own, differ := "", []string(nil)
	for _, m := range res.Members {
		if m.Self {
			own = m.Version
			continue
		}
		out = append(out, memberCheck(m, s.unborn()))
	}
	for _, m := range res.Members {
		// A version that speaks other channels says so only to libp2p: its messages are not understood.
		agent, _ := api.ReadAgent(m.Agent)
		version := cmp.Or(m.Version, agent)
		if !m.Self && m.Up && version != "" && version != own {
			differ = append(differ, memberName(m.Member)+" "+version)
		}
	}
	st := s.status
	seen := fmt.Sprintf("%d of %d members are connected, this one included; %d must sign", st.Connected, st.N, st.T)
	needed := max(st.T, int32(protocols.EchoQuorum(int(st.N))))
	if needed > st.T {
		seen += fmt.Sprintf(", and payments need %d", needed)
	}
	switch {
	case st.Connected < needed && s.unborn():
		out = append(out, warning("members", seen, "wait until the others have started; 'frostfed peers' shows who has not"))
	case st.Connected < needed:
		out = append(out, problem("members", seen, "ask the operators of those that are away; see why above"))
	case st.Connected < st.N && st.Connected == needed:
		out = append(out, warning("members", seen, "if one more member goes offline nothing can be paid: ask the operators of those that are away"))
	default:
		out = append(out, ok("members", "%s", seen))
	}
	switch {
	case len(differ) > 0:
		out = append(out, differing(own, differ))
	case reached == 0:
		out = append(out, skipped("versions", "no other member is connected"))
	default:
		out = append(out, ok("versions", "all members that are connected run %s", own))
	}
	return out
}

// unborn reports whether the federation has no key yet. Only then some members may never have run: they make keys together.
func (s *subject) unborn() bool { return s.status.ActiveKeys == 0 }

// reachCheck says how others come to this member.
func reachCheck(st *v1.GetStatusResponse) Check {
	const name = "reachability"
	switch {
	case st.Public && st.Reachability == string(p2p.ReachPublic):
		return ok(name, "public, by the configuration")
	case st.Public && len(st.UnreachableAddrs) > 0:
		return ok(name, "public: other nodes dialed %s, and could not dial %s", strings.Join(st.ReachableAddrs, " "), strings.Join(st.UnreachableAddrs, " "))
	case st.Public:
		return ok(name, "public: other nodes dialed %s", strings.Join(st.ReachableAddrs, " "))
	case len(st.Relays) > 0:
		return ok(name, "private, reached through %s", strings.Join(protocols.Map(st.Relays, memberName), " and "))
	case st.N > 1 && st.Connected == st.N:
		return ok(name, "all members are connected; for others there is no confirmed public address and no relay reservation")
	case st.Reachability == string(p2p.ReachAuto) && len(st.UnreachableAddrs) > 0:
		return warning(name, "other nodes could not dial "+strings.Join(st.UnreachableAddrs, " ")+", and this member has no relay reservation",
			"look at the firewall, forward the port and set announce, or name seeds that relay")
	case st.Reachability == string(p2p.ReachAuto):
		return warning(name, "not reachable: no confirmed public address and no relay reservation",
			"forward the port and set announce, or name seeds that relay; if all members are in one network, set reachability = \"public\" and lan = true")
	}
	return warning(name, "not reachable: it is private and has no relay reservation", "name seeds that relay, e.g. nodes that run 'frostfed bootstrap'")
}

// seedName is the peer ID or, of a name in DNS that nobody answers for, the name.
func seedName(seed *v1.Seed) string {
	if seed.PeerId == "" && len(seed.Addresses) > 0 {
		return seed.Addresses[0]
	}
	return seed.PeerId
}

func seedCheck(seed *v1.Seed, others bool) Check {
	const name, action = "seed", "ask its operator, or set other seeds"
	switch {
	case seed.Connected:
		return ok(name, "is connected").about(seedName(seed))
	case strings.Contains(seed.LastError, mismatch):
		return problem(name, "somebody else answers: "+seed.LastError, wrongPeerAction).about(seedName(seed))
	case seed.LastError == "":
		return warning(name, "is not connected yet", action).about(seedName(seed))
	case others:
		return warning(name, "does not answer: "+seed.LastError, action).about(seedName(seed))
	}
	return problem(name, "does not answer: "+seed.LastError, action).about(seedName(seed))
}

// mismatch is how libp2p words it; the daemon passes its text on.
const mismatch = "peer id mismatch"

const wrongPeerAction = "ask its operator for the address; if the operator made a new identity, or knows nothing of it, do not use that address"

func memberCheck(m *v1.MemberStatus, unborn bool) Check {
	const name = "member"
	subject := memberName(m.Member)
	switch {
	case m.Cloned:
		return problem(name, "two processes use its identity", "tell its operator at once: see Moving a member in docs/run/recover.md").about(subject)
	case !m.Up && strings.Contains(m.LastError, mismatch):
		return problem(name, "somebody else answers: "+m.LastError, wrongPeerAction).about(subject)
	case !m.Up && !m.Connected && unborn && m.LastSeen == nil:
		return skipped(name, "not started yet, or not reachable from here; 'frostfed peers' shows what was tried").about(subject)
	case !m.Up && !m.Connected:
		seen := "is away"
		if m.LastError != "" {
			seen += ": " + m.LastError
		}
		return warning(name, seen, "ask its operator whether it runs").about(subject)
	case !m.Up:
		seen := "is connected but does not list this node as a member"
		if m.LastError != "" {
			seen += ": " + m.LastError
		}
		return warning(name, seen, "compare charter, version and federation ID with its operator").about(subject)
	case m.Stalled:
		return warning(name, "is connected and does not acknowledge messages", "its disk or machine is overloaded, or it hangs: ask its operator; or large packets are lost on the way: set net.ipv4.tcp_mtu_probing=1 on both machines (sysctl)").about(subject)
	}
	return ok(name, "is connected %s, %.1f ms, %s", way(m), m.RttMs, orUnknown(cmp.Or(m.Version, m.Agent))).about(subject)
}

// way is how messages go to a member.
func way(m *v1.MemberStatus) string {
	switch {
	case m.Route == string(p2p.PathPunched):
		return "through a punched hole"
	case m.Direct:
		return "directly"
	case m.Relay != nil:
		return "through the relay " + memberName(m.Relay)
	case len(m.Hops) > 0:
		return "over " + names(m.Hops)
	case !m.Connected:
		return "over other members"
	}
	return "through a relay"
}

func memberName(m *v1.Member) string {
	if m.GetName() != "" {
		return m.GetName()
	}
	return m.GetPeerId()
}

// judgeKeys looks whether keys can be used. Where there are bonds, keys are those of
// epochs.
func judgeKeys(keys []*v1.Key, bonded bool) (out []Check) {
	const name = "keys"
	for _, k := range keys {
		switch {
		case !k.Active && k.Phase == "failed":
			out = append(out, warning(name, "its generation has failed", "see Stuck key generation in docs/run/recover.md").about(k.Label))
		case !k.Active:
			out = append(out, warning(name, fmt.Sprintf("it is %s and waits for %s", k.Phase, names(k.Waiting)),
				"get them online: see Stuck key generation in docs/run/recover.md").about(k.Label))
		default:
			out = append(out, ok(name, "it is active, and all %d participants signed that they have their shares", k.N).about(k.Label))
		}
	}
	if !slices.ContainsFunc(keys, func(k *v1.Key) bool { return k.Active }) {
		action := "'frostfed key new LABEL' makes one when all members are online"
		if bonded {
			action = "it is generated with the first epoch; 'frostfed epoch' shows the progress"
		}
		out = append(out, warning(name, "no key is active", action))
	}
	return out
}

func names(members []*v1.Member) string {
	if len(members) == 0 {
		return "its own computation"
	}
	return strings.Join(protocols.Map(members, memberName), " ")
}

// judgeConduct counts what members are known to have done wrong.
func judgeConduct(res *v1.ListEvidenceResponse) Check {
	const name = "conduct"
	suspected := make(map[string]bool)
	for _, f := range res.Suspicions {
		suspected[memberName(f.Member)] = true
	}
	switch {
	case len(res.Evidence) > 0:
		return warning(name, fmt.Sprintf("%d proofs that members broke the protocol", len(res.Evidence)),
			"'frostfed evidence' shows them; see docs/trust/evidence.md")
	case len(suspected) > 0:
		return warning(name, fmt.Sprintf("%d members sent what no correct member sends, since the daemon started", len(suspected)),
			"'frostfed faults' counts it; ask their operators")
	}
	return ok(name, "nothing is known against any member")
}

// readiness is what keeps this member from signing that no other check says.
func (s *subject) readiness() Check {
	const name = "ready"
	if s.status.Ready && s.status.Log.GetSilent() != "" {
		return warning(name, "this member can sign now, but does not vote on the log of payments: "+s.status.Log.Silent,
			"if payments wait because several members say so, make sure that no other process runs with this identity, then run 'frostfed vouch --yes'")
	}
	if s.status.Ready {
		return ok(name, "this member can sign now")
	}
	said := []string{"members", "chain", "key"}
	for _, u := range s.status.Unready {
		if !slices.Contains(said, u.Check) {
			return problem(name, u.Reason, u.Action)
		}
	}
	why := protocols.Map(s.status.Unready, (*v1.Unready).GetCheck)
	if s.unborn() && !slices.Contains(why, "chain") {
		return warning(name, "there is no key to sign with yet", "all members must be online to make it: see above")
	}
	return problem(name, "this member cannot sign now; see the problems above: "+strings.Join(why, ", "), "begin with the first one")
}

// Limits of the difference between the clocks of members. Machines that keep time
// differ by less than a second.
const (
	fairClock = 30 * time.Second
	badClock  = maxFuture
)

// judgeClocks compares this machine's clock with what members say of theirs. With
// more than 2f of them the median is between those of honest members; fewer are
// not believed when they say that it is far off.
func judgeClocks(probes []*v1.MemberProbe) Check {
	name := func(c Check) Check { c.Name, c.Subject = "clock", "members"; return c }
	var ahead []time.Duration
	for _, p := range probes {
		if p.Answered {
			ahead = append(ahead, time.Duration(max(-maxSeconds, min(maxSeconds, p.ClockAheadSeconds))*float64(time.Second)))
		}
	}
	if len(ahead) == 0 {
		return name(skipped("", "no other member answered with its time"))
	}
	slices.Sort(ahead)
	median := ahead[len(ahead)/2]
	way := "ahead of"
	if median > 0 {
		way = "behind"
	}
	seen := fmt.Sprintf("this machine's is %v %s the median of %d other members, which differ by up to %v",
		round(median.Abs()), way, len(ahead), round(ahead[len(ahead)-1]-ahead[0]))
	const action = "set the clock, and keep it by NTP ('timedatectl' shows it); ask the operators of the others to look at theirs"
	switch {
	case median.Abs() > badClock && len(ahead) > 2*protocols.MaxFaulty(len(probes)+1):
		return name(problem("", seen, action))
	case median.Abs() > fairClock:
		return name(warning("", seen, action))
	}
	return name(ok("", "%s", seen))
}

const maxSeconds = 100 * 365 * 24 * 3600 // what any member claims is cut to a century
