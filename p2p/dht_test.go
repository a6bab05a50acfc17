package p2p

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"

	kadpb "github.com/libp2p/go-libp2p-kad-dht/pb"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-msgio/pbio"
	ma "github.com/multiformats/go-multiaddr"
	madns "github.com/multiformats/go-multiaddr-dns"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/p2p/internal/discovery"
	"github.com/frostfed/frostfed/protocols"
)

// numbered returns the ID of an unnamed node.
func numbered(tb testing.TB, n int) peer.ID {
	_, id := key(tb, fmt.Sprint("node-", n))
	return id
}

// federationConfig returns the configuration of a member that announces itself under the rendezvous key.
func federationConfig(tb testing.TB, name string, members []peer.ID, seeds ...string) Config {
	cfg := config(tb, name, members, seeds...)
	cfg.Federation = [32]byte{1, 2, 3}
	return cfg
}

// attacker starts a DHT server that responds to every request with the result of answer, or with garbage if
// that is nil.
func attacker(t testing.TB, name string, answer func(*kadpb.Message) *kadpb.Message) (host.Host, string) {
	t.Helper()
	h := nonMember(t, name)
	h.SetStreamHandler(discovery.Protocol, func(s network.Stream) {
		defer s.Close()
		r := pbio.NewDelimitedReader(s, 1<<20)
		w := pbio.NewDelimitedWriter(s)
		for {
			var q kadpb.Message
			if r.ReadMsg(&q) != nil {
				return
			}

			a := answer(&q)
			if a == nil {
				s.Write([]byte("\x05xxxxx"))
				return
			}
			reply := &kadpb.Message{Type: q.GetType(), CloserPeers: a.CloserPeers, ProviderPeers: a.ProviderPeers}
			if err := w.WriteMsg(reply); err != nil {
				return
			}
		}
	})

	must.Do(t, h.Network().Listen(ma.StringCast("/ip4/127.0.0.1/tcp/0")))
	full := must.Get(peer.AddrInfoToP2pAddrs(host.InfoFromHost(h)))
	return h, full[0].String()
}

// Members find each other if at least one of their seed nodes is honest.
func TestMaliciousSeedNodes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		flood := &kadpb.Message{}
		for i := range 20 {
			p := &kadpb.Message_Peer{Id: []byte(numbered(t, i))}
			for port := range 2000 {
				p.Addrs = append(p.Addrs, ma.StringCast(fmt.Sprintf("/ip4/127.0.0.1/tcp/%d", 40_000+port)).Bytes())
			}
			flood.CloserPeers = append(flood.CloserPeers, p)
			flood.ProviderPeers = append(flood.ProviderPeers, p)
		}
		wrong := func(q *kadpb.Message) *kadpb.Message { // claims that both members are at a dead address
			p := []*kadpb.Message_Peer{}
			for _, id := range ids {
				p = append(p, &kadpb.Message_Peer{Id: []byte(id), Addrs: [][]byte{ma.StringCast(deadAddr).Bytes()}})
			}
			return &kadpb.Message{CloserPeers: p, ProviderPeers: p}
		}

		_, flooder := attacker(t, "attacker1", func(*kadpb.Message) *kadpb.Message { return flood })
		_, liar := attacker(t, "attacker2", wrong)
		_, babbler := attacker(t, "attacker3", func(*kadpb.Message) *kadpb.Message { return nil })
		honest := start(t, config(t, "seed", nil))
		seeds := []string{flooder, liar, babbler, honest.Addrs()[0]}

		alice := start(t, federationConfig(t, "alice", ids, seeds...))
		bob := start(t, federationConfig(t, "bob", ids, seeds...))
		alice.awaitUp(ids...)
		bob.awaitUp(ids...)
	})
}

// A /dnsaddr name can resolve to different seed nodes over time.
func TestSeedByName(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		seed := start(t, config(t, "seed", nil))
		dns := &madns.MockResolver{TXT: map[string][]string{"_dnsaddr.seeds.example": {
			"dnsaddr=" + deadAddr + "/p2p/" + numbered(t, 1).String(), "dnsaddr=/ip4/127.0.0.1/tcp/1", "v=spf1",
			"dnsaddr=" + seed.Addrs()[0],
		}}}
		resolver := must.Get(madns.NewResolver(madns.WithDefaultResolver(dns)))
		named := func(name string) Config {
			cfg := config(t, name, ids, "/dnsaddr/seeds.example")
			cfg.resolver = resolver
			return cfg
		}

		alice, bob := start(t, named("alice")), start(t, named("bob"))
		alice.awaitUp(ids...)
		bob.awaitUp(ids...)

		seeds := alice.Seeds()
		if len(seeds) != 1 {
			t.Fatalf("seed nodes = %+v, want one", seeds)
		}
		if got := seeds[0]; !got.Connected || got.ID != seed.ID() {
			t.Errorf("seed node = %+v, want a connection to %s", got, seed.self)
		}
		if got := seeds[0].Addrs[0]; got != "/dnsaddr/seeds.example" {
			t.Errorf("address of the seed node = %s, want the configured name", got)
		}
	})
}

func TestSeedByNameFails(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		resolver := must.Get(madns.NewResolver(madns.WithDefaultResolver(&madns.MockResolver{})))
		cfg := config(t, "alice", nil, "/dnsaddr/gone.example",
			"/dnsaddr/two.example/p2p/"+numbered(t, 1).String(), "/dnsaddr/two.example/p2p/"+numbered(t, 2).String())
		cfg.resolver = resolver
		alice := start(t, cfg)

		eventually(t, "the reason is shown", func() bool {
			return strings.Contains(alice.Seeds()[0].LastError, "record found for any other node")
		})

		const want = "\n/dnsaddr/two.example: the name does not resolve"
		got := alice.AwaitDHT(deadline(t)).Error()
		if strings.Count(got, "\n") != 2 || !strings.Contains(got, want) {
			t.Errorf("AwaitDHT = %q, want one line for each name, including %q", got, want)
		}
	})
}

// A node that has joined the DHT before doesn't need a seed node, because it remembers the servers it used.
func TestServersAreRemembered(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		seed := start(t, config(t, "seed", nil))
		other := start(t, config(t, "other", nil, seed.Addrs()[0]))
		saved := &memBook{saved: make(map[protocols.NodeID][]string)}
		cfg := config(t, "alice", ids, seed.Addrs()[0])
		cfg.AddrBook = saved
		alice := start(t, cfg)
		eventually(t, "alice remembers the other server", func() bool { return saved.len(other.self) > 0 })

		alice.stop()
		seed.stop()
		bob := start(t, config(t, "bob", ids, other.Addrs()[0]))
		cfg.Seeds = nil
		again := start(t, cfg)
		again.awaitUp(ids...)
		bob.awaitUp(ids...)
	})
}

// A server that failed at the first attempt is retried soon, and not only after the DHT's own interval of 2 minutes.
func TestTableFillsAgain(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var well atomic.Bool
		server, addr := attacker(t, "server", func(*kadpb.Message) *kadpb.Message {
			if !well.Load() {
				return nil
			}
			return &kadpb.Message{}
		})

		alice := start(t, config(t, "alice", nil, addr))
		eventually(t, "alice is connected", func() bool { return alice.Seeds()[0].Connected })
		eventually(t, "the server has failed", func() bool { return counter(t, alice.metrics.reentries) > 1 })
		if alice.finder.Serves(server.ID()) {
			t.Fatal("an unresponsive server is in the routing table")
		}

		well.Store(true)
		eventually(t, "the server is in the table", func() bool { return alice.finder.Serves(server.ID()) })
	})
}

// An excessive length prefix ends the stream before the DHT allocates memory for it. Earlier requests on the stream are
// served.
func TestHugeRequestToDHT(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		alice := start(t, config(t, "alice", nil))
		mallory := nonMember(t, "mallory")
		ping := []byte{2, 0x08, 0x05}

		for _, huge := range []uint64{16<<10 + 1, network.MessageSizeMax, 1 << 62} {
			s := open(t, mallory, alice, discovery.Protocol, ping)
			var answer [3]byte
			if _, err := io.ReadFull(s, answer[:]); err != nil || !bytes.Equal(answer[:], ping) {
				t.Errorf("answer to a ping: %x, %v", answer, err)
			}

			if _, err := s.Write(binary.AppendUvarint(nil, huge)); err != nil {
				t.Fatal(err)
			}
			if code := resetCode(t, s); code != network.StreamProtocolViolation {
				t.Errorf("%d bytes announced: reset with %#x", huge, code)
			}
		}
	})
}
