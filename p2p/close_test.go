package p2p

import (
	"io"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/proto"
	"github.com/libp2p/go-libp2p/p2p/protocol/holepunch"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

// neverAnswer returns a stream handler that only reads, and a channel that is closed at its first request.
func neverAnswer() (network.StreamHandler, <-chan struct{}) {
	asked := make(chan struct{})
	note := sync.OnceFunc(func() { close(asked) })
	return func(s network.Stream) {
		note()
		io.Copy(io.Discard, s)
		s.Reset()
	}, asked
}

// wantPromptClose closes a node as soon as its request has arrived.
func wantPromptClose(t *testing.T, n *node, asked <-chan struct{}) {
	t.Helper()
	select {
	case <-asked:
	case <-deadline(t).Done():
		t.Fatal("no request arrived")
	}

	began := time.Now()
	n.stop()
	if time.Since(began) > drainTimeout {
		t.Errorf("Close took %v, want at most %v", time.Since(began), drainTimeout)
	}
}

func TestCloseDoesNotWaitForAReservation(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		relay := newHostileRelay(t, 1)
		handler, asked := neverAnswer()
		relay.SetStreamHandler(proto.ProtoIDv2Hop, handler)
		wantPromptClose(t, start(t, private(t, "alice", ids, relay.addr)), asked)
	})
}

func TestCloseDoesNotWaitForHolePunching(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		relay := newHostileRelay(t, 1)
		cfg := private(t, "alice", ids, relay.addr)
		cfg.Announce = []string{"/ip4/51.15.2.1/tcp/7000"} // libp2p only hole punches with a public address
		alice := start(t, cfg)
		eventually(t, "alice has a reservation", func() bool { return alice.paths.HasSlot(relay.ID()) })

		bob := relayClient(t, "bob")
		handler, asked := neverAnswer()
		bob.SetStreamHandler(holepunch.Protocol, handler)
		way := peer.AddrInfo{ID: ids[0], Addrs: []ma.Multiaddr{ma.StringCast(relay.addr + "/p2p-circuit")}}
		eventually(t, "alice supports hole punching", func() bool {
			return slices.Contains(alice.host.Mux().Protocols(), holepunch.Protocol)
		})

		must.Do(t, bob.Connect(deadline(t), way))
		wantPromptClose(t, alice, asked)
	})
}
