package p2p

import (
	"fmt"
	"testing"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/protocol/autonatv2"
	natpb "github.com/libp2p/go-libp2p/p2p/protocol/autonatv2/pb"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/util"
	"github.com/libp2p/go-libp2p/p2p/protocol/ping"
	ma "github.com/multiformats/go-multiaddr"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

// These tests cover libp2p defaults that don't suit a federation.

func ipv6(site int) string { return fmt.Sprintf("/ip6/2600:51:%d00::2/tcp/9470", site) }

// startAt runs a public node at an address.
func startAt(t *testing.T, name, addr string, members ...peer.ID) *node {
	cfg := config(t, name, members)
	cfg.Listen = []string{addr}
	cfg.Reachability = ReachPublic
	return start(t, cfg)
}

// visit connects a bare host at an address to a node.
func visit(t *testing.T, name, addr string, to *node) host.Host {
	t.Helper()
	h := nonMember(t, name)
	must.Do(t, h.Network().Listen(ma.StringCast(addr)))
	must.Do(t, h.Connect(deadline(t), info(t, to)))
	return h
}

// askDialBack sends an AutoNAT request for some addresses. A refused stream gives the status E_INTERNAL_ERROR.
func askDialBack(t *testing.T, h host.Host, server peer.ID, addrs ...[]byte) natpb.DialResponse_ResponseStatus {
	var answer natpb.Message
	if s, err := h.NewStream(deadline(t), server, autonatv2.DialProtocol); err == nil {
		defer s.Reset()
		request := &natpb.Message_DialRequest{DialRequest: &natpb.DialRequest{Addrs: addrs}}
		util.NewDelimitedWriter(s).WriteMsg(&natpb.Message{Msg: request})
		util.NewDelimitedReader(s, 4<<10).ReadMsg(&answer)
	}
	return answer.GetDialResponse().GetStatus()
}

func TestFirstDialAfterAnOutageOfIPv6Succeeds(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		alice := startAt(t, "alice", ipv6(1))
		_, id := key(t, "bob")
		bob := peer.AddrInfo{ID: id, Addrs: []ma.Multiaddr{ma.StringCast(ipv6(2))}}

		for range 150 {
			if alice.paths.Dial(t.Context(), bob) == nil {
				t.Fatal("a dial succeeded before bob started")
			}
		}

		startAt(t, "bob", ipv6(2))
		if err := alice.paths.Dial(t.Context(), bob); err != nil {
			t.Error(err)
		}
	})
}

func TestNewNodeDialsBackOverIPv6OnceThatHasWorked(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		tests := []struct {
			server, client string
			want           natpb.DialResponse_ResponseStatus
		}{
			{ipv6(1), ipv6(2), natpb.DialResponse_OK},
			{"/ip4/51.1.0.2/tcp/9470", "/ip4/51.2.0.2/tcp/9470", natpb.DialResponse_E_DIAL_REFUSED},
		}

		for _, test := range tests {
			server := startAt(t, "seed", test.server)
			bob := visit(t, "bob", test.client, server)
			if got := askDialBack(t, bob, server.self, ma.StringCast(ipv6(2)).Bytes()); got != test.want {
				t.Errorf("the server at %s answered %v, want %v", test.server, got, test.want)
			}
		}
	})
}

func TestRelayAnswersPingAndHasMetrics(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		cfg := config(t, "seed", nil)
		registry := prometheus.NewRegistry()
		cfg.Registerer = registry
		seed := start(t, cfg)
		guest := nonMember(t, "guest")
		reserve(t, guest, seed)

		if result := <-ping.Ping(deadline(t), guest, seed.self); result.Error != nil || result.RTT == 0 {
			t.Errorf("ping = %+v, want a round trip", result)
		}

		families, err := registry.Gather()
		for _, family := range families {
			if family.GetName() == "libp2p_relaysvc_reservations_total" {
				return
			}
		}
		t.Errorf("no metric counts the reservation (error: %v)", err)
	})
}
