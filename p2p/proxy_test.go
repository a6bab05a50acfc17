package p2p

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/protocol/autonatv2"
	"github.com/libp2p/go-libp2p/p2p/protocol/holepunch"
	ma "github.com/multiformats/go-multiaddr"
	madns "github.com/multiformats/go-multiaddr-dns"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/socks"
)

const (
	// hiddenName resolves to this machine, but only at the proxy of startProxy.
	hiddenName = "vww6ybal4bd7szmgncyruucpgfkqahzddi37ktceo3ah7ngmcopnpyyd.onion"
	// proxyPassword is the password of the user alice.
	proxyPassword = "only the proxy may see this"
)

// A testProxy is a SOCKS5 server that remembers the local address of each connection that it makes.
type testProxy struct {
	Proxy
	server socks.Server
	exits  sync.Map // keyed by host and port
}

func startProxy(t *testing.T) *testProxy {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.Do(t, err)
	p := &testProxy{Proxy: Proxy{
		Address:      listener.Addr().String(),
		User:         "alice",
		PasswordFile: filepath.Join(t.TempDir(), "password"),
	}}
	must.Do(t, os.WriteFile(p.PasswordFile, []byte(proxyPassword+"\r\n"), 0o600))

	p.server.Login = "alice:" + proxyPassword
	p.server.Dial = func(ctx context.Context, network, target string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, strings.Replace(target, hiddenName, "127.0.0.1", 1))
		if err == nil {
			p.exits.Store(conn.LocalAddr().String(), true)
		}
		return conn, err
	}

	var serving sync.WaitGroup
	serving.Go(func() { p.server.Serve(t.Context(), listener) })
	t.Cleanup(serving.Wait)
	return p
}

// proxied returns the configuration of a member whose resolver fails the test if it's used.
func proxied(t *testing.T, p Proxy, name string, members []peer.ID, seeds ...string) Config {
	t.Helper()
	cfg := config(t, name, members, seeds...)
	resolver := must.Get(madns.NewResolver(madns.WithDefaultResolver(forbiddenDNS{t})))
	cfg.Listen = nil
	cfg.Proxy = p
	cfg.resolver = resolver
	return cfg
}

type forbiddenDNS struct{ t *testing.T }

func (d forbiddenDNS) LookupIPAddr(_ context.Context, name string) ([]net.IPAddr, error) {
	d.t.Errorf("the member looked up the address of %s, want no lookup", name)
	return nil, errNoDNS
}

func (d forbiddenDNS) LookupTXT(_ context.Context, name string) ([]string, error) {
	d.t.Errorf("the member looked up the TXT records of %s, want no lookup", name)
	return nil, errNoDNS
}

// byHiddenName returns the first address of a node, with hiddenName in place of its IP address.
func byHiddenName(n *node) string {
	return strings.Replace(n.Addrs()[0], "/ip4/127.0.0.1/", "/dns/"+hiddenName+"/", 1)
}

func TestMemberWithAProxyShowsNoAddress(t *testing.T) {
	for name, suffix := range map[string]string{"TCP": "", "WebSocket": "/ws"} {
		t.Run(name, func(t *testing.T) {
			_, ids := roster(t, 2)
			proxy := startProxy(t)
			bobConfig := config(t, "bob", ids)
			bobConfig.Listen[0] += suffix
			bob := start(t, bobConfig)
			aliceConfig := proxied(t, proxy.Proxy, "alice", ids, byHiddenName(bob))
			// A faulty member may supply addresses that would make Alice send a DNS query or a UDP packet.
			bait := []string{"/dnsaddr/bait.example.org", "/ip4/127.0.0.1/udp/9/quic-v1"}
			aliceConfig.MemberAddrs = map[peer.ID][]string{ids[1]: bait}
			alice := start(t, aliceConfig)
			alice.awaitUp(ids...)
			bob.awaitUp(ids...)

			isNamed := func(target string) bool { return strings.HasPrefix(target, hiddenName+":") }
			if got := proxy.server.Targets(); !slices.ContainsFunc(got, isNamed) {
				t.Errorf("the proxy was asked for %v, want the name %s", got, hiddenName)
			}
			for _, conn := range bob.host.Network().ConnsToPeer(ids[0]) {
				_, from, _ := manet.DialArgs(conn.RemoteMultiaddr())
				if _, ok := proxy.exits.Load(from); !ok {
					t.Errorf("bob has a connection from %s, want only connections from the proxy", from)
				}
			}

			hasIP := func(a ma.Multiaddr) bool {
				_, err := manet.ToIP(a)
				return err == nil
			}
			known := slices.Concat(alice.host.Addrs(), alice.host.Network().ListenAddresses(),
				bob.host.Peerstore().Addrs(ids[0]), bob.finder.Addrs(ids[0]))
			if slices.ContainsFunc(known, hasIP) {
				t.Errorf("alice's addresses, as she and bob know them, are %v; want no IP address", known)
			}

			supported := alice.host.Mux().Protocols()
			if slices.Contains(supported, holepunch.Protocol) ||
				slices.Contains(supported, autonatv2.DialBackProtocol) {
				t.Errorf("alice offers %v, want neither hole punching nor AutoNAT", supported)
			}
		})
	}
}

func TestMembersWithProxiesMeetThroughARelay(t *testing.T) {
	_, ids := roster(t, 2)
	proxy := startProxy(t)
	relay := start(t, config(t, "relay", nil))

	alice := start(t, proxied(t, proxy.Proxy, "alice", ids, byHiddenName(relay)))
	bob := start(t, proxied(t, proxy.Proxy, "bob", ids, byHiddenName(relay)))
	bob.awaitPath(alice.self, PathRelayed, relay.self)
}

func TestSeedNodeThatOnlyTheProxyCanResolveServesTheDHT(t *testing.T) {
	seed := start(t, config(t, "seed", nil))
	cfg := proxied(t, startProxy(t).Proxy, "alice", nil, byHiddenName(seed))
	cfg.AllowLoopback = false // as on the internet, where the routing table limits the servers of one network
	alice := start(t, cfg)
	eventually(t, "the seed is in the routing table", func() bool { return alice.finder.Serves(seed.self) })
}

func TestFailedProxyIsNotBypassed(t *testing.T) {
	bob := start(t, config(t, "bob", nil))
	wrongUser := startProxy(t).Proxy
	gone := Proxy{Address: "127.0.0.1:1"}
	wrongUser.User = "mallory"

	for want, proxy := range map[string]Proxy{"authentication failed": wrongUser, "connection refused": gone} {
		alice := start(t, proxied(t, proxy, "alice", nil, bob.Addrs()[0]))
		eventually(t, "the seed has the error "+want, func() bool {
			return strings.Contains(alice.Seeds()[0].LastError, want)
		})
		if got := alice.Seeds()[0].LastError; strings.Contains(got, proxyPassword) {
			t.Errorf("the seed's error is %q, want it without the password", got)
		}

		// A founder who enters a setup code dials with a prober.
		_, err := alice.LocateAt(deadline(t), bob.ID().Fingerprint(), info(t, bob).Addrs[0])
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("LocateAt: error = %v, want %q", err, want)
		}
	}

	if got := bob.host.Network().Conns(); len(got) > 0 {
		t.Errorf("bob has the connections %v, want none", got)
	}
}

func TestSettingsThatBypassTheProxyAreRefused(t *testing.T) {
	changes := map[string]func(*Config){
		"listen":        func(c *Config) { c.Listen = []string{"/ip4/127.0.0.1/tcp/0"} },
		"announce":      func(c *Config) { c.Announce = []string{"/ip4/192.0.2.1/tcp/9470"} },
		"QUIC":          func(c *Config) { c.QUIC = true },
		"port mapping":  func(c *Config) { c.PortMapping = true },
		"public":        func(c *Config) { c.Reachability = ReachPublic },
		"seed in DNS":   func(c *Config) { c.Seeds = []string{"/dnsaddr/example.org"} },
		"own host":      func(c *Config) { c.Host = nonMember(t, "alice") },
		"proxy by name": func(c *Config) { c.Proxy.Address = "tor.example.org:9050" },
		"login in URL":  func(c *Config) { c.Proxy.Address = "socks5://alice:secret@127.0.0.1:9050" },
		"no address":    func(c *Config) { c.Proxy = Proxy{User: "alice"} },
		"no password":   func(c *Config) { c.Proxy.User = "alice" },
	}

	for name, change := range changes {
		cfg := proxied(t, Proxy{Address: "127.0.0.1:9050"}, "alice", nil)
		change(&cfg)
		if _, err := New(t.Context(), cfg); !errors.Is(err, ErrProxy) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: error = %v, want ErrProxy without the password", name, err)
		}
	}
}
