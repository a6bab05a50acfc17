package doctor

import (
	"context"
	"io"
	"io/fs"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/internal/legacy/api"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/node"
)

// A check that hangs, and does not even notice that its time is over, costs the
// others nothing and is a problem by itself.
func TestHangingCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		begin := time.Now()
		got := runAll(t.Context(), 10*time.Second, []probe{
			{"disk", func(context.Context) []Check { <-release; return nil }},
			{"polite", func(ctx context.Context) []Check {
				<-ctx.Done()
				return []Check{skipped("polite", "too late")}
			}},
			{"quick", func(context.Context) []Check { return []Check{ok("quick", "1"), ok("quick", "2")} }},
		})
		if took := time.Since(begin); took != 10*time.Second+grace {
			t.Errorf("took %v", took)
		}
		if len(got) != 4 || got[0].Name != "disk" || got[0].Verdict != Problem || got[0].Action == "" ||
			got[1].Seen != "too late" || got[2].Seen != "1" || got[3].Seen != "2" {
			t.Errorf("got %+v", got)
		}
		close(release)
	})
}

// who answers for a daemon whose member has this role.
type who struct {
	frostfedv1connect.MemberServiceClient
	role        federation.Role
	abstentions []uint32
}

func (w who) GetMembership(context.Context, *connect.Request[v1.GetMembershipRequest]) (*connect.Response[v1.GetMembershipResponse], error) {
	return connect.NewResponse(&v1.GetMembershipResponse{Role: string(w.role), Abstentions: w.abstentions}), nil
}

// A former member is not told to find out why nobody speaks with it.
func TestOutsider(t *testing.T) {
	s := &subject{Options: Options{Client: who{role: federation.RoleOutsider}}, charter: &membership.Charter{Terms: &membership.Terms{}}}
	if got := s.asked(t.Context()); len(got) != 1 || got[0].Verdict != Skipped || !strings.Contains(got[0].Seen, "frostfed epoch") {
		t.Errorf("got %+v", got)
	}
	s.Client = who{role: federation.RoleOutsider, abstentions: []uint32{4}} // but that the others wait for its vote
	if got := s.asked(t.Context()); got[0].Verdict != Problem || !strings.Contains(got[0].Seen, "epoch 4") || !strings.Contains(got[0].Action, "frostfed vouch") {
		t.Errorf("got %+v", got)
	}
}

func TestLostCoins(t *testing.T) {
	if got := judgeLost(nil, nil, nil); got.Verdict != OK {
		t.Errorf("got %+v", got)
	}
	coins := []*v1.CoinLost{{Epoch: 3, Height: 99, Outpoint: "ab:0", Amount: 5}}
	if got := judgeLost(coins, nil, coins); got.Verdict != Problem || !strings.Contains(got.Seen, "ab:0 to epoch 3") || got.Action == "" {
		t.Errorf("got %+v", got)
	}
	if got := judgeLost(nil, coins, coins); got.Verdict != Problem || !strings.Contains(got.Seen, "ab:0 of epoch 3") || got.Action == "" {
		t.Errorf("got %+v", got)
	}
	if got := judgeLost(nil, nil, coins); got.Verdict != OK || !strings.Contains(got.Seen, "1 coins of past epochs are worth less") {
		t.Errorf("got %+v", got)
	}
}

// The clock is injected; blocks are ten minutes apart.
func TestClock(t *testing.T) {
	newest := time.Date(2026, 1, 2, 15, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct {
		network string
		now     time.Time
		want    Verdict
		seen    string
	}{
		"right":                         {"mainnet", newest.Add(7 * time.Minute), OK, "it says"},
		"a little behind the newest":    {"mainnet", newest.Add(-5 * time.Minute), OK, "it says"},
		"at the median":                 {"mainnet", newest.Add(-50 * time.Minute), OK, "it says"},
		"behind the median":             {"mainnet", newest.Add(-51 * time.Minute), Problem, "behind the median time"},
		"days behind":                   {"regtest", newest.Add(-48 * time.Hour), Problem, "behind the median time"},
		"ahead, or a node without news": {"mainnet", newest.Add(3 * time.Hour), Warning, "3h0m0s old"},
		"many blocks at once":           {"regtest", newest.Add(-50*time.Minute - 30*time.Second), OK, "it says"},
		"regtest has no schedule":       {"regtest", newest.Add(300 * time.Hour), OK, "it says"},
	} {
		t.Run(name, func(t *testing.T) {
			var times []time.Time
			for i := range medianSpan {
				times = append(times, newest.Add(-time.Duration(i)*10*time.Minute))
			}
			cfg := node.DefaultConfig("alice", c.network)
			s := &subject{Options: Options{Now: func() time.Time { return c.now }}, cfg: &cfg}
			got := s.judgeClock(times)
			if got.Verdict != c.want || !strings.Contains(got.Seen, c.seen) || (got.Action == "") != (c.want == OK) {
				t.Errorf("got %+v", got)
			}
		})
	}
	// One block far ahead of the others: the median says nothing, the newest does.
	cfg := node.DefaultConfig("alice", "mainnet")
	s := &subject{Options: Options{Now: func() time.Time { return newest }}, cfg: &cfg}
	if got := s.judgeClock([]time.Time{newest.Add(121 * time.Minute), newest, newest}); got.Verdict != Problem {
		t.Errorf("got %+v", got)
	}
}

func TestCurrentAddress(t *testing.T) {
	cfg := node.Config{Announce: []string{"/dns4/a.example/tcp/9470"}, Listen: []string{"/ip4/0.0.0.0/tcp/9470", "/ip4/192.0.2.1/tcp/9999"}}
	for addr, want := range map[string]bool{
		"/dns4/a.example/tcp/9470": true, "/ip4/192.0.2.1/tcp/9999": true, "/ip4/198.51.100.7/tcp/9470": true,
		"/ip4/198.51.100.7/tcp/9999": false, "/dns4/b.example/tcp/9471": false, "/ip4/198.51.100.7/udp/9470/quic-v1": false, "garbage": false,
	} {
		if got := current(addr, cfg); got != want {
			t.Errorf("%s: %v", addr, got)
		}
	}
}

// find returns the check with that name and subject.
func find(t *testing.T, checks []Check, name, subject string) Check {
	t.Helper()
	for _, c := range checks {
		if c.Name == name && c.Subject == subject {
			return c
		}
	}
	t.Fatalf("no check %q of %q in %+v", name, subject, checks)
	return Check{}
}

func member(name string, change func(*v1.MemberStatus)) *v1.MemberStatus {
	m := &v1.MemberStatus{Member: &v1.Member{Name: name, PeerId: name + "'s"}, Connected: true, Up: true, Direct: true, Version: "1.0"}
	if change != nil {
		change(m)
	}
	return m
}

func TestLinks(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*v1.MemberStatus)
		want   Verdict
		seen   string
	}{
		"fine":    {nil, OK, "directly"},
		"relayed": {func(m *v1.MemberStatus) { m.Direct, m.Relay = false, &v1.Member{Name: "dave"} }, OK, "through the relay dave"},
		"punched": {func(m *v1.MemberStatus) { m.Route = "hole-punched" }, OK, "punched hole"},
		"over others": {func(m *v1.MemberStatus) {
			m.Direct, m.Connected, m.Route, m.Hops = false, false, "members", []*v1.Member{{Name: "dave"}, {Name: "erin"}}
		}, OK, "over dave erin"},
		"cloned":      {func(m *v1.MemberStatus) { m.Cloned = true }, Problem, "two processes"},
		"stalled":     {func(m *v1.MemberStatus) { m.Stalled = true }, Warning, "acknowledge"},
		"refuses us":  {func(m *v1.MemberStatus) { m.Up = false }, Warning, "does not list this node"},
		"away":        {func(m *v1.MemberStatus) { m.Up, m.Connected, m.LastError = false, false, "no route" }, Warning, "is away: no route"},
		"an impostor": {func(m *v1.MemberStatus) { m.Up, m.Connected, m.LastError = false, false, "dial: peer id mismatch: x" }, Problem, "somebody else"},
	} {
		t.Run(name, func(t *testing.T) {
			s := &subject{status: &v1.GetStatusResponse{N: 3, T: 2, Connected: 3, ActiveKeys: 1}}
			got := s.judgeLinks(&v1.ListMembersResponse{Members: []*v1.MemberStatus{
				member("alice", func(m *v1.MemberStatus) { m.Self = true }), member("bob", c.change), member("carol", nil)}})
			bob := find(t, got, "member", "bob")
			if bob.Verdict != c.want || !strings.Contains(bob.Seen, c.seen) {
				t.Errorf("got %+v", bob)
			}
			if carol := find(t, got, "member", "carol"); carol.Verdict != OK {
				t.Errorf("got %+v", carol)
			}
		})
	}
}

func TestQuorum(t *testing.T) {
	for connected, want := range map[int32]Verdict{5: OK, 4: Warning, 3: Problem, 1: Problem} {
		s := &subject{status: &v1.GetStatusResponse{N: 5, T: 3, Connected: connected, ActiveKeys: 1}}
		got := find(t, s.judgeLinks(&v1.ListMembersResponse{}), "members", "")
		if got.Verdict != want {
			t.Errorf("%d connected: %+v", connected, got)
		}
	}
}

// While a new federation starts, nothing is wrong with members that nobody has seen yet.
func TestNotStartedYet(t *testing.T) {
	s := &subject{status: &v1.GetStatusResponse{N: 5, T: 4, Connected: 2, Unready: []*v1.Unready{{Check: "members"}, {Check: "key"}}}}
	seen := timestamppb.New(time.Unix(1, 0))
	got := append(s.judgeLinks(&v1.ListMembersResponse{Members: []*v1.MemberStatus{member("alice", nil),
		{Member: &v1.Member{Name: "bob"}, LastError: "refused"}, {Member: &v1.Member{Name: "carol"}, LastSeen: seen}}}), s.readiness())
	for subject, want := range map[string]Verdict{"bob": Skipped, "carol": Warning} {
		if c := find(t, got, "member", subject); c.Verdict != want || strings.Contains(c.Seen, "not started yet") != (want == Skipped) {
			t.Errorf("%+v", c)
		}
	}
	for _, c := range got {
		if c.Verdict == Problem {
			t.Errorf("%+v", c)
		}
	}
}

// Nobody answers a member that does not run now. That is a problem only if it ran before.
func TestNobodyAnswers(t *testing.T) {
	for want, err := range map[Verdict]error{Problem: nil, Warning: fs.ErrNotExist} {
		s := &subject{charter: &membership.Charter{Threshold: 2, Cards: make([]*membership.Card, 3)}, stateErr: err}
		if c := find(t, s.judge([]*other{{name: "bob", failed: io.EOF}, {name: "carol", failed: io.EOF}}), "members", ""); c.Verdict != want {
			t.Errorf("%+v", c)
		}
	}
}

// Members that are connected run other versions than this one; those that are away
// do not count.
func TestVersions(t *testing.T) {
	alice := member("alice", func(m *v1.MemberStatus) { m.Self = true })
	older := member("bob", func(m *v1.MemberStatus) { m.Version = "0.9" })
	mute := member("dave", func(m *v1.MemberStatus) { m.Version, m.Agent = "", "frostfed/0.7" })
	away := member("carol", func(m *v1.MemberStatus) { m.Version, m.Connected, m.Up = "0.8", false, false })
	s := &subject{status: &v1.GetStatusResponse{N: 3, T: 2, Connected: 2}}
	got := find(t, s.judgeLinks(&v1.ListMembersResponse{Members: []*v1.MemberStatus{alice, older, mute, away}}), "versions", "")
	if got.Verdict != Warning || !strings.Contains(got.Seen, "here 1.0; elsewhere bob 0.9, dave 0.7") || strings.Contains(got.Seen, "carol") {
		t.Errorf("got %+v", got)
	}
	got = find(t, s.judgeLinks(&v1.ListMembersResponse{Members: []*v1.MemberStatus{alice, away}}), "versions", "")
	if got.Verdict != Skipped {
		t.Errorf("got %+v", got)
	}
}

// A seed that nobody needs is a warning; the only way in is a problem. One that is
// a member is told of as a member.
func TestSeeds(t *testing.T) {
	dead := &v1.Seed{PeerId: "s", LastError: "no route"}
	s := &subject{status: &v1.GetStatusResponse{N: 2, T: 2, Connected: 1}}
	for _, c := range []struct {
		members []*v1.MemberStatus
		want    Verdict
	}{{nil, Problem}, {[]*v1.MemberStatus{member("bob", nil)}, Warning}} {
		if got := find(t, s.judgeLinks(&v1.ListMembersResponse{Seeds: []*v1.Seed{dead}, Members: c.members}), "seed", "s"); got.Verdict != c.want {
			t.Errorf("got %+v, want %s", got, c.want)
		}
	}
	bob := member("bob", nil)
	for _, c := range s.judgeLinks(&v1.ListMembersResponse{Seeds: []*v1.Seed{{PeerId: bob.Member.PeerId}}, Members: []*v1.MemberStatus{bob}}) {
		if c.Name == "seed" {
			t.Errorf("a member is told of as a seed: %+v", c)
		}
	}
}

// Of four members one may lie: what two or fewer say is not enough for a problem.
func TestClocksOfMembers(t *testing.T) {
	says := func(seconds ...float64) (out []*v1.MemberProbe) {
		for _, s := range seconds {
			out = append(out, &v1.MemberProbe{Answered: true, ClockAheadSeconds: s})
		}
		for len(out) < 3 {
			out = append(out, &v1.MemberProbe{Error: "not connected", ClockAheadSeconds: 1e6})
		}
		return out
	}
	for name, c := range map[string]struct {
		probes []*v1.MemberProbe
		want   Verdict
		seen   string
	}{
		"all agree":           {says(0.1, -0.2, 0.3), OK, "100ms behind the median of 3"},
		"one lies":            {says(0.1, -0.2, 1e300), OK, "100ms behind"},
		"a minute ahead":      {says(-60, -61, -59), Warning, "1m0s ahead of"},
		"an hour behind":      {says(3600, 3601, 3602), Problem, "1h0m1s behind"},
		"only two say so":     {says(3600, 3600), Warning, "1h0m0s behind"},
		"nobody is connected": {says(), Skipped, "no other member"},
	} {
		if got := judgeClocks(c.probes); got.Verdict != c.want || !strings.Contains(got.Seen, c.seen) || got.Name != "clock" || got.Subject != "members" {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestKeys(t *testing.T) {
	got := judgeKeys([]*v1.Key{
		{Label: "pool", Active: true, N: 3, Acks: 3},
		{Label: "next", Phase: "sharing", Waiting: []*v1.Member{{Name: "carol"}}},
		{Label: "lost", Phase: "failed"},
	}, false)
	for label, want := range map[string]Verdict{"pool": OK, "next": Warning, "lost": Warning} {
		if c := find(t, got, "keys", label); c.Verdict != want {
			t.Errorf("%+v", c)
		}
	}
	if c := find(t, got, "keys", "next"); !strings.Contains(c.Seen, "waits for carol") {
		t.Errorf("%+v", c)
	}
	if c := find(t, judgeKeys(nil, false), "keys", ""); c.Verdict != Warning {
		t.Errorf("%+v", c)
	}
}

func TestLists(t *testing.T) {
	got := judgeLists([]*v1.PayoutList{{Reference: "week 1", State: v1.RequestState_REQUEST_STATE_WAITING}, {Reference: "week 2", State: v1.RequestState_REQUEST_STATE_WITHDRAWN}})
	if c := find(t, got, "lists", "week 2"); c.Verdict != Warning || len(got) != 1 {
		t.Errorf("%+v", got)
	}
}

func TestPool(t *testing.T) {
	const tip = 1000
	for name, c := range map[string]struct {
		coin *v1.PoolCoin
		want Verdict
	}{
		"new":                  {&v1.PoolCoin{State: "open", Height: tip}, OK},
		"no agreement":         {&v1.PoolCoin{State: "open", Height: tip - 100}, Problem},
		"credited":             {&v1.PoolCoin{State: "credited", Height: tip, Will: true, Reward: true, Ripe: tip + 100}, OK},
		"no last will":         {&v1.PoolCoin{State: "credited", Height: tip - 7}, Problem},
		"no payday":            {&v1.PoolCoin{State: "credited", Height: tip - 500, Will: true, Reward: true, Ripe: tip - 400}, Warning},
		"too little for a fee": {&v1.PoolCoin{State: "credited", Height: tip - 500, Will: true, Ripe: tip - 400}, OK},
		"to an old address":    {&v1.PoolCoin{State: "credited", Height: tip, Will: true, Reward: true, Ripe: tip + 100, Outdated: true}, Warning},
		"a gift":               {&v1.PoolCoin{State: "unknown", Height: tip}, Warning},
	} {
		if got := judgePool(&v1.GetPoolResponse{Coins: []*v1.PoolCoin{c.coin}}, tip); len(got) != 1 || got[0].Verdict != c.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
	differ := &v1.PoolCoin{State: "open", Height: tip - 100, Tables: []*v1.PoolTable{{}, {}}}
	if got := judgePool(&v1.GetPoolResponse{Coins: []*v1.PoolCoin{differ}}, tip); len(got) != 1 || got[0].Verdict != Problem || !strings.Contains(got[0].Seen, "do not agree") {
		t.Errorf("members say different things: %+v", got)
	}
}

// TestPoolNodes: as many members as it takes to sign need a node of the pool, and better one more.
func TestPoolNodes(t *testing.T) {
	members := func(agents ...string) (out []*v1.MemberStatus) {
		for i, agent := range agents {
			out = append(out, &v1.MemberStatus{Member: &v1.Member{Name: string(rune('a' + i))}, Self: i == 0, Version: "1.0", Agent: agent})
		}
		return out
	}
	with, without := api.Agent("1.0", true), api.Agent("1.0", false)
	for name, c := range map[string]struct {
		members []*v1.MemberStatus
		want    Verdict // empty: there is nothing to say
		action  string
	}{
		"all":          {members(with, with, with, with), "", ""},
		"one to spare": {members(without, with, with, with, with), OK, ""},
		"one is away":  {members(without, with, with, with, ""), OK, ""},
		"just enough":  {members(without, with, with, with), Warning, "too: a"},
		"too few":      {members(without, with, with, without), Problem, "too: a, d"},
	} {
		got := judgePoolNodes(c.members, 3)
		if c.want == "" && len(got) == 0 {
			continue
		}
		if len(got) != 1 || got[0].Verdict != c.want || !strings.HasSuffix(got[0].Action, c.action) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestConduct(t *testing.T) {
	bob := &v1.Member{Name: "bob"}
	for name, c := range map[string]struct {
		res  *v1.ListEvidenceResponse
		want Verdict
	}{
		"nothing":   {&v1.ListEvidenceResponse{}, OK},
		"a proof":   {&v1.ListEvidenceResponse{Evidence: []*v1.Evidence{{Culprit: bob}}}, Warning},
		"suspicion": {&v1.ListEvidenceResponse{Suspicions: []*v1.FaultCount{{Member: bob}, {Member: bob}}}, Warning},
	} {
		if got := judgeConduct(c.res); got.Verdict != c.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// What another check tells in full is only counted; the rest is told.
func TestReadiness(t *testing.T) {
	members := &v1.Unready{Check: "members", Reason: "few", Action: "ask"}
	log := &v1.Unready{Check: "log", Reason: "copied", Action: "see"}
	for name, c := range map[string]struct {
		status *v1.GetStatusResponse
		want   Verdict
		seen   string
	}{
		"can sign":   {&v1.GetStatusResponse{Ready: true}, OK, "can sign now"},
		"no vote":    {&v1.GetStatusResponse{Ready: true, Log: &v1.Log{Silent: "older"}}, Warning, "does not vote"},
		"told above": {&v1.GetStatusResponse{ActiveKeys: 1, Unready: []*v1.Unready{members}}, Problem, "problems above: members"},
		"told here":  {&v1.GetStatusResponse{ActiveKeys: 1, Unready: []*v1.Unready{members, log}}, Problem, "copied"},
	} {
		if got := (&subject{status: c.status}).readiness(); got.Verdict != c.want || !strings.Contains(got.Seen, c.seen) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestReachability(t *testing.T) {
	relay := &v1.Member{Name: "bob"}
	for _, c := range []struct {
		status *v1.GetStatusResponse
		want   Verdict
		seen   string
	}{
		{&v1.GetStatusResponse{Public: true, Reachability: "public"}, OK, "by the configuration"},
		{&v1.GetStatusResponse{Public: true, Reachability: "auto", ReachableAddrs: []string{"/ip4/51.15.1.2/tcp/9470"}}, OK, "/ip4/51.15.1.2/tcp/9470"},
		{&v1.GetStatusResponse{Reachability: "auto", Relays: []*v1.Member{relay}}, OK, "through bob"},
		{&v1.GetStatusResponse{Public: true, Reachability: "auto", ReachableAddrs: []string{"/ip4/51.15.1.2/tcp/9470"},
			UnreachableAddrs: []string{"/ip6/2001:db8::1/tcp/9470"}}, OK, "could not dial /ip6/2001:db8::1/tcp/9470"},
		{&v1.GetStatusResponse{Reachability: "auto"}, Warning, "no confirmed public address"},
		{&v1.GetStatusResponse{Reachability: "auto", UnreachableAddrs: []string{"/ip4/51.15.1.2/tcp/9470"}}, Warning, "could not dial /ip4/51.15.1.2/tcp/9470"},
		{&v1.GetStatusResponse{Reachability: "auto", N: 5, Connected: 5}, OK, "all members are connected"},
		{&v1.GetStatusResponse{Reachability: "private"}, Warning, "no relay reservation"},
	} {
		got := reachCheck(c.status)
		if got.Verdict != c.want || !strings.Contains(got.Seen, c.seen) || got.Verdict == Warning && got.Action == "" {
			t.Errorf("%v: %+v", c.status, got)
		}
	}
}
