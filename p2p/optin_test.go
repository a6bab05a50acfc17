package p2p

import (
	"slices"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// Bob is on the public network, and Alice knows the relay at which he can be reached. Both are behind routers.
func TestThirdPartyRelaysNeedAnOptIn(t *testing.T) {
	tests := map[string]struct {
		configure func(alice *Config, relay *ipfsNode, bob peer.ID)
		isOnCard  bool
		isDialed  bool
	}{
		"by default": {configure: func(*Config, *ipfsNode, peer.ID) {}},
		"opted in": {isDialed: true, configure: func(alice *Config, _ *ipfsNode, _ peer.ID) {
			alice.PublicNetwork = true
			alice.Seeds = []string{"/ip4/51.9.0.1/tcp/4001/p2p/" + numbered(t, 100).String()} // down
		}},
		"as a seed node": {isDialed: true, configure: func(alice *Config, relay *ipfsNode, _ peer.ID) {
			alice.Seeds = []string{relay.seed}
		}},
		"in a seed's address": {isDialed: true, configure: func(alice *Config, relay *ipfsNode, bob peer.ID) {
			alice.Seeds = []string{relay.seed + "/p2p-circuit/p2p/" + bob.String()}
		}},
		"in an invitation": {configure: func(alice *Config, relay *ipfsNode, bob peer.ID) {
			alice.MemberAddrs = map[peer.ID][]string{bob: {relay.seed + "/p2p-circuit"}}
		}},
		"on a card": {isDialed: true, isOnCard: true, configure: func(*Config, *ipfsNode, peer.ID) {}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				relay := ipfsNetwork(t, 2)[1]
				bob := start(t, atHome(t, 1, 2, relay.seed))
				afterAtMost(t, time.Minute, "bob has a relay", func() bool {
					return slices.Contains(bob.announcedRelays(), relay.ID())
				})
				circuit := relay.seed + "/p2p-circuit"

				cfg := atHome(t, 0, 2)
				cfg.PublicNetwork = false
				cfg.AddrBook = &memBook{saved: map[protocols.NodeID][]string{bob.ID(): {circuit}}}
				test.configure(&cfg, relay, peer.ID(bob.ID()))
				alice := start(t, cfg)
				if test.isOnCard {
					must.Do(t, alice.SetMembers([]Member{{ID: bob.ID(), Addrs: []string{circuit}}}))
				}

				if test.isDialed {
					awaitMesh(t, []*node{alice, bob})
					if got := alice.Reach().BehindOtherRelays; len(got) != 0 {
						t.Errorf("BehindOtherRelays = %v, want none", got)
					}
					return
				}

				// libp2p also dials by itself, at addresses from identify and the DHT.
				way := peer.AddrInfo{ID: peer.ID(bob.ID()), Addrs: []ma.Multiaddr{ma.StringCast(circuit)}}
				if err := alice.host.Connect(network.WithAllowLimitedConn(deadline(t), "test"), way); err == nil {
					t.Error("libp2p connected to bob through the relay")
				}
				pass(2 * time.Minute)
				if _, err := relay.Peerstore().Get(peer.ID(alice.ID()), "AgentVersion"); err == nil {
					t.Error("the relay has heard from alice")
				}
				if got := alice.Reach().BehindOtherRelays; !slices.Equal(got, []protocols.NodeID{bob.ID()}) {
					t.Errorf("BehindOtherRelays = %v, want bob", got)
				}
			})
		})
	}
}
