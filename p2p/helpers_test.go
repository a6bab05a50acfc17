package p2p

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/peer"
	"go.uber.org/goleak"

	"github.com/frostfed/frostfed/internal/base/barehost"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/p2p/internal/discovery"
	"github.com/frostfed/frostfed/p2p/internal/reach"
	"github.com/frostfed/frostfed/protocols"
)

func TestMain(m *testing.M) {
	// If a circuit arrives while a host is closing, libp2p waits ten seconds for a listener, and can't be interrupted.
	const awaitsListener = "github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/client.(*Client).handleStreamV2"
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction(awaitsListener))
}

// waitTimeout bounds every wait in a test. Only a failing test waits that long.
const waitTimeout = 20 * time.Second

// fast is a shortened defaultTiming for tests on loopback.
var fast = timing{
	heartbeat: 200 * time.Millisecond,
	answer:    2 * time.Second,
	write:     2 * time.Second,
	respond:   300 * time.Millisecond,
	query:     200 * time.Millisecond,
	yield:     20 * time.Millisecond,
	forget:    50 * time.Millisecond,

	discovery: discovery.Timing{
		Gossip:     20 * time.Millisecond,
		Resolve:    2 * time.Second,
		Lookup:     2 * time.Second,
		Query:      time.Second,
		Settled:    100 * time.Millisecond,
		Searches:   20 * time.Millisecond,
		Rendezvous: 100 * time.Millisecond,
		Advertise:  2 * time.Second,
	},
	reach: reach.Timing{
		Dial:        2 * time.Second,
		MinRedial:   20 * time.Millisecond,
		MaxRedial:   200 * time.Millisecond,
		PunchReady:  50 * time.Millisecond,
		Settle:      100 * time.Millisecond,
		LeavePublic: 50 * time.Millisecond,
		Slow:        time.Second,
		Avoid:       10 * time.Second,
		Upgrade:     2 * time.Second,
		Upgrades:    [5]time.Duration{time.Second, time.Second, time.Second, time.Second, time.Second},
	},
}

// key derives a fixed identity from a name, so that failures are reproducible.
func key(tb testing.TB, name string) (crypto.PrivKey, peer.ID) {
	tb.Helper()
	seed := sha256.Sum256([]byte(name))
	k, _, err := crypto.GenerateEd25519Key(bytes.NewReader(seed[:]))
	must.Do(tb, err)
	id := must.Get(peer.IDFromPrivateKey(k))
	return k, id
}

// roster returns the names and IDs of n members.
func roster(tb testing.TB, n int) (names []string, ids []peer.ID) {
	all := []string{"alice", "bob", "carol", "dave", "erin", "frank", "grace"}
	for _, name := range all[:n] {
		_, id := key(tb, name)
		names = append(names, name)
		ids = append(ids, id)
	}
	return names, ids
}

// A node is a Host together with the events that it has reported so far.
type node struct {
	*Host
	tb      testing.TB
	mu      sync.Mutex
	seen    []Event
	changed chan struct{} // closed and replaced at each event
	done    chan struct{} // closed once the event channel is closed
}

// config returns the configuration of a member on loopback, without logs and with short timeouts.
func config(tb testing.TB, name string, members []peer.ID, seeds ...string) Config {
	k, _ := key(tb, name)
	cfg := Config{
		Identity:      k,
		Agent:         "frostfed-test/" + name,
		Peering:       Peering{Listen: []string{"/ip4/127.0.0.1/tcp/0"}, Seeds: seeds},
		Members:       members,
		AllowLoopback: true,
		timing:        fast,
	}
	if n := internetOf(tb); n != nil {
		cfg.Transport = n.Transport()
	}
	return cfg
}

// start runs a host until the test ends.
func start(tb testing.TB, cfg Config) *node {
	tb.Helper()
	h, err := New(tb.Context(), cfg)
	if err != nil {
		tb.Fatalf("new: %v", err)
	}

	n := &node{Host: h, tb: tb, changed: make(chan struct{}), done: make(chan struct{})}
	go func() {
		defer close(n.done)
		for e := range h.Events() {
			n.mu.Lock()
			n.seen = append(n.seen, e)
			close(n.changed)
			n.changed = make(chan struct{})
			n.mu.Unlock()
		}
	}()
	tb.Cleanup(n.stop)
	return n
}

func (n *node) stop() {
	if err := n.Close(); err != nil {
		n.tb.Errorf("close: %v", err)
	}
	<-n.done
}

// await waits until the events so far satisfy ok.
func (n *node) await(what string, ok func([]Event) bool) {
	n.tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	for {
		n.mu.Lock()
		satisfied := ok(n.seen)
		changed := n.changed
		seen := len(n.seen)
		n.mu.Unlock()
		if satisfied {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			n.tb.Fatalf("no %s after %d events; peers: %s", what, seen, describe(n.Peers()))
		}
	}
}

// awaitUp waits until the latest event for each of ids says that it's up.
func (n *node) awaitUp(ids ...peer.ID) {
	n.tb.Helper()
	n.await("peer up", func(events []Event) bool {
		up := map[protocols.NodeID]bool{n.ID(): true}
		for _, e := range events {
			switch e := e.(type) {
			case PeerUp:
				up[e.ID] = true
			case PeerDown:
				up[e.ID] = false
			}
		}
		return !slices.ContainsFunc(ids, func(id peer.ID) bool { return !up[protocols.NodeID(id)] })
	})
}

func (n *node) awaitEvent(want Event) {
	n.tb.Helper()
	n.awaitCount(want, 1)
}

func (n *node) awaitCount(want Event, count int) {
	n.tb.Helper()
	n.await(fmt.Sprintf("%dx %T", count, want), func(events []Event) bool {
		got := 0
		for _, e := range events {
			if same(e, want) {
				got++
			}
		}
		return got >= count
	})
}

func same(a, b Event) bool { return fmt.Sprintf("%#v", a) == fmt.Sprintf("%#v", b) }

func describe(peers []PeerInfo) string {
	var b strings.Builder
	for _, p := range peers {
		fmt.Fprintf(&b, "\n%s up=%v connected=%v addr=%s error=%q", peer.ID(p.ID), p.Up, p.Connected, p.Addr,
			p.LastError)
	}
	return b.String()
}

// eventually waits for a condition that isn't signaled by an event, such as one on the other host.
func eventually(tb testing.TB, what string, ok func() bool) {
	tb.Helper()
	within(tb, waitTimeout, what, ok)
}

// within is like eventually, but fails after d.
func within(tb testing.TB, d time.Duration, what string, ok func() bool) {
	tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	ticker := time.NewTicker(2 * time.Millisecond)
	defer ticker.Stop()
	for !ok() {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			tb.Fatalf("timed out waiting until %s", what)
		}
	}
}

// nonMember starts a bare libp2p host with the identity that belongs to name.
func nonMember(tb testing.TB, name string) host.Host {
	tb.Helper()
	k, _ := key(tb, name)
	return bareHost(tb, barehost.Config{Identity: k})
}

// bareHost starts a bare libp2p host, on the test's virtual internet if it has one.
func bareHost(tb testing.TB, cfg barehost.Config) host.Host {
	tb.Helper()
	if n := internetOf(tb); n != nil {
		cfg.Transport = n.Transport()
	}
	h, err := barehost.New(cfg)
	must.Do(tb, err)
	tb.Cleanup(func() { h.Close() })
	return h
}

// info returns the ID and the first address of a node, for dialing it.
func info(tb testing.TB, n *node) peer.AddrInfo {
	tb.Helper()
	i := must.Get(peer.AddrInfoFromString(n.Addrs()[0]))
	return *i
}

// deadline returns a context for one step of a test.
func deadline(tb testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(tb.Context(), waitTimeout)
	tb.Cleanup(cancel)
	return ctx
}
