package p2p

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	kadpb "github.com/libp2p/go-libp2p-kad-dht/pb"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-msgio/pbio"
	ma "github.com/multiformats/go-multiaddr"
	"github.com/multiformats/go-multihash"

	"github.com/frostfed/frostfed/internal/base/barehost"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/p2p/internal/discovery"
	"github.com/frostfed/frostfed/protocols"
)

// dhtServers returns the number of servers in a hostile DHT. A fifth of them are malicious.
func dhtServers() int { return level.Pick(30, 30, 100) }

// An attack is a way in which malicious DHT servers answer.
type attack int

const (
	eclipse attack = iota // return only other malicious servers
	poison                // return false members of the federation, at dead addresses
	garbage               // return too many peers and addresses, some of them malformed
	silence               // never answer
	numAttacks
)

// testDHT is an in-process DHT. Each node has its own address, because limits are per address.
type testDHT struct {
	testing.TB
	honest  []*node
	hostile []peer.AddrInfo
	seeds   []string // two honest nodes
	mu      sync.Mutex
	asked   [numAttacks]int // queries received by hostile servers
}

// rendezvousKey is the key in the DHT under which members of a federation announce themselves.
func rendezvousKey(id [32]byte) []byte {
	h := sha256.Sum256(append([]byte("frostfed/meeting/1"), id[:]...))
	return append([]byte{multihash.SHA2_256, sha256.Size}, h[:]...)
}

// allAttacks lists the attacks. Each is run by the same number of servers.
var allAttacks = []attack{eclipse, poison, garbage, silence}

// newTestDHT starts honest and malicious nodes, and assigns the attacks in turn. The eclipse attackers have the
// identities closest to the rendezvous key, out of thousands of candidates. The malicious nodes connect to the seed
// nodes and to some other nodes, from which they spread through the routing tables.
func newTestDHT(tb testing.TB, honest, hostile int, attacks []attack) *testDHT {
	tb.Helper()
	d := &testDHT{TB: tb}
	for i := range honest {
		cfg := d.config(fmt.Sprint("node-", i), i, nil)
		if i < 2 {
			cfg.Capacity = protocols.MaxMembers // the seed nodes serve many peers
		}
		n := start(tb, cfg)
		d.honest = append(d.honest, n)
		if i < 2 {
			d.seeds = append(d.seeds, n.Addrs()[0])
		}
	}

	near := nearest(tb, rendezvousKey(federation), 5000, hostile/len(attacks)+1)
	var hosts []host.Host
	for i := range hostile {
		k, _ := key(tb, fmt.Sprint("hostile-", i))
		kind := attacks[i%len(attacks)]
		if kind == eclipse {
			k = near[i/len(attacks)]
		}
		h := bareHost(tb, barehost.Config{Identity: k})
		must.Do(tb, h.Network().Listen(ma.StringCast(fmt.Sprintf("/ip4/127.2.0.%d/tcp/0", 1+i))))
		h.SetStreamHandler(discovery.Protocol, func(s network.Stream) { d.answer(s, kind) })
		hosts = append(hosts, h)
		d.hostile = append(d.hostile, peer.AddrInfo{ID: h.ID(), Addrs: h.Addrs()})
	}

	var wg sync.WaitGroup
	for i, h := range hosts {
		wg.Go(func() {
			for j := range 12 { // the seeds, and others
				n := d.honest[j]
				if j >= 2 {
					n = d.honest[(i*7+j*11)%len(d.honest)]
				}
				ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
				h.Connect(ctx, peer.AddrInfo{ID: n.self, Addrs: n.host.Addrs()}) // may be refused
				cancel()
			}
		})
	}
	wg.Wait()
	return d
}

// config returns the configuration of a node with its own address, 127.1.0.i+1.
func (d *testDHT) config(name string, i int, members []peer.ID) Config {
	cfg := config(d.TB, name, members, d.seeds...)
	cfg.timing = defaultTiming
	cfg.Listen = []string{fmt.Sprintf("/ip4/127.1.0.%d/tcp/0", i+1)}
	return cfg
}

// nearest generates tried identities, and returns the wanted identities that are closest to a key.
func nearest(tb testing.TB, target []byte, tried, wanted int) []crypto.PrivKey {
	tb.Helper()
	type candidate struct {
		k        crypto.PrivKey
		distance []byte
	}

	to := sha256.Sum256(target) // Kademlia measures the distance between hashes
	all := make([]candidate, tried)
	for i := range all {
		seed := sha256.Sum256(binary.BigEndian.AppendUint64([]byte("near"), uint64(i)))
		k, _, err := crypto.GenerateEd25519Key(bytes.NewReader(seed[:]))
		must.Do(tb, err)
		id := must.Get(peer.IDFromPrivateKey(k))
		distance := sha256.Sum256([]byte(id))
		subtle.XORBytes(distance[:], distance[:], to[:])
		all[i] = candidate{k, distance[:]}
	}

	slices.SortFunc(all, func(a, b candidate) int { return bytes.Compare(a.distance, b.distance) })
	var out []crypto.PrivKey
	for _, c := range all[:wanted] {
		out = append(out, c.k)
	}
	return out
}

// answer serves one stream of DHT requests with an attack.
func (d *testDHT) answer(s network.Stream, kind attack) {
	defer s.Reset()
	r := pbio.NewDelimitedReader(s, 1<<20)
	w := pbio.NewDelimitedWriter(s)
	for {
		var q kadpb.Message
		if r.ReadMsg(&q) != nil {
			return
		}
		d.mu.Lock()
		d.asked[kind]++
		d.mu.Unlock()

		a := &kadpb.Message{Type: q.Type, Key: q.Key, CloserPeers: wire(d.hostile)}
		switch kind {
		case silence:
			continue
		case poison:
			if q.GetType() == kadpb.Message_GET_PROVIDERS {
				for i := range 60 {
					id := numbered(d, 1000+i)
					dead := ma.StringCast(fmt.Sprintf("/ip4/127.3.0.%d/tcp/9", i+1))
					impostor := peer.AddrInfo{ID: id, Addrs: []ma.Multiaddr{dead}}
					a.ProviderPeers = append(a.ProviderPeers, wire([]peer.AddrInfo{impostor})...)
				}
			}
		case garbage:
			a.CloserPeers = append(a.CloserPeers, &kadpb.Message_Peer{
				Id:    []byte("nobody"),
				Addrs: [][]byte{[]byte("nowhere")},
			})
			a.CloserPeers[0] = &kadpb.Message_Peer{
				Id:    []byte(d.honest[0].self),
				Addrs: slices.Repeat([][]byte{ma.StringCast("/ip4/127.3.0.1/tcp/9").Bytes()}, 1000),
			}
			a.CloserPeers = a.CloserPeers[:min(len(a.CloserPeers), 20)]
		}

		if w.WriteMsg(a) != nil {
			return
		}
	}
}

// wire converts the first 20 of infos into the peers of a DHT message.
func wire(infos []peer.AddrInfo) []*kadpb.Message_Peer {
	var out []*kadpb.Message_Peer
	for _, i := range infos[:min(len(infos), 20)] {
		p := &kadpb.Message_Peer{Id: []byte(i.ID), Connection: kadpb.Message_CONNECTED}
		for _, a := range i.Addrs {
			p.Addrs = append(p.Addrs, a.Bytes())
		}
		out = append(out, p)
	}
	return out
}

// federation is the ID that the members are looked up under.
var federation = [32]byte{5}

// join starts the five members of a federation, which know each other's IDs and the seed nodes.
func (d *testDHT) join() (members []*node, ids []peer.ID) {
	d.Helper()
	names, ids := roster(d, 5)
	for i, name := range names {
		cfg := d.config(name, 200+i, ids)
		cfg.Federation = federation
		members = append(members, start(d, cfg))
	}

	for _, m := range members { // a hundred nodes keep a small machine busy
		within(d, time.Minute, "members meet", func() bool {
			return !slices.ContainsFunc(m.Peers(), func(p PeerInfo) bool { return !p.Up })
		})
	}
	return members, ids
}

// search starts a new node that knows the members' IDs, and returns how long it takes to connect to all of them.
func (d *testDHT) search(name string, i int, ids []peer.ID) time.Duration {
	d.Helper()
	begin := time.Now()
	cfg := d.config(name, i, ids)
	cfg.Federation = federation
	eve := start(d, cfg)
	defer eve.stop()
	within(d, time.Minute, "the members are found", func() bool {
		return xslices.Count(eve.Peers(), func(p PeerInfo) bool { return p.Connected }) == len(ids)
	})
	return time.Since(begin)
}

// A fifth of the DHT servers are malicious. The members still find each other, and a node that knows two seed nodes and
// their IDs finds them in seconds.
func TestHostileDHT(t *testing.T) {
	level.Need(t, level.CI)
	hostile := dhtServers() / 5
	inVirtualTime(t, func(t *testing.T) { testLookup(t, dhtServers()-hostile, hostile, allAttacks) })
}

// An attacker tries to hide the federation by controlling all the servers closest to the rendezvous key.
func TestEclipsedFederation(t *testing.T) {
	level.Need(t, level.CI)
	inVirtualTime(t, func(t *testing.T) { testLookup(t, 12, 21, []attack{eclipse}) })
}

func testLookup(t *testing.T, honest, hostile int, attacks []attack) {
	begin := time.Now()
	d := newTestDHT(t, honest, hostile, attacks)
	t.Logf("%d nodes up after %v", honest+hostile, time.Since(begin))

	begin = time.Now()
	_, ids := d.join()
	t.Logf("five members up after %v", time.Since(begin))

	for i := range 3 {
		took := d.search(fmt.Sprint("eve", i), 210+i, ids)
		t.Logf("found within %v", took)
		if took > 3*time.Second {
			t.Errorf("finding the federation took %v, want at most 3s", took)
		}
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	t.Logf("queries received by hostile servers: %d eclipse, %d poison, %d garbage, %d silence",
		d.asked[eclipse], d.asked[poison], d.asked[garbage], d.asked[silence])
	for _, kind := range attacks {
		if d.asked[kind] == 0 {
			t.Errorf("no server running attack %d was queried", kind)
		}
	}
}

// The members connect although every DHT server returns false addresses and the seed node is down. They use saved
// addresses, the charter's cards, or the address records that one member gossips.
func TestRosterConnectsDespitePoisonedDHT(t *testing.T) {
	level.Need(t, level.CI)
	inVirtualTime(t, testPoisoned)
}

func testPoisoned(t *testing.T) {
	names, ids := roster(t, 5)
	// These servers answer every request with dead addresses for the requested peer or for all members.
	var attackers []string
	for i := range 4 {
		_, addr := attacker(t, fmt.Sprint("attacker-", i), func(q *kadpb.Message) *kadpb.Message {
			a := new(kadpb.Message)
			for _, id := range append([]peer.ID{peer.ID(q.Key)}, ids...) {
				p := &kadpb.Message_Peer{Id: []byte(id), Addrs: [][]byte{ma.StringCast("/ip4/127.3.0.1/tcp/9").Bytes()}}
				a.CloserPeers = append(a.CloserPeers, p)
				a.ProviderPeers = append(a.ProviderPeers, p)
			}
			return a
		})
		attackers = append(attackers, addr)
	}
	poisoned := append(attackers, deadAddr+"/p2p/"+numbered(t, 1).String())

	member := func(i int, seeds ...string) Config {
		cfg := gossipConfig(t, names[i], ids, seeds...)
		cfg.Federation = federation
		cfg.timing = defaultTiming
		return cfg
	}

	// First all members run with an honest seed node, and save the addresses that they learn.
	seed := start(t, config(t, "seed", nil))
	books := make([]*memBook, len(names))
	listen := make([][]string, len(names))
	var nodes []*node
	for i := range names {
		cfg := member(i, seed.Addrs()[0])
		books[i] = &memBook{saved: make(map[protocols.NodeID][]string)}
		cfg.AddrBook = books[i]
		nodes = append(nodes, start(t, cfg))
	}
	for i, n := range nodes {
		n.awaitUp(ids...)
		listen[i] = []string{n.host.Addrs()[0].String()}
	}

	for i, n := range nodes {
		for _, id := range ids {
			eventually(t, "addresses are saved", func() bool { return id == n.self || books[i].len(id) > 0 })
		}
	}
	for _, n := range append(nodes, seed) {
		n.stop()
	}

	sources := map[string]func(i int, cfg *Config){
		"saved peers":           func(i int, cfg *Config) { cfg.AddrBook = books[i] },
		"the charter's cards":   func(_ int, cfg *Config) { cfg.MemberAddrs = addrsOf(ids, listen) },
		"one member introduces": func(_ int, cfg *Config) { cfg.MemberAddrs = addrsOf(ids[:1], listen) },
	}

	for name, know := range sources {
		begin := time.Now()
		var again []*node
		for i := range names {
			cfg := member(i, poisoned...)
			cfg.Listen = listen[i]
			cfg.Reachability = ReachPrivate // no member serves the DHT
			know(i, &cfg)
			again = append(again, start(t, cfg))
		}
		for _, n := range again {
			n.awaitUp(ids...) // waitTimeout is a third of the minute that this may take
		}
		t.Logf("%s: up after %v", name, time.Since(begin))
		for _, n := range again {
			n.stop()
		}
	}
}

func addrsOf(ids []peer.ID, listen [][]string) map[peer.ID][]string {
	out := make(map[peer.ID][]string)
	for i, id := range ids {
		out[id] = listen[i]
	}
	return out
}
