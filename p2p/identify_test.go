package p2p

import (
	"slices"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/p2p/protocol/identify"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

// startWithoutIdentify starts a relay that fails every identify request, and then Alice, who needs it.
func startWithoutIdentify(t *testing.T, relayName string) (relay, alice *node) {
	names, ids := roster(t, 2)
	cfg := config(t, relayName, nil)
	if slices.Contains(names, relayName) {
		cfg.Members = ids
	}
	cfg.Reachability = ReachPublic
	cfg.timing = defaultTiming
	relay = start(t, cfg)
	relay.host.SetStreamHandler(identify.ID, func(s network.Stream) { s.Reset() })

	cfg = private(t, "alice", ids, relay.Addrs()[0])
	cfg.timing = defaultTiming
	alice = start(t, cfg)
	alice.host.RemoveStreamHandler(identify.IDPush) // a push would make up for the failure
	return relay, alice
}

func TestRelayIsUsedAfterIdentifyFailed(t *testing.T) {
	for role, name := range map[string]string{"seed node": "seed", "member": "bob"} {
		t.Run(role, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				relay, alice := startWithoutIdentify(t, name)
				pass(5 * time.Second)
				if got := alice.Reach().Relays; len(got) > 0 {
					t.Fatalf("alice has reservations on %v without identify, want none", got)
				}

				service := must.Get(identify.NewIDService(relay.host))
				service.Start()
				defer service.Close()
				pass(2 * time.Minute)

				if got := alice.Reach().Relays; !slices.Contains(got, relay.ID()) {
					t.Errorf("alice has reservations on %v, want one on the %s", got, role)
				}
			})
		})
	}
}

func TestLinkThatNeverIdentifiesIsClosedLessAndLessOften(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		bob, alice := startWithoutIdentify(t, "bob")

		pass(20 * time.Minute)

		conns := alice.host.Network().ConnsToPeer(bob.self)
		if len(conns) == 0 || time.Since(conns[0].Stat().Opened) < 5*time.Minute {
			t.Errorf("alice has the connections %v, want one that has lasted five minutes", conns)
		}
	})
}
