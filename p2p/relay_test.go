package p2p

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/event"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/host/eventbus"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/client"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/proto"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/base/barehost"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// These are a relay's limits for one circuit, in bytes per direction.
const (
	nonMemberBytes     = 128 << 10
	memberBytesRelayed = 1 << 30
)

// private returns the configuration of a member that can't be dialed because it doesn't listen.
func private(tb testing.TB, name string, members []peer.ID, seeds ...string) Config {
	cfg := config(tb, name, members, seeds...)
	cfg.Listen = nil
	cfg.Reachability = ReachPrivate
	return cfg
}

// awaitPath waits until n sees the member on a path of this kind.
func (n *node) awaitPath(id peer.ID, kind Path, by peer.ID) {
	n.tb.Helper()
	eventually(n.tb, string(kind)+" path", func() bool {
		for _, p := range n.Peers() {
			if peer.ID(p.ID) == id {
				return p.Up && p.Path == kind && peer.ID(p.Relay) == by && p.Direct == (kind != PathRelayed)
			}
		}
		return false
	})
}

// Two members that cannot be dialed connect through a seed node that is not a member. Noise encrypts their traffic end
// to end.
func TestPrivateMembersMeetThroughRelay(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		seedConfig := config(t, "seed", nil)
		seedConfig.RelayFor = ids
		seed := start(t, seedConfig)
		alice := start(t, private(t, "alice", ids, seed.Addrs()[0]))
		bob := start(t, private(t, "bob", ids, seed.Addrs()[0]))
		alice.awaitUp(ids...)
		bob.awaitUp(ids...)
		alice.awaitPath(ids[1], PathRelayed, seed.self)
		bob.awaitPath(ids[0], PathRelayed, seed.self)

		noise := false
		ends := []struct {
			n  *node
			to peer.ID
		}{
			{alice, bob.self},
			{bob, alice.self},
		}

		for _, end := range ends {
			for _, c := range end.n.host.Network().ConnsToPeer(end.to) {
				if c.Stat().Direction == network.DirInbound { // libp2p reports the security protocol only at this end
					noise = c.ConnState().Security == "/noise"
				}
				if key := c.RemotePublicKey(); key == nil || !end.to.MatchesPublicKey(key) {
					t.Error("the peer's key was not authenticated")
				}
			}
		}
		if !noise {
			t.Error("the relayed connection does not use Noise end to end")
		}

		// Send more bytes than the circuit of a non-member may carry.
		body := bytes.Repeat([]byte{7}, MaxFrame)
		sent := 0
		for sent <= 2*nonMemberBytes {
			if !alice.Send(bob.ID(), protocols.Sign, body) {
				t.Fatal("send refused")
			}
			sent += len(body)
		}
		bob.await("all frames", func(events []Event) bool {
			got := 0
			for _, e := range events {
				if f, ok := e.(Frame); ok {
					got += len(f.Body)
				}
				if _, ok := e.(PeerDown); ok {
					t.Fatal("the circuit was cut")
				}
			}
			return got == sent
		})
	})
}

// A member relays for the other members. When it stops, they reconnect through the next relay.
func TestRelayDies(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 4)
		alice := start(t, config(t, "alice", ids))
		bob := start(t, config(t, "bob", ids, alice.Addrs()[0]))
		seeds := []string{alice.Addrs()[0], bob.Addrs()[0]}
		carol := start(t, private(t, "carol", ids, seeds...))
		dave := start(t, private(t, "dave", ids, seeds...))
		for _, n := range []*node{alice, bob, carol, dave} {
			n.awaitUp(ids...)
		}

		awaitSingleCircuit(t, carol, dave)
		_, by, _ := carol.paths.Path(dave.self)
		first, second := alice, bob
		if by == bob.self {
			first, second = bob, alice
		} else if by != alice.self {
			t.Fatalf("carol reaches dave through %q", by)
		}

		first.stop()
		carol.awaitPath(dave.self, PathRelayed, second.self)
		dave.awaitPath(carol.self, PathRelayed, second.self)
		eventually(t, "carol sends to dave", func() bool {
			return carol.Send(dave.ID(), protocols.Sign, []byte("still here"))
		})
		dave.awaitEvent(Frame{From: carol.ID(), Protocol: protocols.Sign, Body: []byte("still here")})
	})
}

// Streams move to a direct connection when one appears, and the relayed connection is closed.
func TestRelayedBecomesDirect(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		seedConfig := config(t, "seed", nil)
		seedConfig.RelayFor = ids
		seed := start(t, seedConfig)
		alice := start(t, private(t, "alice", ids, seed.Addrs()[0]))
		bob := start(t, private(t, "bob", ids, seed.Addrs()[0]))
		alice.awaitPath(bob.self, PathRelayed, seed.self)
		bob.awaitPath(alice.self, PathRelayed, seed.self)

		// Bob becomes reachable.
		must.Do(t, bob.host.Network().Listen(ma.StringCast("/ip4/127.0.0.1/tcp/0")))
		alice.awaitPath(bob.self, PathDirect, "")
		eventually(t, "the relayed connection is closed", func() bool {
			return len(alice.host.Network().ConnsToPeer(bob.self)) == 1 &&
				len(bob.host.Network().ConnsToPeer(alice.self)) == 1
		})

		eventually(t, "alice sends", func() bool { return alice.Send(bob.ID(), protocols.Echo, []byte("direct")) })
		bob.awaitEvent(Frame{From: alice.ID(), Protocol: protocols.Echo, Body: []byte("direct")})
	})
}

// relayClient starts a bare host that is a client of the relay protocol.
func relayClient(t *testing.T, name string) host.Host {
	k, _ := key(t, name)
	return bareHost(t, barehost.Config{Identity: k, Circuits: true})
}

func TestRelayLimits(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		alice := start(t, config(t, "alice", ids))
		tests := []struct {
			name  string
			bytes uint64
		}{
			{"bob", memberBytesRelayed},
			{"mallory", nonMemberBytes},
		}

		for _, test := range tests {
			h := relayClient(t, test.name)
			must.Do(t, h.Connect(deadline(t), info(t, alice)))
			slot, err := client.Reserve(deadline(t), h, info(t, alice))
			must.Do(t, err)
			if slot.LimitData != test.bytes {
				t.Errorf("%s may relay %d bytes, want %d", test.name, slot.LimitData, test.bytes)
			}
		}

		// A non-member reaches the member, under the limits for non-members.
		bob := ids[1]
		eve := relayClient(t, "eve")
		must.Do(t, eve.Connect(deadline(t), info(t, alice)))
		way := ma.StringCast(alice.Addrs()[0] + "/p2p-circuit/p2p/" + bob.String())
		ctx := network.WithAllowLimitedConn(deadline(t), "test")
		must.Do(t, eve.Connect(ctx, peer.AddrInfo{ID: bob, Addrs: []ma.Multiaddr{way}}))

		conn := eve.Network().ConnsToPeer(bob)[0]
		if !conn.Stat().Limited {
			t.Error("a non-member's circuit to a member is not limited")
		}
	})
}

func TestNoRelay(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		cfg := config(t, "alice", nil)
		cfg.NoRelay = true
		alice := start(t, cfg)
		mallory := relayClient(t, "mallory")
		must.Do(t, mallory.Connect(deadline(t), info(t, alice)))
		if _, err := client.Reserve(deadline(t), mallory, info(t, alice)); err == nil {
			t.Fatal("a host with NoRelay granted a reservation")
		}
	})
}

// A malformed request only closes its own stream.
func TestGarbageToRelay(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		alice := start(t, config(t, "alice", ids))
		bob := relayClient(t, "bob")
		tests := map[string][]byte{
			"too long":     {0xff, 0xff, 0xff, 0xff, 0x0f},
			"endless size": bytes.Repeat([]byte{0xff}, 11),
			"no protobuf":  {3, 0xff, 0xff, 0xff},
		}

		for name, garbage := range tests {
			resetCode(t, open(t, bob, alice, proto.ProtoIDv2Hop, garbage))
			if _, err := client.Reserve(deadline(t), bob, info(t, alice)); err != nil {
				t.Errorf("after %s: %v", name, err)
			}
		}
	})
}

// The results of AutoNAT v2 turn the relay and DHT services on and off. Inconclusive results change nothing.
func TestReachabilityFollowsProof(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		cfg := config(t, "alice", ids)
		cfg.AllowLoopback = false
		alice := start(t, cfg)
		if alice.paths.Public() {
			t.Fatal("the node is public before AutoNAT has confirmed an address")
		}

		prove, err := alice.host.EventBus().Emitter(new(event.EvtHostReachableAddrsChanged), eventbus.Stateful)
		must.Do(t, err)
		defer prove.Close()
		addr := ma.StringCast("/ip4/51.15.1.2/tcp/9470")
		serves := func() bool {
			protos := alice.host.Mux().Protocols()
			hop := slices.Contains(protos, proto.ProtoIDv2Hop)
			kad := slices.Contains(protos, "/frostfed/kad/1.0.0")
			if hop != kad {
				return !alice.paths.Public() // only one service has changed so far, so the caller must keep waiting
			}
			return hop
		}
		if serves() {
			t.Fatal("a private node serves the DHT and relays")
		}

		must.Do(t, prove.Emit(event.EvtHostReachableAddrsChanged{Unknown: []ma.Multiaddr{addr}}))
		must.Do(t, prove.Emit(event.EvtHostReachableAddrsChanged{Reachable: []ma.Multiaddr{addr}}))
		eventually(t, "it serves once public", func() bool { return alice.paths.Public() && serves() })

		must.Do(t, prove.Emit(event.EvtHostReachableAddrsChanged{Unreachable: []ma.Multiaddr{addr}}))
		eventually(t, "it stops when private", func() bool { return !alice.paths.Public() && !serves() })
	})
}

func TestUnknownReachability(t *testing.T) {
	cfg := config(t, "alice", nil)
	cfg.Reachability = "maybe"
	if _, err := New(context.Background(), cfg); !errors.Is(err, ErrReachability) {
		t.Fatalf("New: %v, want ErrReachability", err)
	}
}

// Members that have only QUIC in common connect over QUIC if it is enabled.
func TestQUIC(t *testing.T) {
	_, ids := roster(t, 2)
	quic := func(name string, seeds ...string) Config {
		cfg := config(t, name, ids, seeds...)
		cfg.QUIC = true
		cfg.Listen = []string{"/ip4/127.0.0.1/udp/0/quic-v1"}
		return cfg
	}

	alice := start(t, quic("alice"))
	bob := start(t, quic("bob", alice.Addrs()[0]))
	alice.awaitUp(ids...)
	bob.awaitUp(ids...)
	if addr := bob.Peers()[0].Addr; !strings.HasSuffix(addr, "/quic-v1") {
		t.Errorf("connected to %s, want a QUIC address", addr)
	}
}

// The first seed node is dialed over TCP even if QUIC is enabled, because it must observe the TCP address that hole
// punching needs.
func TestFirstSeedIsDialedByTCP(t *testing.T) {
	both := func(name string, seeds ...string) Config {
		cfg := config(t, name, nil, seeds...)
		cfg.QUIC = true
		cfg.Listen = append(cfg.Listen, "/ip4/127.0.0.1/udp/0/quic-v1")
		return cfg
	}

	seed := start(t, both("seed"))
	alice := start(t, both("alice", seed.Addrs()...))
	eventually(t, "the seed is connected", func() bool { return alice.paths.Direct(seed.self) != nil })
	if at := alice.paths.Direct(seed.self).RemoteMultiaddr(); !strings.Contains(at.String(), "/tcp/") {
		t.Errorf("connected at %v, want a TCP address", at)
	}
}

func TestRepeatedListenAddressCountsOnce(t *testing.T) {
	const addr = "/ip4/127.0.0.1/udp/0/quic-v1"
	cfg := config(t, "alice", nil)
	cfg.QUIC = true
	cfg.Listen = []string{addr, addr + "/"}
	if got := start(t, cfg).Addrs(); len(got) != 1 {
		t.Errorf("addresses = %q, want one", got)
	}
}

func TestOtherHostsKeepTheirTimeoutForRelays(t *testing.T) {
	if client.DialTimeout != time.Minute {
		t.Errorf("libp2p's global DialTimeout = %v, want its default of a minute", client.DialTimeout)
	}
}
