package p2p

import (
	"bytes"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/event"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// memBook is an AddrBook that outlives hosts, but not the test.
type memBook struct {
	mu    sync.Mutex
	saved map[protocols.NodeID][]string
}

func (b *memBook) Load() (map[protocols.NodeID][]string, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := make(map[protocols.NodeID][]string)
	for id, addrs := range b.saved {
		out[id] = addrs
	}
	return out, nil
}

func (b *memBook) Save(id protocols.NodeID, addrs []string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.saved[id] = addrs
	return nil
}

func (b *memBook) len(id peer.ID) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.saved[protocols.NodeID(id)])
}

// A member restarts on another port and without a seed node. It finds the other members by its saved addresses, and
// they report it as up.
func TestRestartReconnects(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 3)
		alice := start(t, config(t, "alice", ids))
		carol := start(t, config(t, "carol", ids, alice.Addrs()[0]))
		cfg := config(t, "bob", ids, alice.Addrs()[0])
		saved := &memBook{saved: make(map[protocols.NodeID][]string)}
		cfg.AddrBook = saved
		bob := start(t, cfg)
		for _, n := range []*node{alice, bob, carol} {
			n.awaitUp(ids...)
		}
		eventually(t, "addresses are saved", func() bool { return saved.len(ids[0]) > 0 && saved.len(ids[2]) > 0 })

		bob.stop()
		alice.awaitEvent(PeerDown{bob.ID()})
		carol.awaitEvent(PeerDown{bob.ID()})
		if alice.Send(bob.ID(), protocols.Echo, []byte("x")) {
			t.Error("sent to a member that is down")
		}

		cfg.Seeds = nil
		again := start(t, cfg)
		again.awaitUp(ids...)
		alice.awaitCount(PeerUp{bob.ID()}, 2)
		carol.awaitCount(PeerUp{bob.ID()}, 2)
		if !carol.Send(again.ID(), protocols.Sign, []byte("welcome back")) {
			t.Error("cannot send to a member that came back")
		}
		again.awaitEvent(Frame{From: carol.ID(), Protocol: protocols.Sign, Body: []byte("welcome back")})
		for _, p := range carol.Peers() {
			if p.Cloned {
				t.Error("a restarted member was reported as cloned")
			}
		}
	})
}

// A member loses power, so its peer does not learn that their connection is dead. After the restart, frames use the new
// connection immediately, and closing the old connection doesn't affect the new one.
func TestPowerFails(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		cfg := config(t, "alice", ids)
		cfg.timing.heartbeat = 5 * time.Second
		cfg.timing.answer = 5 * time.Second
		alice := start(t, cfg)
		cfg = config(t, "bob", ids, alice.Addrs()[0])
		bob := start(t, cfg)
		alice.awaitUp(ids...)
		for _, p := range protocols.Acknowledged() { // libp2p prefers the connection with most streams
			alice.Send(bob.ID(), p, []byte("hello"))
			bob.awaitEvent(Frame{From: alice.ID(), Protocol: p, Body: []byte("hello")})
		}

		internetOf(t).Forget()
		bob.stop()

		bob = start(t, cfg)
		bob.awaitUp(ids...)
		alice.Send(bob.ID(), protocols.Sign, []byte("welcome back"))
		bob.awaitEvent(Frame{From: alice.ID(), Protocol: protocols.Sign, Body: []byte("welcome back")})
	})
}

// deadAddr is an address that nothing listens on, because test hosts get higher ports.
const deadAddr = "/ip4/127.0.0.1/tcp/9"

func TestDeadSeedIsReportedAndHarmless(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		_, seed := key(t, "seed")
		alice := start(t, config(t, "alice", ids, deadAddr+"/p2p/"+seed.String()))
		cfg := config(t, "bob", ids, deadAddr+"/p2p/"+seed.String())
		for _, a := range alice.host.Addrs() {
			cfg.MemberAddrs = map[peer.ID][]string{alice.self: {deadAddr, a.String()}}
		}
		bob := start(t, cfg)
		alice.awaitUp(ids...)
		bob.awaitUp(ids...)

		eventually(t, "the dead seed is reported", func() bool {
			s := bob.Seeds()
			return len(s) == 1 && !s[0].Connected && strings.Contains(s[0].LastError, deadAddr)
		})
	})
}

func TestUnreachableMemberIsReported(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		cfg := config(t, "alice", ids)
		cfg.MemberAddrs = map[peer.ID][]string{ids[1]: {deadAddr}}
		alice := start(t, cfg)
		eventually(t, "the error includes the address", func() bool {
			p := alice.Peers()
			return len(p) == 1 && !p[0].Up && strings.Contains(p[0].LastError, deadAddr)
		})
	})
}

func TestOwnAddressAsSeed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		_, self := key(t, "alice")
		alice := start(t, config(t, "alice", ids, deadAddr+"/p2p/"+self.String()))
		if len(alice.Seeds()) != 0 {
			t.Errorf("seed nodes = %+v, want none", alice.Seeds())
		}
	})
}

// A node looks up a second node through a third node that both know.
func TestLookup(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		seed := start(t, config(t, "seed", nil))
		alice := start(t, config(t, "alice", nil, seed.Addrs()[0]))
		bob := start(t, config(t, "bob", nil, seed.Addrs()[0]))

		eventually(t, "alice finds bob", func() bool {
			alice.host.Network().ClosePeer(ids[1]) // a connected peer is not looked up
			alice.host.Peerstore().ClearAddrs(ids[1])
			addrs, _ := alice.finder.Lookup(t.Context(), ids[1])
			return ma.Contains(addrs, bob.host.Addrs()[0])
		})
	})
}

func TestIdentityInUseTwice(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		alice := start(t, config(t, "alice", ids))
		one := start(t, config(t, "bob", ids, alice.Addrs()[0]))
		one.awaitUp(ids...)

		two := start(t, config(t, "bob", ids, alice.Addrs()[0]))
		alice.awaitEvent(PeerFault{
			protocols.Fault{Culprit: one.ID(), Kind: FaultCloned, Detail: "heartbeats alternate between two processes"},
		})
		one.awaitEvent(IdentityInUse{Witness: alice.ID()})
		two.awaitEvent(IdentityInUse{Witness: alice.ID()})
		if p := alice.Peers()[0]; !p.Cloned {
			t.Errorf("alice's view of bob = %+v, want Cloned", p)
		}
	})
}

func TestMetrics(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		reg := prometheus.NewRegistry()
		cfg := config(t, "alice", ids)
		cfg.Registerer = reg
		alice := start(t, cfg)
		bob := start(t, config(t, "bob", ids, alice.Addrs()[0]))
		alice.awaitUp(ids...)
		bob.awaitUp(ids...)

		if !bob.Send(alice.ID(), protocols.Echo, []byte("12345")) {
			t.Fatal("send refused")
		}
		alice.awaitEvent(Frame{From: bob.ID(), Protocol: protocols.Echo, Body: []byte("12345")})

		eventually(t, "a round trip time", func() bool { return gather(t, reg)["frostfed_p2p_member_rtt_seconds"] > 0 })
		got := gather(t, reg)
		tests := map[string]float64{
			"frostfed_p2p_members_up":   1,
			"frostfed_p2p_member_up":    1,
			"frostfed_p2p_public":       1,
			"frostfed_p2p_frames_total": 1,
			"frostfed_p2p_bytes_total":  5,
		}

		for name, want := range tests {
			if got[name] != want {
				t.Errorf("%s = %v, want %v", name, got[name], want)
			}
		}

		alice.stop()
		for name := range gather(t, reg) {
			if strings.HasPrefix(name, "frostfed_p2p_") {
				t.Errorf("%s is registered after close", name)
			}
		}
	})
}

// gather sums the values of each family.
func gather(t *testing.T, reg *prometheus.Registry) map[string]float64 {
	t.Helper()
	families := must.Get(reg.Gather())
	out := make(map[string]float64)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			out[f.GetName()] += m.GetCounter().GetValue() + m.GetGauge().GetValue()
		}
	}
	return out
}

// A frame that is queued when the host is closed still arrives.
func TestCloseDrains(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		alice := start(t, config(t, "alice", ids))
		bob := start(t, config(t, "bob", ids, alice.Addrs()[0]))
		alice.awaitUp(ids...)
		bob.awaitUp(ids...)

		const count = 16 // as many as fit in the inbox, so they're sure to be read before the stream ends
		for i := range count {
			if !bob.Send(alice.ID(), protocols.Echo, bytes.Repeat([]byte{byte(i)}, 32<<10)) {
				t.Fatal("send refused")
			}
		}
		bob.stop()

		alice.awaitEvent(PeerDown{bob.ID()})
		alice.await("all frames", func(events []Event) bool {
			got := 0
			for _, e := range events {
				if _, ok := e.(Frame); ok {
					got++
				}
			}
			return got == count
		})
	})
}

// A peer that immediately closes every connection is redialed no faster than an offline peer.
func TestPeerThatClosesImmediatelyIsDialedWithBackoff(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		bob, addrs := puppet(t, "bob", true)
		const times = 20
		var began time.Time
		came := 0 // notifications come one at a time
		open := make(chan struct{})
		bob.Network().Notify(&network.NotifyBundle{ConnectedF: func(_ network.Network, c network.Conn) {
			came++
			if came == 1 {
				began = time.Now()
			}
			switch {
			case came < times:
				c.Close()
			case came == times:
				close(open)
			}
		}})

		cfg := config(t, "alice", ids, addrs...)
		cfg.timing.reach.MinRedial = 50 * time.Millisecond
		cfg.timing.reach.MaxRedial = 50 * time.Millisecond
		alice := start(t, cfg)
		alice.awaitUp(ids...)
		<-open

		if took := time.Since(began); took < (times-1)*25*time.Millisecond { // half of a delay is random
			t.Errorf("dialed %d times within %v", times, took)
		}
	})
}

// libp2p's event bus blocks forever on a subscriber that has stopped reading, and Close then waits for the emitter.
func TestCloseOutlastsLateIdentifications(t *testing.T) {
	_, ids := roster(t, 2)
	alice := start(t, config(t, "alice", ids))
	start(t, config(t, "bob", ids, alice.Addrs()[0]))
	alice.awaitUp(ids...)

	emitter, err := alice.host.EventBus().Emitter(new(event.EvtPeerIdentificationCompleted))
	must.Do(t, err)
	var emitted atomic.Bool
	alice.host.Network().Notify(&network.NotifyBundle{DisconnectedF: func(_ network.Network, c network.Conn) {
		done := make(chan struct{})
		go func() {
			defer close(done)
			for range 1000 { // more than any subscriber buffers
				emitter.Emit(event.EvtPeerIdentificationCompleted{
					Peer:         c.RemotePeer(),
					Conn:         c,
					ObservedAddr: c.LocalMultiaddr(),
				})
			}
		}()
		select {
		case <-done:
			emitted.Store(true)
		case <-time.After(waitTimeout):
		}
	}})

	alice.stop()
	if !emitted.Load() {
		t.Error("events blocked while the host was closing")
	}
}
