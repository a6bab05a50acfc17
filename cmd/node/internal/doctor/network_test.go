package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/p2p"
)

func TestDoctorNamesEachMachineOnWhichTheQuorumDepends(t *testing.T) {
	member := func(name string, r pb.Member_Reachability) *pb.Member {
		return &pb.Member{Name: "members/" + name, DisplayName: name, Reachability: r}
	}
	public := func(name string) *pb.Member { return member(name, pb.Member_REACHABILITY_DIRECT) }
	private := func(name string, relays ...string) *pb.Member {
		m := public(name)
		m.Connection = &pb.Connection{NeedsRelay: true, Relays: relays}
		return m
	}
	forwarded := func(name string, by ...string) *pb.Member {
		m := member(name, pb.Member_REACHABILITY_FORWARDED)
		for _, forwarder := range by {
			m.Forwarders = append(m.Forwarders, &pb.MemberRef{Name: "members/" + forwarder})
		}
		return m
	}

	cases := map[string]struct {
		own    []string // this member's relays; it needs two of the three other members
		others []*pb.Member
		want   []string // the subjects of the warnings
	}{
		"servers": {
			others: []*pb.Member{public("b"), public("c"), public("d")},
		},
		"one seed node": {
			own:    []string{"S"},
			others: []*pb.Member{private("b", "S"), private("c", "S"), private("d", "S")},
			want:   []string{"seed node /S"},
		},
		"two relays": {
			own:    []string{"S", "R"},
			others: []*pb.Member{private("b", "S"), private("c"), private("d")},
		},
		"one member at risk": {
			others: []*pb.Member{public("b"), public("c"), private("d", "R")},
		},
		"a third party's relay": {
			others: []*pb.Member{public("b"), private("c", "R"), private("d", "R")},
			want:   []string{"relay R"},
		},
		"a member that relays": {
			others: []*pb.Member{public("b"), public("c"), private("d", "b")},
			want:   []string{"member b"},
		},
		"punched holes only": {
			others: []*pb.Member{private("b"), private("c"), private("d")},
			want:   []string{""},
		},
		"a line behind a relay": {
			others: []*pb.Member{private("b", "R"), forwarded("c", "b"), forwarded("d", "b", "c")},
			want:   []string{"relay R", "member b", "member c"},
		},
	}
	for name, c := range cases {
		status := &pb.Status{
			Committee: &pb.Committee{Threshold: 3},
			Peering:   &pb.Peering{Relays: c.own, Seeds: []*pb.Seed{{Address: "/S", PeerId: "S"}}},
		}
		for _, m := range c.others {
			status.Committee.Members = append(status.Committee.Members, &pb.MemberRef{Name: m.Name})
		}

		report := Report{Checks: newQuorumView(status, c.others).rateDependence()}

		got := xslices.Map(report.With(Warning), func(c Check) string { return c.Subject })
		if len(report.Checks) == 0 {
			t.Errorf("%s: no findings, want at least one", name)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: findings %+v, want warnings about %q", name, report.Checks, c.want)
		}
	}
}

func TestDoctorWarnsOfASeedNodeThatAnswersWithoutOurDHT(t *testing.T) {
	seed := &pb.Seed{Address: "/S", Connected: true, Problem: "it does not serve a DHT"}
	checks := ratePeering(&pb.Peering{Seeds: []*pb.Seed{seed}})

	if len(checks) != 1 {
		t.Fatalf("findings %+v, want one", checks)
	}
	wantVerdicts(t, "seed node", checks, Warning)
	if !strings.Contains(checks[0].Seen, "it does not serve a DHT") {
		t.Errorf("finding %q, want the cause in it", checks[0].Seen)
	}
}

func TestDoctorOnlyCountsReservationsThatWork(t *testing.T) {
	one, two := []string{"A"}, []string{"B", "C"}
	tests := map[string]struct {
		peering *pb.Peering
		want    []Verdict
	}{
		"none needed":           {&pb.Peering{}, nil},
		"none needed, dialable": {&pb.Peering{PublicNetwork: true, Dialable: true}, nil},
		"one of our own":        {&pb.Peering{Relays: one}, []Verdict{OK}},
		"ours all failed":       {&pb.Peering{FailedRelays: two}, []Verdict{Warning}},
		"no public relay":       {&pb.Peering{PublicNetwork: true}, []Verdict{Warning}},
		"only one works":        {&pb.Peering{PublicNetwork: true, Relays: one, FailedRelays: two}, []Verdict{Warning}},
		"two work":              {&pb.Peering{PublicNetwork: true, Relays: two, FailedRelays: one}, []Verdict{OK}},
		"said to be dialable": {
			&pb.Peering{PublicNetwork: true, Dialable: true, FailedRelays: two}, []Verdict{Warning},
		},
	}

	for name, test := range tests {
		wantVerdicts(t, name, rateRelays(test.peering), test.want...)
	}
}

func TestDoctorRatesASeedNodeByItsRelay(t *testing.T) {
	id := []string{"S"}
	tests := map[string]struct {
		peering     *pb.Peering
		isRelayOnly bool
		want        Verdict
	}{
		"doesn't relay":              {peering: &pb.Peering{}, want: OK},
		"relay fails":                {peering: &pb.Peering{FailedRelays: id}, want: Warning},
		"relay only":                 {peering: &pb.Peering{Relays: id}, isRelayOnly: true, want: OK},
		"relay only, and fails":      {peering: &pb.Peering{FailedRelays: id}, isRelayOnly: true, want: Warning},
		"relay only, no reservation": {peering: &pb.Peering{}, isRelayOnly: true, want: Warning},
	}

	for name, test := range tests {
		check := rateSeed(test.peering, &pb.Seed{PeerId: "S", Connected: true, RelayOnly: test.isRelayOnly})
		wantVerdicts(t, name, []Check{check}, test.want)
	}
}

func TestDoctorAcceptsOwnRelayBesideAPublicSeedWithoutTheDaemon(t *testing.T) {
	own := &target{dhtErr: p2p.ErrPrivateDHT}
	wantVerdicts(t, "alone", rateDials([]*target{own}, true), Warning, OK)
	wantVerdicts(t, "beside a public seed", rateDials([]*target{own, {}}, true), OK, OK, OK)
}

func TestDoctorSaysWhyAMemberIsUnreachable(t *testing.T) {
	const cause = "connect: network is unreachable"
	check := rateMember(&pb.Member{
		Reachability: pb.Member_REACHABILITY_UNREACHABLE,
		Connection:   &pb.Connection{LastError: cause},
	})
	if !strings.Contains(check.Seen, cause) {
		t.Errorf("finding %q, want the cause %q in it", check.Seen, cause)
	}
}

func TestBypassedCircuitIsNotMistakenForAMissingRelay(t *testing.T) {
	for _, path := range []pb.Connection_Path{pb.Connection_PATH_UNSPECIFIED, pb.Connection_PATH_RELAYED} {
		member := &pb.Member{Reachability: pb.Member_REACHABILITY_FORWARDED, Connection: &pb.Connection{Path: path}}

		check := fmt.Sprint(rateMember(member))

		if want := path == pb.Connection_PATH_RELAYED; strings.Contains(check, "stalled") != want {
			t.Errorf("%v: the check is %s; want a stall named: %t", path, check, want)
		}
	}
}
