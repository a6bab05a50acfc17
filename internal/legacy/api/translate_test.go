package api

import (
	"errors"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/legacy/daemon"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
)

func TestMemberStatusJoinsBothViews(t *testing.T) {
	bob := &membership.Card{Name: "bob", Identity: [32]byte{2}}
	s := &service{Deps: Deps{Daemon: new(daemon.Daemon), Charter: &membership.Charter{Cards: []*membership.Card{{Name: "alice"}, bob}}}}
	seen := time.Unix(1_700_000_000, 0)
	start := seen.Add(-time.Minute)
	view := federation.MemberView{ID: bob.NodeID(), Connected: true, Stalled: true, Version: "1.0", Height: 800_000,
		Route: federation.RouteView{Direct: true, RTT: 99, Measured: true}}
	way := p2p.PeerInfo{ID: bob.NodeID(), Up: true, Connected: true, Direct: true, Inbound: true, Addr: "/ip4/192.0.2.7/tcp/4001",
		Agent: "frostfed/1.0", RTT: 1500 * time.Microsecond, LastSeen: seen, LastError: "reset", Cloned: true}
	index := int32(1)
	want := &v1.MemberStatus{
		Member: &v1.Member{Index: &index, Name: "bob", PeerId: s.member(bob.NodeID()).PeerId}, Connected: true, Up: true, Direct: true,
		Inbound: true, Address: way.Addr, RttMs: 1.5, LastSeen: timestamppb.New(seen), Agent: way.Agent, Version: "1.0",
		ChainHeight: 800_000, LastError: "reset", Stalled: true, Cloned: true, Route: "direct",
	}
	if got := s.memberStatus(view, way, start); !proto.Equal(got, want) {
		t.Errorf("got  %v\nwant %v", got, want)
	}
	if never := s.memberStatus(view, p2p.PeerInfo{}, start); never.LastSeen != nil || never.Connected {
		t.Errorf("a peer never seen: %v", never)
	}
	way.Direct, way.Path, way.Relay = false, p2p.PathRelayed, "relay"
	if got := s.memberStatus(view, way, start); got.Route != "relayed" || got.Relay == nil || len(got.Hops) != 0 {
		t.Errorf("relayed: %v", got)
	}
	over := view
	over.Route = federation.RouteView{Hops: []protocols.NodeID{"carol"}, Routes: 2, Tried: []protocols.NodeID{"carol", "dave"}, RTT: 80, Measured: true}
	if got := s.memberStatus(over, p2p.PeerInfo{}, start); got.Route != "members" || len(got.Hops) != 1 || got.Routes != 2 || len(got.Tried) != 2 || got.RttMs != 80 {
		t.Errorf("over members: %v", got)
	}
	over.LastSeen = 90_000
	for _, way := range []p2p.PeerInfo{{}, {LastSeen: seen}} { // never, or not since it lost its connection
		if got := s.memberStatus(over, way, start).LastSeen.AsTime(); !got.Equal(seen.Add(30 * time.Second)) {
			t.Errorf("over members it was seen at %v", got)
		}
	}
	over.Connected = false
	if got := s.memberStatus(over, p2p.PeerInfo{}, start); got.Route != "" || got.Up || len(got.Tried) != 2 {
		t.Errorf("not reached: %v", got)
	}
	if stranger := s.member(protocols.NodeID("stranger")); stranger.Index != nil || stranger.Name != "" || stranger.PeerId == "" {
		t.Errorf("a stranger becomes %v", stranger)
	}
}

func TestProposalNamesTheNextEpoch(t *testing.T) {
	s := &service{Deps: Deps{Daemon: new(daemon.Daemon), Charter: new(membership.Charter)}}
	p := s.proposal(membership.ProposalView{Proposal: &membership.Proposal{Kind: membership.Refresh}, N: 6, T: 5, Waits: "why"}, nil, 4)
	if p.NextN != 6 || p.NextT != 5 || p.Needed != 4 || p.Waits != "why" {
		t.Errorf("%v", p)
	}
}

func TestFindKey(t *testing.T) {
	keys := []federation.KeyView{
		{ID: federation.KeyID{0xab, 0xcd, 1}, Label: "main"}, {ID: federation.KeyID{0xab, 0xcd, 2}, Label: "cold"}, {Label: "new"},
		{ID: federation.KeyID{0xef}, Label: "abcd"},
	}
	for _, tc := range []struct {
		name string
		want string
		err  error
	}{
		{"main", "main", nil},
		{"abcd02", "cold", nil},
		{"ABCD01", "main", nil},
		{"ef00", "abcd", nil},
		{"abcd", "", federation.ErrKeyAmbig}, // a label, and the beginning of two IDs
		{"abc", "", federation.ErrKeyUnknown},
		{"new", "", federation.ErrKeyNotReady},
		{"0000", "", federation.ErrKeyUnknown}, // a key that is not active has no ID
		{"", "", federation.ErrKeyUnknown},
	} {
		got, err := findKey(keys, tc.name)
		if got.Label != tc.want || !errors.Is(err, tc.err) {
			t.Errorf("%q: got %q, %v", tc.name, got.Label, err)
		}
	}
}
