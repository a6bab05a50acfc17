package p2p

import (
	"fmt"
	"io"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/frostfed/frostfed/internal/testutil/bounds"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// A wideArea is a federation with the default timing, public addresses and round trips of 100 ms, in virtual time.
type wideArea struct {
	t       *testing.T
	ids     []peer.ID
	configs []Config
	nodes   []*node
	isOff   []atomic.Bool // the member's machine is switched off, and does not even refuse connections
}

func newWideArea(t *testing.T, n int) *wideArea {
	w := &wideArea{t: t, nodes: make([]*node, n), isOff: make([]atomic.Bool, n)}
	net := internetOf(t)
	net.Delay = 50 * time.Millisecond
	net.Hole = func(to netip.AddrPort) bool { return w.isOff[to.Addr().As4()[1]].Load() }

	addrs := make(map[peer.ID][]string)
	for i := range n {
		_, id := key(t, fmt.Sprint("member", i))
		w.ids = append(w.ids, id)
		addrs[id] = []string{fmt.Sprintf("/ip4/51.%d.0.2/tcp/9470", i)}
	}

	for i, id := range w.ids {
		cfg := config(t, fmt.Sprint("member", i), w.ids)
		cfg.timing = defaultTiming
		cfg.AllowLoopback = false
		cfg.Listen = addrs[id]
		cfg.MemberAddrs = addrs
		cfg.AddrRecords = testRecords{id}
		cfg.Federation = [32]byte{1}
		w.configs = append(w.configs, cfg)
		w.switchOn(i)
	}

	for _, n := range w.nodes {
		n.awaitUp(w.ids...)
	}
	return w
}

func (w *wideArea) switchOn(i int) {
	w.isOff[i].Store(false)
	w.configs[i].Registerer = prometheus.NewRegistry()
	w.nodes[i] = start(w.t, w.configs[i])
}

func (w *wideArea) switchOff(i int) {
	w.isOff[i].Store(true)
	w.nodes[i].stop()
}

// idle advances the clock by span. It returns the average traffic sent per running member, in bytes per day, and the
// total number of lookups.
func (w *wideArea) idle(span time.Duration) (bytesADay, lookups int) {
	net := internetOf(w.t)
	running := 0
	before := net.Sent()
	lookupsBefore := w.lookups()
	<-time.After(span)

	for i := range w.nodes {
		if !w.isOff[i].Load() {
			running++
		}
	}
	each := float64(net.Sent()-before) / float64(running)
	return int(each * float64(24*time.Hour) / float64(span)), w.lookups() - lookupsBefore
}

func (w *wideArea) lookups() int {
	count := 0
	for _, cfg := range w.configs {
		families, err := cfg.Registerer.(*prometheus.Registry).Gather()
		must.Do(w.t, err)
		for _, family := range families {
			if family.GetName() == "frostfed_p2p_dht_lookup_seconds" {
				for _, m := range family.GetMetric() {
					count += int(m.GetHistogram().GetSampleCount())
				}
			}
		}
	}
	return count
}

// TestIdleTrafficOfSixteenMembers counts everything that libp2p and this package send. Package internal/sim/speed
// counts the frames of the core.
func TestIdleTrafficOfSixteenMembers(t *testing.T) {
	level.Need(t, level.Long)
	const span = time.Hour
	inVirtualTime(t, func(t *testing.T) {
		w := newWideArea(t, 16)
		check := func(what string, most int) {
			w.idle(10 * time.Minute)
			got, lookups := w.idle(span)
			t.Logf("%s: a member sends %.1f MB a day; %d lookups in %v", what, float64(got)/1e6, lookups, span)
			most -= bounds.IdleCore
			if got > most {
				t.Errorf("%s: a member sends %d bytes a day, want at most %d", what, got, most)
			}
		}

		check("all up", bounds.Idle)
		for i := range 5 {
			w.switchOff(i)
		}
		check("five down", bounds.IdleWithAbsent)
	})
}

func TestLookupsForAnAbsentMemberBackOffAndAreShared(t *testing.T) {
	level.Need(t, level.CI)
	inVirtualTime(t, func(t *testing.T) {
		w := newWideArea(t, 6)
		w.switchOff(0)
		_, got := w.idle(10 * time.Minute)
		if got < searchers || got > 12*searchers {
			t.Errorf("%d lookups in the first 10 minutes, want %d to %d", got, searchers, 12*searchers)
		}
		_, got = w.idle(30 * time.Minute)
		if got < searchers || got > 4*searchers {
			t.Errorf("%d lookups in the next 30 minutes, want %d to %d", got, searchers, 4*searchers)
		}

		begin := time.Now()
		w.switchOn(0)
		for _, n := range w.nodes {
			n.awaitUp(w.ids...)
		}
		if took := time.Since(begin); took > time.Second {
			t.Errorf("the returning member connected after %v, want at most 1s", took)
		}
	})
}

func TestManyAbsentMembersCauseNoMoreLookupsThanOne(t *testing.T) {
	level.Need(t, level.CI)
	inVirtualTime(t, func(t *testing.T) {
		const (
			members = 12
			running = 6
			span    = 2 * time.Minute
		)
		w := newWideArea(t, members)
		for i := running; i < members; i++ {
			w.switchOff(i)
		}
		w.idle(30 * time.Second) // until the members have noticed

		// Each running member sees running-1 members up, so it waits that many seconds between lookups.
		most := running * (1 + int(span/((running-1)*defaultTiming.searchSpacing)))
		_, got := w.idle(span)
		if got == 0 || got > most {
			t.Errorf("%d lookups in %v, want 1 to %d", got, span, most)
		} else {
			t.Logf("%d lookups in %v (limit %d)", got, span, most)
		}
	})
}

func TestMemberWithoutQuorumDoesNotWaitForSearchers(t *testing.T) {
	away := absence{since: time.Unix(1e9, 0)}
	if !away.lookupIsDue(away.since.Add(time.Second), defaultTiming, false, false) {
		t.Error("no lookup was due after the first failed dial without a quorum, want one")
	}
}

func TestAbsenceIsPaced(t *testing.T) {
	start := time.Unix(1e9, 0)
	last := start.Add(24 * time.Hour)
	away := absence{since: start, dialed: last, lookedUp: last}
	tests := []struct {
		after                             time.Duration
		quorum, searcher, dial, lookingUp bool
	}{
		{after: time.Minute, quorum: true, searcher: true},
		{after: time.Minute, dial: true},
		{after: 15 * time.Minute, quorum: true, dial: true},
		{after: 15 * time.Minute, quorum: true, searcher: true, dial: true, lookingUp: true},
		{after: 15 * time.Minute, dial: true, lookingUp: true},
		{after: 6 * time.Hour, quorum: true, dial: true, lookingUp: true}, // the searchers may be faulty
	}

	for _, c := range tests {
		now := last.Add(c.after)
		dial := away.dialIsDue(now, defaultTiming, c.quorum)
		lookingUp := away.lookupIsDue(now, defaultTiming, c.quorum, c.searcher)
		if dial != c.dial || lookingUp != c.lookingUp {
			t.Errorf("dial due = %v, lookup due = %v; want %+v", dial, lookingUp, c)
		}
	}
}

func TestLostPathIsNoticedSoonerWithWork(t *testing.T) {
	tests := []struct {
		name  string
		sends bool
		most  time.Duration
	}{
		{"idle", false, 26 * time.Second},
		{"with work", true, 16 * time.Second},
	}

	for _, c := range tests {
		t.Run(c.name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				w := newWideArea(t, 2)
				alice, bob := w.nodes[0], w.nodes[1]
				w.idle(time.Minute + 2*time.Second) // until just after a heartbeat

				internetOf(t).Forget()
				w.switchOff(1)
				if c.sends {
					alice.Send(bob.ID(), protocols.Sign, []byte("work"))
				}
				within(t, c.most, "alice drops the connection", func() bool { return !alice.Peers()[0].Up })
			})
		})
	}
}

// ignorePings makes a node read all further pings of a member without answering them. It returns their connection.
func ignorePings(n, from *node) network.Conn {
	n.host.SetStreamHandler(heartbeatID, func(s network.Stream) {
		_, _ = io.Copy(io.Discard, s)
		s.Reset()
	})
	conns := n.host.Network().ConnsToPeer(from.self)
	for _, conn := range conns {
		for _, s := range conn.GetStreams() {
			if s.Protocol() == heartbeatID && s.Stat().Direction == network.DirInbound {
				s.Reset()
			}
		}
	}
	return conns[0]
}

// sendFor sends a small frame every second.
func sendFor(d time.Duration, from, to *node) {
	for range d / time.Second {
		from.Send(to.ID(), protocols.Sign, []byte("work"))
		<-time.After(time.Second)
	}
}

func TestMemberThatAnswersLateKeepsItsConnectionWhileItSends(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWideArea(t, 2)
		alice, bob := w.nodes[0], w.nodes[1]

		conn := ignorePings(bob, alice)
		sendFor(4*maxPongWait, bob, alice)
		if conn.IsClosed() {
			t.Error("alice closed the connection even though bob's frames were arriving")
		}

		// Bob must really fall silent, because his own pings are signs of life too.
		internetOf(t).Forget()
		w.switchOff(1)
		within(t, 16*time.Second, "alice drops the silent connection", func() bool { return !alice.Peers()[0].Up })
	})
}

// A relay must not be able to hold on to two members by passing a trickle of bytes.
func TestTricklingRelayWithoutPongsIsAbandoned(t *testing.T) {
	level.Need(t, level.CI)
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		relays := []string{newHostileRelay(t, 1).addr, newHostileRelay(t, 2).addr}
		member := func(name string) *node {
			cfg := private(t, name, ids, relays...)
			cfg.timing = defaultTiming
			return start(t, cfg)
		}
		alice, bob := member("alice"), member("bob")
		<-time.After(time.Minute)

		ignorePings(bob, alice)
		sendFor(4*maxPongWait, bob, alice)
		if counter(t, alice.metrics.relays.WithLabelValues("slow")) == 0 {
			t.Error("alice did not leave the relay")
		}
	})
}

func TestTimeoutsFollowTheRoundTrip(t *testing.T) {
	tests := map[time.Duration]time.Duration{
		0:                      5 * time.Second, // not measured yet
		100 * time.Millisecond: 1400 * time.Millisecond,
		2 * time.Second:        9 * time.Second,
		time.Hour:              21 * time.Second,
	}

	for rtt, want := range tests {
		out := outbound{timing: &defaultTiming, link: &link{rtt: rtt}}
		if got := out.timeout(time.Second); got != want {
			t.Errorf("timeout with a slack of 1s and a round trip of %v = %v, want %v", rtt, got, want)
		}
	}
}
