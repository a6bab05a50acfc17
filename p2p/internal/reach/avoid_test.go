package reach

import (
	"errors"
	"testing"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/proto"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/relay"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/base/barehost"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// If a libp2p upgrade rewords this error, we'd start avoiding honest relays whenever a member has no reservation.
func TestRelayRefusalMatchesLibp2p(t *testing.T) {
	newHost := func(t *testing.T, cfg barehost.Config) host.Host {
		h := must.Get(barehost.New(cfg))
		t.Cleanup(func() { h.Close() })
		return h
	}
	cases := map[string]struct {
		serve func(*testing.T, host.Host)
		want  bool
	}{
		"no reservation": {
			serve: func(t *testing.T, h host.Host) {
				service := must.Get(relay.New(h))
				t.Cleanup(func() { service.Close() })
			},
			want: true,
		},
		"broken relay": {
			serve: func(_ *testing.T, h host.Host) {
				h.SetStreamHandler(proto.ProtoIDv2Hop, func(s network.Stream) { s.Reset() })
			},
			want: false,
		},
	}

	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			server := newHost(t, barehost.Config{Listen: true})
			c.serve(t, server)
			dialer := newHost(t, barehost.Config{Circuits: true})
			member := newHost(t, barehost.Config{})
			addr := server.Addrs()[0].Encapsulate(ma.StringCast("/p2p/" + server.ID().String() + "/p2p-circuit"))

			err := dialer.Connect(t.Context(), peer.AddrInfo{ID: member.ID(), Addrs: []ma.Multiaddr{addr}})

			dial, ok := errors.AsType[*swarm.DialError](err)
			if !ok || len(dial.DialErrors) != 1 {
				t.Fatalf("Connect = %v, want one failed dial", err)
			}
			if cause := dial.DialErrors[0].Cause; isRelayRefusal(cause) != c.want {
				t.Errorf("isRelayRefusal(%q) = %t, want %t", cause, !c.want, c.want)
			}
		})
	}
}
