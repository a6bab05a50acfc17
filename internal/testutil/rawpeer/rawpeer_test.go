package rawpeer

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/frostfed/frostfed/internal/base/barehost"
	"github.com/frostfed/frostfed/internal/testutil/kit"
)

// A real libp2p host accepts the connection, and receives the data that is sent on it.
func TestRealHostAcceptsARawPeer(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
	defer cancel()
	h, err := barehost.New(barehost.Config{Listen: true})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	from := make(chan string, 1)
	h.SetStreamHandler("/echo", func(s network.Stream) {
		defer s.Close()
		from <- s.Conn().RemoteMultiaddr().String()
		io.Copy(s, s)
	})

	asked := make(chan struct{}, 1)
	c, err := Dial(ctx, peer.AddrInfo{ID: h.ID(), Addrs: host.InfoFromHost(h).Addrs},
		Options{From: netip.MustParseAddr("127.1.2.3"), Answer: func(s network.MuxedStream) {
			defer s.Reset()
			select {
			case asked <- struct{}{}: // the host runs identify with every peer
			default:
			}
		}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	// Identify updates its protocol list in the background, so the first response may not include /echo yet.
	kit.Eventually(t, "the host advertises its protocols", func(ctx context.Context) error {
		known, err := c.Protocols(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Contains(known, "/echo") || !slices.Contains(known, "/ipfs/id/1.0.0") {
			return fmt.Errorf("protocols = %v, want /echo and identify among them", known)
		}
		return nil
	})

	s, err := c.Open(ctx, "/echo")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Write([]byte("hello")); err != nil {
		t.Fatal(err)
	}
	if err := s.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	r, err := Agreed(s, "/echo")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(r); err != nil || string(got) != "hello" {
		t.Errorf("echo = %q, %v; want hello", got, err)
	}
	if addr := <-from; !strings.HasPrefix(addr, "/ip4/127.1.2.3/") {
		t.Errorf("the connection came from %s, want 127.1.2.3", addr)
	}
	select {
	case <-asked:
	case <-ctx.Done():
		t.Error("the host's own stream was not answered")
	}
	if s, err = c.Open(ctx, "/nothing"); err != nil {
		t.Fatal(err)
	}
	if _, err := Agreed(s, "/nothing"); err == nil {
		t.Error("the host agreed to a protocol that it does not support")
	}
	h.Close()
	select {
	case <-c.Gone():
	case <-ctx.Done():
		t.Error("the closed connection was not noticed")
	}
}
