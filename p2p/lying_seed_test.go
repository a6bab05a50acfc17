package p2p

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	kadpb "github.com/libp2p/go-libp2p-kad-dht/pb"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/protocol/autonatv2"
	natpb "github.com/libp2p/go-libp2p/p2p/protocol/autonatv2/pb"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/proto"
	"github.com/libp2p/go-msgio/pbio"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/p2p/internal/discovery"
	"github.com/frostfed/frostfed/p2p/internal/peers"
	"github.com/frostfed/frostfed/protocols"
)

// uselessRelays lists the ways in which a relay can grant a reservation and then keep members apart.
var uselessRelays = map[string]behavior{
	"refuses":        refuses,
	"ignores":        ignores,
	"drops":          drops,
	"garbles":        garbles,
	"babbles":        babbles,
	"passes tests":   passesProbes,
	"ignores others": ignoresOthers,
	"drops others":   dropsOthers,
}

// newClique starts n relays in different subnets, numbered from first. They serve the public DHT, but only name each
// other.
func newClique(t *testing.T, first, n int, b behavior) []*hostileRelay {
	t.Helper()
	var relays []*hostileRelay
	var infos []peer.AddrInfo
	for i := first; i < first+n; i++ {
		r := newHostileRelayAt(t, i, fmt.Sprintf("53.%d.0.1", i))
		r.behavior.Store(int32(b))
		relays = append(relays, r)
		infos = append(infos, *host.InfoFromHost(r))
	}

	for _, r := range relays {
		r.SetStreamHandler(discovery.PublicProtocol, func(s network.Stream) {
			defer s.Close()
			var m kadpb.Message
			if pbio.NewDelimitedReader(s, 1<<16).ReadMsg(&m) == nil && m.Type != kadpb.Message_ADD_PROVIDER {
				answer := &kadpb.Message{Type: m.Type, Key: m.Key, CloserPeers: kadpb.RawPeerInfosToPBPeers(infos)}
				pbio.NewDelimitedWriter(s).WriteMsg(answer)
			}
		})
	}
	return relays
}

// announcedRelays returns the relays in a node's addresses.
func (n *node) announcedRelays() []peer.ID {
	var relays []peer.ID
	for _, a := range n.host.Addrs() {
		if relay, ok := peers.RelayOf(a); ok && !slices.Contains(relays, relay) {
			relays = append(relays, relay)
		}
	}
	return relays
}

// countAmong returns how many of the relays in a node's addresses belong to a clique.
func (n *node) countAmong(clique []*hostileRelay) int {
	announced := n.announcedRelays()
	return xslices.Count(clique, func(r *hostileRelay) bool { return slices.Contains(announced, r.ID()) })
}

// afterAtMost checks ok once a second, and returns how long it took to become true.
func afterAtMost(t *testing.T, limit time.Duration, what string, ok func() bool) time.Duration {
	t.Helper()
	begin := time.Now()
	for !ok() {
		if time.Since(begin) > limit {
			t.Fatalf("waited %v until %s", limit, what)
		}
		pass(time.Second)
	}
	return time.Since(begin)
}

func allConnected(members []*node) func() bool {
	isDown := func(p PeerInfo) bool { return !p.Up }
	return func() bool {
		return !slices.ContainsFunc(members, func(n *node) bool { return slices.ContainsFunc(n.Peers(), isDown) })
	}
}

func TestMemberKnowsWhetherItsReservationWorks(t *testing.T) {
	for name, b := range uselessRelays {
		if b == passesProbes || b == ignoresOthers || b == dropsOthers {
			continue // only another member can tell
		}
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				relay := newHostileRelay(t, 1)
				relay.behavior.Store(int32(b))
				cfg := atHome(t, 0, 1, relay.addr)
				cfg.PublicNetwork = false
				alice := start(t, cfg)
				only := []protocols.NodeID{protocols.NodeID(relay.ID())}
				reports := func(passed, failed []protocols.NodeID) func() bool {
					return func() bool {
						got := alice.Reach()
						return slices.Equal(got.Relays, passed) && slices.Equal(got.FailedRelays, failed)
					}
				}

				afterAtMost(t, 15*time.Second, "alice reports the failure", reports(nil, only))
				if !alice.Reach().LacksRelay() {
					t.Error("LacksRelay = false, want true")
				}
				relay.behavior.Store(int32(carries))
				afterAtMost(t, 80*time.Second, "alice reports the recovery", reports(only, nil))
				relay.behavior.Store(int32(b))
				afterAtMost(t, 6*time.Minute, "alice reports the second failure", reports(nil, only))

				if got := alice.announcedRelays(); len(got) != 1 {
					t.Errorf("alice announces %v, want her only relay until she has a better one", got)
				}
			})
		})
	}
}

// Otherwise other members would dial the failed relay, and their 'frostfed doctor' would count it as a second route.
func TestFailedRelayIsNotAnnouncedBesideOneThatWorks(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		liar := newClique(t, 0, 1, refuses)[0]
		honest := newClique(t, 100, 1, carries)[0]
		alice := start(t, atHome(t, 0, 1, liar.addr, honest.addr))
		pass(time.Minute)
		if got := alice.announcedRelays(); !slices.Equal(got, []peer.ID{honest.ID()}) {
			t.Errorf("alice announces %v, want only %s", got, honest.ID())
		}

		liar.behavior.Store(int32(carries))

		afterAtMost(t, 80*time.Second, "alice announces both", func() bool { return len(alice.announcedRelays()) == 2 })
	})
}

func TestMemberLacksARelayIfItsOwnIsDown(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 3)
		relay := newHostileRelay(t, 1)
		absentMember := "/ip4/51.9.0.1/tcp/1/p2p/" + ids[2].String()
		alice := start(t, private(t, "alice", ids, relay.addr))
		bob := start(t, private(t, "bob", ids, absentMember))
		pass(10 * time.Second)
		if alice.Reach().LacksRelay() {
			t.Error("alice lacks a relay while hers is running")
		}

		relay.Close()
		pass(10 * time.Second)

		if !alice.Reach().LacksRelay() {
			t.Error("alice doesn't lack a relay, although her only one is down")
		}
		if bob.Reach().LacksRelay() {
			t.Error("bob lacks a relay, but his only seed node is a member, whose absence is the problem")
		}
	})
}

// The member isn't missing anyone, so only its own probes can tell it to move.
func TestReservationsThatStopWorkingAreReplaced(t *testing.T) {
	for _, isPublicNetwork := range []bool{false, true} {
		inVirtualTime(t, func(t *testing.T) {
			relays := newClique(t, 0, 6, carries)
			cfg := atHome(t, 0, 1, xslices.Map(relays, func(r *hostileRelay) string { return r.addr })...)
			cfg.PublicNetwork = isPublicNetwork
			alice := start(t, cfg)
			pass(time.Minute)
			before := alice.announcedRelays()
			if len(before) < 2 {
				t.Fatalf("alice announces %v, want at least two relays", before)
			}

			var honest []*hostileRelay
			for _, r := range relays {
				if slices.Contains(before, r.ID()) {
					r.behavior.Store(int32(refuses))
				} else {
					honest = append(honest, r)
				}
			}

			afterAtMost(t, 6*time.Minute, "alice has replaced every relay", func() bool {
				return alice.countAmong(honest) == len(before)
			})
		})
	}
}

// The liar answers first and takes every slot. It can't keep them, even if it passes every probe and then hides that
// the relays came from it.
func TestOneSeedsNeighborsDoNotKeepEverySlot(t *testing.T) {
	tricks := map[string]func(alice *node, liars []*hostileRelay){
		"none":        func(*node, []*hostileRelay) {},
		"disconnects": func(_ *node, liars []*hostileRelay) { liars[0].Close() },
		"makes its own slots take arbitrary peers": func(alice *node, liars []*hostileRelay) {
			liars[0].RemoveStreamHandler(discovery.PublicProtocol)
			slots := alice.paths.Slots()
			for _, r := range liars {
				if r.ID() == slots[0] || r.ID() == slots[2] {
					r.Close()
				}
			}
		},
	}

	for name, trick := range tricks {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				liars := newClique(t, 0, 6, passesProbes)
				liars[0].RemoveStreamHandler(proto.ProtoIDv2Hop)
				honest := newClique(t, 100, 3, carries)
				var isLate atomic.Bool
				internetOf(t).Hole = func(to netip.AddrPort) bool { return to.Addr().As4()[1] >= 100 && !isLate.Load() }
				alice := start(t, atHome(t, 0, 1, liars[0].addr, honest[0].addr))
				isCaptured := func() bool { return alice.countAmong(liars) == 3 }
				afterAtMost(t, time.Minute, "the liar has every slot", isCaptured)
				trick(alice, liars)
				pass(time.Second)
				afterAtMost(t, time.Minute, "the liar has every slot again", isCaptured)

				isLate.Store(true)

				hasHonestRelay := func() bool { return alice.countAmong(honest) > 0 }
				afterAtMost(t, time.Minute, "alice has an honest relay", hasHonestRelay)
				pass(time.Minute)
				settled := alice.announcedRelays()
				pass(15 * time.Minute)
				if got := alice.announcedRelays(); !slices.Equal(got, settled) || !hasHonestRelay() {
					t.Errorf("alice moved from %v to %v, want her to stay, with an honest relay", settled, got)
				}
			})
		})
	}
}

// While the honest seed node is down, the liar is the only source of new relays.
func TestRelayIsKeptWhileItsSeedIsDown(t *testing.T) {
	tests := map[string]struct {
		members     int
		liarsHangUp bool
		isLiarLate  bool // it only answers once the honest seed node is down
	}{
		"a member is absent":        {members: 2},
		"the liar's relays hang up": {members: 1, liarsHangUp: true},
		"the liar answers late":     {members: 2, isLiarLate: true},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				liars := newClique(t, 0, 6, passesProbes)
				honest := newClique(t, 100, 2, carries)
				honest[0].RemoveStreamHandler(proto.ProtoIDv2Hop)
				var isLiarCut atomic.Bool
				isLiarCut.Store(test.isLiarLate)
				internetOf(t).Hole = func(to netip.AddrPort) bool {
					return to.Addr().As4()[1] < 100 && isLiarCut.Load()
				}
				alice := start(t, atHome(t, 0, test.members, honest[0].addr, liars[0].addr))
				pass(20 * time.Second)

				honest[0].Close()
				isLiarCut.Store(false)
				pass(time.Second)
				if test.liarsHangUp {
					hangUp(liars, alice)
				}

				for range 18 {
					pass(10 * time.Second)
					if alice.countAmong(honest) == 0 {
						t.Fatalf("alice announces %v, want her to keep %s", alice.announcedRelays(), honest[1].ID())
					}
				}
			})
		})
	}
}

func hangUp(relays []*hostileRelay, on *node) {
	for _, r := range relays {
		r.Network().ClosePeer(on.self)
	}
}

// With four seed nodes, the liar and the honest one share a slot. The other two have no relays to offer.
func TestSeedsThatShareASlotTakeTurns(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		liars := newClique(t, 0, 12, passesProbes)
		honest := newClique(t, 100, 2, carries)
		seeds := []string{liars[0].addr}
		for _, seed := range []*hostileRelay{newHostileRelay(t, 50), newHostileRelay(t, 51), honest[0]} {
			seed.RemoveStreamHandler(proto.ProtoIDv2Hop)
			seeds = append(seeds, seed.addr)
		}
		var isLate atomic.Bool
		internetOf(t).Hole = func(to netip.AddrPort) bool { return to.Addr().As4()[1] >= 100 && !isLate.Load() }
		alice := start(t, atHome(t, 0, 2, seeds...))
		afterAtMost(t, time.Minute, "the liar has every slot", func() bool { return alice.countAmong(liars) == 3 })

		isLate.Store(true)

		afterAtMost(t, 3*time.Minute, "alice has an honest relay", func() bool { return alice.countAmong(honest) > 0 })
	})
}

// Each change of address costs an announcement in the DHT and a round of gossip.
func TestRelaysCannotKeepChangingAMembersAddresses(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		liars := newClique(t, 0, 6, passesProbes)
		alice := start(t, atHome(t, 0, 1, liars[0].addr))
		pass(time.Minute)

		changes := 0
		for range 150 { // five minutes
			before := alice.announcedRelays()
			hangUp(liars[1:], alice)
			pass(2 * time.Second)
			if !slices.Equal(alice.announcedRelays(), before) {
				changes++
			}
		}
		if changes > 20 {
			t.Errorf("alice changed her addresses %d times, want at most 20", changes)
		}

		pass(time.Minute)
		got, want := alice.announcedRelays(), alice.paths.Slots()
		slices.Sort(got)
		slices.Sort(want)
		if len(got) != 3 || !slices.Equal(got, want) {
			t.Errorf("afterward, alice announces %v, want the three relays in her slots, %v", got, want)
		}
	})
}

// Members have a lying seed node and an honest one that doesn't relay. The captured members only hear from the liar
// until it has all their slots.
func TestLyingSeedDoesNotKeepMembersApart(t *testing.T) {
	level.Need(t, level.CI)
	federations := map[string]struct{ members, captured int }{
		"both captured": {members: 2, captured: 2},
		"one of four":   {members: 4, captured: 1},
	}

	for federation, f := range federations {
		for name, b := range uselessRelays {
			t.Run(federation+"/"+name, func(t *testing.T) {
				if b != refuses && b != passesProbes {
					level.Need(t, level.Long)
				}
				inVirtualTime(t, func(t *testing.T) {
					ipfs := ipfsNetwork(t, 4)
					ipfs[0].relay.Close()
					liars := newClique(t, 0, 12, b)
					var isCut atomic.Bool
					internetOf(t).Hole = func(to netip.AddrPort) bool {
						network := to.Addr().As4()[0]
						return network == 52 || (network == 51 && isCut.Load())
					}

					var members []*node
					for i := range f.members {
						if i == f.members-f.captured {
							pass(time.Minute) // the others connect first
							isCut.Store(true)
						}
						members = append(members, start(t, atHome(t, i, f.members, ipfs[0].seed, liars[0].addr)))
					}
					for _, m := range members[f.members-f.captured:] {
						isCaptured := func() bool { return m.countAmong(liars) == 3 }
						afterAtMost(t, time.Minute, "the liar has every slot", isCaptured)
					}

					isCut.Store(false)
					took := afterAtMost(t, 3*time.Minute, "the members connect", allConnected(members))
					t.Logf("connected after %v", took)
				})
			})
		}
	}
}

// Every relay that the members know of passes its probes, but turns members away. Then some of the unused ones become
// honest, which the members can only find out by trying them.
func TestIsolatedMembersTryOtherRelays(t *testing.T) {
	level.Need(t, level.CI)
	inVirtualTime(t, func(t *testing.T) {
		ipfs := ipfsNetwork(t, 1)
		ipfs[0].relay.Close()
		relays := newClique(t, 0, 12, passesProbes)
		for _, r := range relays {
			must.Do(t, r.Connect(deadline(t), peer.AddrInfo{ID: ipfs[0].ID(), Addrs: ipfs[0].Addrs()}))
		}
		eventually(t, "the seed knows the relays", func() bool { return ipfs[0].dht.RoutingTable().Size() == 12 })
		members := []*node{start(t, atHome(t, 0, 2, ipfs[0].seed)), start(t, atHome(t, 1, 2, ipfs[0].seed))}
		afterAtMost(t, 20*time.Second, "both have three relays", func() bool {
			return members[0].countAmong(relays) == 3 && members[1].countAmong(relays) == 3
		})

		for _, r := range relays {
			if !members[0].paths.HasSlot(r.ID()) && !members[1].paths.HasSlot(r.ID()) {
				r.behavior.Store(int32(carries))
			}
		}

		t.Logf("connected after %v", afterAtMost(t, 10*time.Minute, "the members connect", allConnected(members)))
	})
}

// Otherwise the absent member's saved addresses would all be stale when it comes back.
func TestMembersWithAQuorumKeepTheirRelays(t *testing.T) {
	level.Need(t, level.Long)
	inVirtualTime(t, func(t *testing.T) {
		ipfs := ipfsNetwork(t, 6)
		var configs []Config
		for i := range 4 {
			configs = append(configs, atHome(t, i, 4, ipfs[0].seed))
		}
		members := startAll(t, configs)
		pass(time.Minute)
		before := members[0].announcedRelays()

		members[3].stop()
		pass(20 * time.Minute)

		if got := members[0].announcedRelays(); !slices.Equal(got, before) {
			t.Errorf("alice moved from %v to %v, want her to stay", before, got)
		}
	})
}

// flatter is an AutoNAT server that reports every address as reachable. It "dials back" over the client's own
// connection.
func flatter(s network.Stream) {
	defer s.Close()
	var request natpb.Message
	if pbio.NewDelimitedReader(s, 8<<10).ReadMsg(&request) != nil {
		return
	}
	back, err := s.Conn().NewStream(context.Background())
	if err != nil {
		return
	}
	defer back.Close()

	for _, line := range []string{"/multistream/1.0.0\n", autonatv2.DialBackProtocol + "\n"} {
		back.Write(append([]byte{byte(len(line))}, line...))
	}
	pbio.NewDelimitedWriter(back).WriteMsg(&natpb.DialBack{Nonce: request.GetDialRequest().GetNonce()})
	pass(300 * time.Millisecond)
	response := &natpb.DialResponse{Status: natpb.DialResponse_OK, DialStatus: natpb.DialStatus_OK}
	pbio.NewDelimitedWriter(s).WriteMsg(&natpb.Message{Msg: &natpb.Message_DialResponse{DialResponse: response}})
}

func TestMembersKeepTheirRelaysWhenStrangersCallThemPublic(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		ipfs := ipfsNetwork(t, 4)
		ipfs[0].relay.Close()
		for _, n := range ipfs {
			n.SetStreamHandler(autonatv2.DialProtocol, flatter)
		}
		t.Cleanup(func() { pass(time.Minute) }) // the flatterers' pauses outlive their hosts

		var members []*node
		for i := range 2 {
			cfg := atHome(t, i, 2, ipfs[0].seed)
			cfg.Reachability = ReachAuto
			member := start(t, cfg)
			afterAtMost(t, time.Minute, "the member believes that it's public", member.paths.Public)
			pass(10 * time.Second)
			if got := member.announcedRelays(); len(got) != 3 {
				t.Errorf("the member announces %v, want three relays", got)
			}
			members = append(members, member)
		}

		awaitMesh(t, members)
	})
}

func TestPublicMemberGetsASlotOnThePublicNetwork(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		ipfs := ipfsNetwork(t, 4)
		alice := start(t, atHome(t, 0, 2, ipfs[0].seed))
		eventually(t, "alice has three public relays", func() bool { return len(alice.announcedRelays()) == 3 })

		cfg := atHome(t, 1, 2, ipfs[0].seed)
		cfg.Listen = []string{"/ip4/54.0.0.1/tcp/9470"}
		cfg.Reachability = ReachPublic
		bob := start(t, cfg)

		afterAtMost(t, 2*time.Minute, "alice announces bob as a relay", func() bool {
			return slices.Contains(alice.announcedRelays(), bob.self)
		})
	})
}

func TestOwnRelayIsOnlyAProblemWithoutAPublicSeed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		ipfs := ipfsNetwork(t, 1)
		cfg := config(t, "relay", nil)
		cfg.Listen = []string{"/ip4/54.0.0.1/tcp/9470"}
		own := start(t, cfg)
		down := "/ip4/51.9.0.1/tcp/1/p2p/" + numbered(t, 1).String()
		tests := map[string]struct {
			other []string
			want  bool
		}{
			"alone":                  {},
			"beside a public seed":   {other: []string{ipfs[0].seed}, want: true},
			"beside one that's down": {other: []string{down}, want: true},
		}

		for name, test := range tests {
			alice := start(t, atHome(t, 0, 1, append(own.Addrs(), test.other...)...))
			eventually(t, "the relay works", func() bool { return slices.Contains(alice.Reach().Relays, own.ID()) })
			if got := alice.Seeds()[0]; got.IsRelayOnly != test.want {
				t.Errorf("%s: the seed node is %+v, want IsRelayOnly = %t", name, got, test.want)
			}
			alice.stop()
		}
	})
}
