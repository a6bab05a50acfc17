package p2p

import (
	"net/netip"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/host"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// Two members are public, but cannot dial each other, as if one had only IPv4 and the other only IPv6.
func TestPublicMembersThatCannotDialEachOtherUseTheirSeed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		names, ids := roster(t, 2)
		internetOf(t).Hole = func(to netip.AddrPort) bool { return to.Port() != 7000 }
		t.Cleanup(func() { pass(time.Minute) }) // AutoNAT's dials into the hole outlive their hosts.

		seedConfig := config(t, "seed", nil)
		seedConfig.Listen = []string{"/ip4/51.15.0.2/tcp/7000"}
		seedConfig.RelayFor = ids
		seed := start(t, seedConfig)

		var configs []Config
		for _, name := range names {
			cfg := config(t, name, ids, seed.Addrs()[0])
			cfg.Reachability = ReachPublic
			cfg.timing = defaultTiming
			configs = append(configs, cfg)
		}
		members := startAll(t, configs)
		alice, bob := members[0], members[1]
		alice.awaitPath(bob.self, PathRelayed, seed.self)
		if got := alice.Reach().Relays; len(got) != 1 || got[0] != seed.ID() {
			t.Errorf("alice reports reservations on %v, want one on the seed node", got)
		}

		// A relay that restarts has forgotten its reservations.
		seed.stop()
		alice.awaitEvent(PeerDown{ID: bob.ID()})
		eventually(t, "alice reports no reservation", func() bool { return len(alice.Reach().Relays) == 0 })
		start(t, seedConfig)
		awaitMesh(t, members)
	})
}

// The only relay that reaches bob fails for a while. Alice also knows a relay on which bob has no reservation.
func TestFailedRelayIsUsedAgainIfNoOtherReachesTheMember(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		names, ids := roster(t, 2)
		shared := newHostileRelay(t, 1)
		var configs []Config
		for _, name := range names {
			own := start(t, config(t, "relay of "+name, nil))
			cfg := private(t, name, ids, shared.addr, own.Addrs()[0])
			cfg.timing = defaultTiming
			configs = append(configs, cfg)
		}
		members := startAll(t, configs)
		alice, bob := members[0], members[1]
		alice.awaitPath(bob.self, PathRelayed, shared.ID())

		shared.behavior.Store(int32(drops))
		pass(2 * time.Minute)
		if alice.Peers()[0].Up {
			t.Fatal("alice reached bob, want them to depend on the shared relay")
		}

		shared.behavior.Store(int32(carries))
		awaitMesh(t, members)
	})
}

func TestReservationsOutlastAWrongClockOfTheRelay(t *testing.T) {
	level.Need(t, level.CI)
	tests := map[string]struct {
		clockError   time.Duration
		reachability Reachability
		isSeed       bool // otherwise the member finds the relay in the public network
	}{
		"fast seed node":                {clockError: 20 * time.Minute, reachability: ReachPrivate, isSeed: true},
		"slow seed node":                {clockError: -2 * time.Hour, reachability: ReachPrivate, isSeed: true},
		"fast seed node, public member": {clockError: 24 * time.Hour, reachability: ReachPublic, isSeed: true},
		"fast public relay":             {clockError: 24 * time.Hour, reachability: ReachPrivate},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				relay := newHostileRelay(t, 1)
				relay.clockError.Store(int64(test.clockError))
				seed := relay
				if !test.isSeed {
					seed = newHostileRelay(t, 2)
				}
				cfg := atHome(t, 0, 1, seed.addr)
				cfg.Reachability = test.reachability
				cfg.PublicNetwork = !test.isSeed
				alice := start(t, cfg)
				must.Do(t, alice.host.Connect(deadline(t), *host.InfoFromHost(relay)))

				for minute := 1; minute <= 130; minute++ {
					pass(time.Minute)
					at, ok := relay.reservedAt.Load(alice.self)
					if !ok || time.Since(at.(time.Time)) >= time.Hour {
						t.Fatalf("alice has no reservation after %d minutes", minute)
					}
				}
			})
		})
	}
}
