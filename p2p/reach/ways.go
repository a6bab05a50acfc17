// Package reach makes and keeps ways to peers whose addresses are known: direct
// connections, holes punched through NATs, and circuits through relays.
//
//   - ways.go: dials peers, and tells how they are connected
//   - punch.go: makes a relayed connection direct when it can
//   - avoid.go: notes which relays fail, and leaves them
//   - renew.go: replaces a circuit before its relay ends it; meter.go and direction.go adapt libp2p to that
//   - slots.go: keeps slots on relays while nobody can dial this node
//   - public.go: learns from others whether they can
//   - relay.go: relays for members while they can, and a little for strangers
package reach

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/sec"
	"github.com/libp2p/go-libp2p/p2p/host/autorelay"
	basichost "github.com/libp2p/go-libp2p/p2p/host/basic"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	"github.com/libp2p/go-libp2p/p2p/protocol/holepunch"
	ma "github.com/multiformats/go-multiaddr"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"github.com/frostfed/frostfed/internal/repeat"
	"github.com/frostfed/frostfed/p2p/internal/peers"
)

// Config says what is there to reach others, and for whom to relay.
type Config struct {
	Host host.Host
	// Own is Host if this program made it. It is nil if Host belongs to the application, which then sees to hole
	// punching, relays and reachability itself.
	Own      *basichost.BasicHost
	Upgrader *CircuitUpgrader   // of Own
	Backoff  *swarm.DialBackoff // of Host; nil if its network is not libp2p's swarm

	Log    *slog.Logger
	Go     func(func()) // runs a goroutine, which ends with the context of Start
	Timing Timing

	Public  bool                  // others can dial this node
	Learn   bool                  // what other nodes prove changes that
	Seen    func() []ma.Multiaddr // public addresses of this node, at which holes can be punched
	NoPunch bool                  // punch no holes, because that would show Seen to the other peer
	Witness peer.ID               // the peer that tells them is dialed by TCP; may be empty

	Members  int                // most there will ever be
	IsMember func(peer.ID) bool // members get more of our relay
	Relays   func() []peer.ID   // may relay for this node
	NoRelay  bool               // relay for nobody, even when public
	Local    bool               // relay also at addresses that are not public

	// PublicRelays lets strangers relay for this node too. It needs consent, because a relay sees who talks to whom.
	PublicRelays bool

	StrangerSlots int // that the relay keeps for all strangers together; 0 means 128

	Punches    *prometheus.CounterVec // by method and outcome
	BadRelays  *prometheus.CounterVec // by reason
	Registerer prometheus.Registerer  // of libp2p's own metrics; may be nil
}

// Timing is every duration of this package that a member can notice.
type Timing struct {
	Dial        time.Duration // of one dial
	MinRedial   time.Duration // see Ways.Delay
	MaxRedial   time.Duration
	PunchReady  time.Duration    // since the start, until relays are used although no hole can be punched
	Settle      time.Duration    // from a direct connection until relayed ones are closed
	LeavePublic time.Duration    // without an address that others can dial
	Slow        time.Duration    // round trip of a relayed link that is worth another relay
	Avoid       time.Duration    // for which a relay that failed is not used while there are others
	Upgrade     time.Duration    // of one attempt to make a relayed link direct
	Upgrades    [5]time.Duration // before each such attempt; the last is repeated
}

// DefaultTiming is for the internet.
var DefaultTiming = Timing{
	Dial:        10 * time.Second,
	MinRedial:   500 * time.Millisecond,
	MaxRedial:   30 * time.Second,
	PunchReady:  5 * time.Second,
	Settle:      10 * time.Second,
	LeavePublic: time.Minute,
	Slow:        time.Second,
	Avoid:       10 * time.Minute,
	Upgrade:     5 * time.Second,
	// libp2p's own attempt takes up to 20 s. What was lost on the way keeps addresses busy
	// for a minute: Linux waits that long for the end of a TCP handshake.
	Upgrades: [5]time.Duration{20 * time.Second, 30 * time.Second, 30 * time.Second, 2 * time.Minute, 10 * time.Minute},
}

// Ways are the ways between this node and others. Methods are safe for concurrent use.
type Ways struct {
	cfg     Config
	started time.Time
	service service
	holes   *holepunch.Service
	slots   *autorelay.AutoRelay
	news    chan struct{} // another peer may relay for this node

	mu                     sync.Mutex
	public                 bool
	reachable, unreachable []ma.Multiaddr            // proven by AutoNAT version 2
	relays                 []peer.ID                 // keep a slot for this node, as far as their addresses are public
	punched                map[peer.ID]time.Time     // of peers that are connected
	faults                 map[circuit]faults        // of members, through relays of the configuration or of members' cards
	circuits               map[peer.ID]*rate.Limiter // to this node, by relay; at most maxRelays
}

// New returns ways on which nothing happens before Start.
func New(cfg Config) *Ways {
	return &Ways{
		cfg: cfg, started: time.Now(), public: cfg.Public, news: make(chan struct{}, 1),
		service: service{
			host: cfg.Host, members: cfg.Members, isMember: cfg.IsMember, local: cfg.Local, slots: cfg.StrangerSlots,
		},
		punched: make(map[peer.ID]time.Time), faults: make(map[circuit]faults), circuits: make(map[peer.ID]*rate.Limiter),
	}
}

// Start is called before the host listens. Its goroutines end with ctx.
func (w *Ways) Start(ctx context.Context) error {
	w.cfg.Host.Network().Notify(&network.NotifyBundle{
		ConnectedF:    func(_ network.Network, c network.Conn) { w.connected(ctx, c) },
		DisconnectedF: func(_ network.Network, c network.Conn) { w.lost(c) },
	})
	if w.cfg.Own == nil {
		return nil
	}
	if err := w.startPunching(); err != nil {
		return fmt.Errorf("punch holes: %w", err)
	}
	if err := w.startSlots(ctx); err != nil {
		return fmt.Errorf("look for relays: %w", err)
	}
	if err := w.startPublic(ctx); err != nil {
		return fmt.Errorf("watch reachability: %w", err)
	}
	return nil
}

// Close ends what Start began in libp2p. It is called before the host is closed.
func (w *Ways) Close() error {
	err := w.service.close()
	if w.holes != nil {
		err = errors.Join(err, w.holes.Close())
	}
	if w.slots != nil {
		// Twice: news of our reachability that come while it closes start the search for relays again.
		err = errors.Join(err, w.slots.Close(), w.slots.Close())
	}
	return err
}

// Connected reports whether there is any connection to a peer, relayed ones included.
func (w *Ways) Connected(id peer.ID) bool {
	return w.cfg.Host.Network().Connectedness(id) != network.NotConnected
}

// Direct returns a connection to a peer that is not relayed, or nil.
func (w *Ways) Direct(id peer.ID) network.Conn {
	for _, c := range w.cfg.Host.Network().ConnsToPeer(id) {
		if _, ok := relayed(c); !ok {
			return c
		}
	}
	return nil
}

// Path returns the best connection to a peer, or nil; the relay that it goes through,
// or ""; and whether it goes through a hole that was punched.
func (w *Ways) Path(id peer.ID) (c network.Conn, relay peer.ID, punched bool) {
	if c = w.Direct(id); c != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		at, ok := w.punched[id]
		return c, "", ok && c.Stat().Opened.After(at.Add(-time.Second)) // it opened when the hole was punched
	}
	for _, c := range w.cfg.Host.Network().ConnsToPeer(id) {
		if relay, ok := relayed(c); ok && !c.IsClosed() {
			return c, relay, false
		}
	}
	return nil, "", false
}

// relayed returns the relay that a connection goes through, and whether it does.
func relayed(c network.Conn) (peer.ID, bool) { return peers.RelayOf(c.RemoteMultiaddr()) }

// Delay is how long to wait after so many failures before a peer is dialed again. It
// doubles from MinRedial to MaxRedial; the upper half of it is random, so that members
// that lost each other do not meet again in step.
func (w *Ways) Delay(failures int) time.Duration {
	d := w.cfg.Timing.MaxRedial
	if failures < 16 {
		d = min(d, w.cfg.Timing.MinRedial<<failures)
	}
	return d/2 + rand.N(d/2+1)
}

// Connect dials a member at addrs, by one relay after the other. It returns nil once the
// member is connected, else what went wrong at the first addresses.
func (w *Ways) Connect(ctx context.Context, member peer.ID, addrs []ma.Multiaddr) error {
	w.leaveBadSlots()
	var first error
	for i, addrs := range w.rounds(member, addrs) {
		if w.cfg.Own != nil && !w.Connected(member) {
			w.cfg.Host.Peerstore().ClearAddrs(member) // else libp2p tries those of the last round too
		}
		err := w.Dial(ctx, peer.AddrInfo{ID: member, Addrs: addrs})
		if err == nil || ctx.Err() != nil {
			return err
		}
		if i == 0 {
			first = err // of its own addresses: says most
		}
		w.judge(member, addrs, err)
	}
	return first
}

// Dial connects to a peer at the addresses given, and those that libp2p knows.
func (w *Ways) Dial(ctx context.Context, to peer.AddrInfo) error {
	ctx, cancel := context.WithTimeout(network.WithAllowLimitedConn(ctx, "frostfed"), w.cfg.Timing.Dial)
	defer cancel()
	w.forgetBackoff(to.ID)
	if tcp := w.Witnessed(to); len(tcp.Addrs) < len(to.Addrs) {
		if w.cfg.Host.Connect(ctx, tcp) == nil {
			return nil
		}
		w.forgetBackoff(to.ID)
	}
	err := w.cfg.Host.Connect(ctx, to)
	var dial *swarm.DialError
	if errors.As(err, &dial) && len(dial.DialErrors) > 0 {
		return ExplainDial(dial)
	}
	if err != nil {
		return fmt.Errorf("dial: %w", err)
	}
	return nil
}

// DialApart dials the first of addrs alone, and then a random other address alone. It is for addresses from several
// strangers, after Dial has failed with all of them. libp2p dials eight addresses and one circuit of a peer at a time,
// so one liar's addresses that never answer keep a true address from being tried.
func (w *Ways) DialApart(ctx context.Context, id peer.ID, addrs []ma.Multiaddr) error {
	if len(addrs) > 2 {
		addrs = []ma.Multiaddr{addrs[0], addrs[1+rand.N(len(addrs)-1)]}
	}
	err := network.ErrNoRemoteAddrs
	for _, a := range addrs {
		// libp2p clears up a failed dial in the background, and would drop a new dial that is waiting by then.
		if !repeat.Pause(ctx, w.cfg.Timing.MinRedial) {
			return ctx.Err()
		}
		if w.cfg.Own != nil && !w.Connected(id) {
			w.cfg.Host.Peerstore().ClearAddrs(id) // the DHT has put every stranger's word there
		}
		if err = w.Dial(ctx, peer.AddrInfo{ID: id, Addrs: []ma.Multiaddr{a}}); err == nil || ctx.Err() != nil {
			break
		}
	}
	return err
}

// forgetBackoff has libp2p dial at once. It has a back-off of its own, per address and up
// to 5 minutes; ours is the one that counts, and the error must be the real one.
func (w *Ways) forgetBackoff(id peer.ID) {
	if w.cfg.Backoff != nil {
		w.cfg.Backoff.Clear(id)
	}
}

// Witnessed leaves out all but the TCP addresses of the witness, if it has any. A hole can
// be punched only at an address of ours that somebody saw, and libp2p would use QUIC with
// all who speak it.
func (w *Ways) Witnessed(to peer.AddrInfo) peer.AddrInfo {
	if to.ID != w.cfg.Witness {
		return to
	}
	tcp := slices.DeleteFunc(slices.Clone(to.Addrs), func(a ma.Multiaddr) bool {
		_, err := a.ValueForProtocol(ma.P_TCP)
		return err != nil
	})
	if len(tcp) == 0 {
		return to
	}
	return peer.AddrInfo{ID: to.ID, Addrs: tcp}
}

// dialError tells of one address what went wrong, and knows it of all.
type dialError struct {
	first swarm.TransportError
	all   *swarm.DialError
}

// ExplainDial returns an error that names one address of a failed dial, which has tried at least one. It prefers an
// address that was really dialed. libp2p lists the addresses that it has skipped first: those without a transport,
// those that the gater refuses, and those of this node, which two machines with a bridge for containers may share.
func ExplainDial(all *swarm.DialError) error {
	dialed := slices.IndexFunc(all.DialErrors, func(e swarm.TransportError) bool {
		return !errors.Is(e.Cause, swarm.ErrDialToSelf) && !errors.Is(e.Cause, swarm.ErrNoTransport) &&
			!errors.Is(e.Cause, swarm.ErrGaterDisallowedConnection)
	})
	return &dialError{first: all.DialErrors[max(0, dialed)], all: all}
}

func (e *dialError) Error() string {
	var other sec.ErrPeerIDMismatch
	cause := e.first.Cause.Error()
	switch {
	case errors.Is(e.first.Cause, swarm.ErrDialToSelf):
		cause = "this node has the same address"
	case errors.Is(e.first.Cause, swarm.ErrNoTransport):
		cause = "this node has no transport for the address"
	case errors.As(e.first.Cause, &other):
		cause = "wrong peer ID: the node there is " + other.Actual.String()
	}
	return fmt.Sprintf("dial %s: %s", e.first.Address, cause)
}

func (e *dialError) Unwrap() error { return e.first.Cause }
