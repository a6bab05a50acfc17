package p2p

import (
	"fmt"
	"io"
	"net/netip"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/testutil/cputime"
	"github.com/frostfed/frostfed/internal/testutil/rawpeer"
	"github.com/frostfed/frostfed/protocols"
)

var benchSizes = []int{66, 4 << 10, 64 << 10}

// BenchmarkRoundTrip measures the round trip of a frame through the queue, rate limit, inbox and event channel of both
// ends.
func BenchmarkRoundTrip(b *testing.B) {
	_, ids := roster(b, 2)
	alice, err := New(b.Context(), config(b, "alice", ids))
	if err != nil {
		b.Fatal(err)
	}
	defer alice.Close()
	bob, err := New(b.Context(), config(b, "bob", ids, alice.Addrs()[0]))
	if err != nil {
		b.Fatal(err)
	}
	defer bob.Close()

	awaitUp := func(h *Host) {
		for e := range h.Events() {
			if _, ok := e.(PeerUp); ok {
				return
			}
		}
	}
	awaitUp(alice)
	awaitUp(bob)

	// Keep the rate limit from affecting the measurement.
	for _, h := range []*Host{alice, bob} {
		h.members()[0].inbound.SetLimit(1 << 40)
	}
	go func() {
		for e := range bob.Events() {
			if f, ok := e.(Frame); ok {
				bob.Send(f.From, f.Protocol, f.Body)
			}
		}
	}()

	for _, size := range benchSizes {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			b.SetBytes(int64(size))
			b.ReportAllocs()
			body := make([]byte, size)
			for b.Loop() {
				if !alice.Send(bob.ID(), protocols.Sign, body) {
					b.Fatal("send refused")
				}
				for e := range alice.Events() {
					if _, ok := e.(Frame); ok {
						break
					}
				}
			}
		})
	}
}

// BenchmarkRawStream measures a round trip over a bare libp2p stream, as a baseline for BenchmarkRoundTrip.
func BenchmarkRawStream(b *testing.B) {
	alice, bob := nonMember(b, "alice"), nonMember(b, "bob")
	if err := bob.Network().Listen(ma.StringCast("/ip4/127.0.0.1/tcp/0")); err != nil {
		b.Fatal(err)
	}
	bob.SetStreamHandler("/echo", func(s network.Stream) { io.Copy(s, s) })
	alice.Peerstore().AddAddrs(bob.ID(), bob.Addrs(), 1<<40)
	s, err := alice.NewStream(deadline(b), bob.ID(), "/echo")
	if err != nil {
		b.Fatal(err)
	}
	defer s.Reset()

	for _, size := range benchSizes {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			b.SetBytes(int64(size))
			b.ReportAllocs()
			body := make([]byte, size)
			for b.Loop() {
				if _, err := s.Write(body); err != nil {
					b.Fatal(err)
				}
				if _, err := io.ReadFull(s, body); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkFind measures how long a node with two seed nodes and the members' IDs needs to find the five members. The
// test level sets the size of the DHT.
func BenchmarkFind(b *testing.B) {
	d := newTestDHT(b, dhtServers()*4/5, dhtServers()/5, allAttacks)
	_, ids := d.join()
	var all []time.Duration
	for i := 0; b.Loop(); i++ {
		all = append(all, d.search(fmt.Sprint("eve", i), 210+i%40, ids))
	}

	slices.Sort(all)
	b.ReportMetric(float64(all[len(all)/2].Milliseconds()), "ms-median")
	b.ReportMetric(float64(all[len(all)-1].Milliseconds()), "ms-worst")
}

// BenchmarkConnect measures both ends of a non-member's connection: TCP, Noise, yamux, identify and the disconnection.
func BenchmarkConnect(b *testing.B) {
	alice := start(b, config(b, "alice", nil))
	to := info(b, alice)

	b.ReportAllocs()
	before := cputime.Used()
	for i := 0; b.Loop(); i++ { // each dial uses a new address, because limits are per address
		c, err := rawpeer.Dial(b.Context(), to,
			rawpeer.Options{From: netip.AddrFrom4([4]byte{127, 9, byte(i >> 8), byte(i)})})
		if err != nil {
			b.Fatal(err)
		}
		if _, err := c.Protocols(b.Context()); err != nil {
			b.Fatal(err)
		}
		c.Close()
	}
	b.ReportMetric(float64((cputime.Used()-before).Microseconds())/float64(b.N), "cpu-µs/op")
}

// BenchmarkMemory measures the heap and stack memory of a host, and of each end of a link between two members.
func BenchmarkMemory(b *testing.B) {
	const n = 7
	memory := func() float64 {
		runtime.GC()
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc + m.StackInuse)
	}

	for b.Loop() {
		empty := memory()
		var alone []*node
		for i := range n {
			alone = append(alone, start(b, config(b, fmt.Sprint("alone-", i), nil)))
		}
		hosts := memory() - empty
		for _, h := range alone {
			h.stop()
		}
		alone = nil

		names, ids := roster(b, n)
		empty = memory()
		nodes := []*node{start(b, config(b, names[0], ids))}
		for _, name := range names[1:] {
			nodes = append(nodes, start(b, config(b, name, ids, nodes[0].Addrs()[0])))
		}
		for _, h := range nodes {
			h.awaitUp(ids...)
		}
		mesh := memory() - empty
		for _, h := range nodes {
			h.stop()
		}

		b.ReportMetric(hosts/n/1000, "kB/host")
		b.ReportMetric((mesh-hosts)/(n*(n-1))/1000, "kB/link-end")
	}
}
