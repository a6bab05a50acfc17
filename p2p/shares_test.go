//nolint:forbidigo // time.Sleep only moves the clock of synctest
package p2p

import (
	"context"
	"fmt"
	"testing"
	"time"

	kadpb "github.com/libp2p/go-libp2p-kad-dht/pb"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/peer"
	natpb "github.com/libp2p/go-libp2p/p2p/protocol/autonatv2/pb"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/proto"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/util"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/p2p/internal/discovery"
	"github.com/frostfed/frostfed/protocols"
)

// In these tests an attacker uses up a limit, and a member must still be served at its first attempt.

func TestCircuitsOfOthersCannotSeparateMembers(t *testing.T) {
	_, ids := roster(t, 3)
	tests := map[string]struct {
		attacker string
		relayFor []peer.ID
	}{
		"a non-member at the members' relay": {"mallory", ids},
		"a member at the members' relay":     {"carol", ids},
		"a non-member at an open relay":      {"mallory", nil},
	}

	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				cfg := config(t, "seed", nil)
				cfg.RelayFor = c.relayFor
				seed := start(t, cfg)
				cfg = private(t, "alice", ids, seed.Addrs()[0])
				cfg.timing = defaultTiming
				alice := start(t, cfg)

				// Alice can't dial these two, and they don't dial her automatically.
				attacker := nonMember(t, c.attacker)
				bob := start(t, private(t, "bob", nil)).host
				for _, h := range []host.Host{attacker, bob} {
					must.Do(t, h.Connect(deadline(t), info(t, seed)))
				}
				time.Sleep(2 * time.Second)

				for i := 0; counter(t, alice.metrics.limited.WithLabelValues("circuits")) == 0; i++ {
					s, err := attacker.NewStream(deadline(t), seed.self, proto.ProtoIDv2Hop)
					if err != nil || i == 100 {
						t.Fatalf("circuit %d: error %v, want to reach alice's limit", i, err)
					}
					util.NewDelimitedWriter(s).WriteMsg(connectTo(alice.self))
					time.Sleep(50 * time.Millisecond)
					if c.relayFor != nil { // otherwise it keeps its place
						s.Reset()
					}
				}

				to := through(seed.self, alice.self)
				if err := bob.Connect(deadline(t), to); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestNonMembersCannotUseUpDialBacks(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		alice := startAt(t, "alice", ipv6(1), ids...)
		for i := range nonMembersDialBacks/peerDialBacks + len(ids) {
			mallory := visit(t, fmt.Sprint("mallory", i), ipv6(3+i), alice)
			for range peerDialBacks {
				askDialBack(t, mallory, alice.self)
			}
		}

		bob := visit(t, "bob", ipv6(2), alice)
		if got := askDialBack(t, bob, alice.self, ma.StringCast(ipv6(2)).Bytes()); got != natpb.DialResponse_OK {
			t.Errorf("the member's request ended with %v, want OK", got)
		}
	})
}

// The attacker shares the member's address, as it would behind the same relay.
func TestNonMembersCannotUseUpQueries(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		alice := start(t, config(t, "alice", ids))
		alice.HandleQueries(HistoryProtocol, func(_ context.Context, _ protocols.NodeID, q []byte) []byte {
			return q
		})
		bob := start(t, config(t, "bob", ids))
		mallory := start(t, config(t, "mallory", nil))

		for _, n := range []*node{mallory, bob} {
			answers := 0
			for ; answers < 2*addressQueryRate.Burst; answers++ {
				_, err := n.Ask(t.Context(), alice.ID(), info(t, alice).Addrs, HistoryProtocol, []byte{1})
				if err != nil {
					break
				}
			}
			if answers < addressQueryRate.Burst || answers == 2*addressQueryRate.Burst {
				t.Errorf("%d answers before a refusal, want about %d", answers, addressQueryRate.Burst)
			}
		}
	})
}

// The attacker has the member's address.
func TestNonMembersCannotUseUpDHTRequests(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const burst = 400
		internetOf(t).Delay = time.Microsecond // so that the limit hardly refills
		_, ids := roster(t, 2)
		alice := start(t, config(t, "alice", ids))

		for _, name := range []string{"mallory", "bob"} {
			s := open(t, nonMember(t, name), alice, discovery.Protocol, nil)
			r := util.NewDelimitedReader(s, 4<<10)
			w := util.NewDelimitedWriter(s)
			request := kadpb.NewMessage(kadpb.Message_FIND_NODE, []byte{1}, 0)
			answers := 0
			for answers < 2*burst {
				if err := w.WriteMsg(request); err != nil {
					break
				}
				if err := r.ReadMsg(new(kadpb.Message)); err != nil {
					break
				}
				answers++
			}

			if answers < burst || answers == 2*burst {
				t.Errorf("%s gets %d answers before a refusal, want about %d", name, answers, burst)
			}
		}
	})
}
