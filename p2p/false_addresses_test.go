package p2p

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"testing"
	"time"

	kadpb "github.com/libp2p/go-libp2p-kad-dht/pb"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-msgio/pbio"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/p2p/internal/discovery"
)

// silentListener returns a listener that lets connections open but never responds, and its address.
func silentListener(t *testing.T) (net.Listener, ma.Multiaddr) {
	t.Helper()
	listener := must.Get(manet.Listen(ma.StringCast("/ip4/127.0.0.1/tcp/0")))
	t.Cleanup(func() { _ = listener.Close() })
	return manet.NetListener(listener), listener.Multiaddr()
}

func TestEndlessAnswerOfAWebSocketServerIsNotKeptInMemory(t *testing.T) {
	for name, proxy := range map[string]Proxy{"direct": {}, "proxied": startProxy(t).Proxy} {
		listener, addr := silentListener(t)
		const enough = 64 // MiB; more than the socket buffers hold
		sent := make(chan int, 1)
		go func() {
			count := 0
			defer func() { sent <- count }()
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			defer conn.Close()
			_, _ = http.ReadRequest(bufio.NewReader(conn)) // any request will do
			_, err = fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nEndless: ")
			for chunk := bytes.Repeat([]byte{'a'}, 1<<20); err == nil && count < enough; count++ {
				_, err = conn.Write(chunk)
			}
		}()

		prober, err := NewProber("test", false, proxy)
		must.Do(t, err)
		bob := start(t, config(t, "bob", nil))
		_, err = prober.Dial(deadline(t), bob.ID(), []string{addr.String() + "/ws"})
		prober.Close()
		listener.Close()

		if got := <-sent; err == nil || got == 0 || got == enough {
			t.Errorf("%s: the server sent a %d MiB header (error: %v), want it cut off earlier", name, got, err)
		}
	}
}

func TestNonMemberHostnamesAreNotSentToProxy(t *testing.T) {
	_, ids := roster(t, 2)
	relay, nobody := numbered(t, 100), numbered(t, 101)
	cfg := proxied(t, Proxy{Address: "127.0.0.1:1"}, "alice", ids)
	cfg.AllowLoopback = false
	cfg.MemberAddrs = map[peer.ID][]string{ids[1]: {
		"/dns4/bob.example.org/tcp/1", "/dns4/relay.example.org/tcp/1/p2p/" + relay.String() + "/p2p-circuit",
	}}
	alice := start(t, cfg)

	tests := []struct {
		id   peer.ID
		addr string
		want bool
	}{
		{nobody, "/dns4/192.168.0.1/tcp/80", false},
		{nobody, "/dns4/router.example.org/tcp/80/ws", false},
		{relay, "/dns4/192.168.0.1/tcp/80", false},
		{nobody, "/ip4/51.0.0.1/tcp/4001", true},
		{ids[1], "/dns4/bob.example.org/tcp/1", true},
		{relay, "/dns4/relay.example.org/tcp/1", true},
	}

	for _, c := range tests {
		if got := alice.gate.InterceptAddrDial(c.id, ma.StringCast(c.addr)); got != c.want {
			t.Errorf("may dial %s at %s = %v, want %v", c.id, c.addr, got, c.want)
		}
	}
}

func TestUnresponsiveFalseAddressesDoNotCrowdOutTheTrueAddress(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		closeRouters(t)
		bobConfig := atHome(t, 1, 2)
		bobConfig.Members = nil
		bobConfig.Listen = []string{"/ip4/51.1.0.1/tcp/9470"}
		bobConfig.PublicNetwork = false
		aliceConfig := atHome(t, 0, 2)
		aliceConfig.Members = nil
		aliceConfig.PublicNetwork = false
		bob, alice := start(t, bobConfig), start(t, aliceConfig)

		addrs := []ma.Multiaddr{ma.StringCast(bobConfig.Listen[0])}
		for i := range 40 { // libp2p dials low ports first
			addrs = append(addrs, ma.StringCast(fmt.Sprintf("/ip4/52.9.0.%d/tcp/1", i+1)))
		}
		s := alice.newSupervisor(newLink(bob.self, nil))
		if err := s.dialHints(t.Context(), addrs); err != nil {
			t.Errorf("dial the true address and 40 silent addresses: %v", err)
		}
	})
}

func providerAt(id peer.ID, addrs ...ma.Multiaddr) peer.AddrInfo {
	return peer.AddrInfo{ID: id, Addrs: addrs}
}

// answerProviders makes a server of the public DHT return the providers for every key, after a delay.
func answerProviders(server *ipfsNode, delay time.Duration, providers ...peer.AddrInfo) {
	server.SetStreamHandler(discovery.PublicProtocol, func(s network.Stream) {
		defer s.Close()
		var m kadpb.Message
		if pbio.NewDelimitedReader(s, 1<<16).ReadMsg(&m) != nil {
			return
		}
		if m.GetType() == kadpb.Message_GET_PROVIDERS {
			pass(delay)
			m.ProviderPeers = kadpb.RawPeerInfosToPBPeers(providers)
		}
		_ = pbio.NewDelimitedWriter(s).WriteMsg(&m) // the client may have disconnected
	})
}

func TestFastMaliciousServerDoesNotEndAPublicSearch(t *testing.T) {
	level.Need(t, level.CI)
	inVirtualTime(t, func(t *testing.T) {
		ipfs := ipfsNetwork(t, 2)
		alice := start(t, atHome(t, 0, 1, ipfs[0].seed))
		eventually(t, "both servers are known", func() bool { return alice.finder.Servers() == 2 })

		sought := numbered(t, 100)
		honest := ma.StringCast("/ip4/52.1.0.1/tcp/9470")
		answerProviders(ipfs[0], 0, providerAt(sought, ma.StringCast("/ip4/52.2.0.1/tcp/1")))
		answerProviders(ipfs[1], 1500*time.Millisecond, providerAt(sought, honest))

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if found, err := alice.finder.Lookup(ctx, sought); !ma.Contains(found, honest) {
			t.Errorf("Lookup = %v, %v; want the honest server's %s among them", found, err, honest)
		}
	})
}

func TestLookupPutsTheAddressOfMostServersFirst(t *testing.T) {
	level.Need(t, level.CI)
	sought := numbered(t, 100)
	honest := ma.StringCast("/ip4/52.2.0.1/tcp/9470")
	sortsFirst := ma.StringCast("/ip4/52.1.0.1/tcp/1")
	lie := providerAt(sought, sortsFirst)

	maliciousAnswers := map[string][]peer.AddrInfo{
		"a false address":     {lie},
		"a repeated address":  {providerAt(sought, sortsFirst, sortsFirst, sortsFirst)},
		"a repeated provider": {lie, lie, lie},
	}
	for name, answer := range maliciousAnswers {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				ipfs := ipfsNetwork(t, 3)
				alice := start(t, atHome(t, 0, 1, ipfs[0].seed))
				eventually(t, "all servers are known", func() bool { return alice.finder.Servers() == 3 })

				answerProviders(ipfs[0], 0, answer...)
				answerProviders(ipfs[1], 0, providerAt(sought, honest))
				answerProviders(ipfs[2], 0, providerAt(sought, honest))

				found, err := alice.finder.Lookup(t.Context(), sought)
				if err != nil || !found[0].Equal(honest) {
					t.Errorf("Lookup = %v, %v; want %s first", found, err, honest)
				}
			})
		})
	}
}
