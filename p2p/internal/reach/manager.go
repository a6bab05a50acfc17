// Package reach establishes and maintains connections to peers with known addresses, whether directly, by hole punching
// or through circuit relays. A circuit is a single connection through a relay. A reservation on a relay lets other
// peers open circuits to this node, and a slot holds one of the reservations that this node announces.
//
//   - manager.go dials peers and reports how they're connected.
//   - punch.go upgrades relayed connections to direct ones when possible.
//   - avoid.go tracks failing relays and avoids them.
//   - admit.go limits inbound circuits, separately for each member and for non-members.
//   - renew.go replaces a circuit before its relay closes it, using the libp2p adapters in meter.go and direction.go.
//   - reserve.go makes and renews reservations, and probe.go tests whether they work.
//   - slots.go decides when to replace a relay, and sources.go where to look for the next one.
//   - addrs.go turns relays into circuit addresses, and announces them.
//   - public.go uses AutoNAT to find out whether this node can be dialed.
//   - relay.go runs the relay service, with high limits for members and low limits for other peers.
//
// docs/spec/transport.md gives an overview, with the limits on circuits.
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
	basichost "github.com/libp2p/go-libp2p/p2p/host/basic"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	"github.com/libp2p/go-libp2p/p2p/protocol/holepunch"
	ma "github.com/multiformats/go-multiaddr"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/p2p/internal/peers"
)

// Config configures a Manager.
type Config struct {
	Host host.Host
	// Own is the same as Host if frostfed created the host. It's nil if Host belongs to the application, which is then
	// responsible for hole punching, relays and reachability.
	Own      *basichost.BasicHost
	Upgrader *CircuitUpgrader   // upgrader for Own's circuit transport
	Backoff  *swarm.DialBackoff // Host's dial backoff; nil if its network isn't a libp2p swarm

	Log    *slog.Logger
	Go     func(func()) // starts a goroutine, which exits when Start's context is canceled
	Timing Timing

	Public   bool                  // the operator has declared the node publicly reachable
	Learn    bool                  // AutoNAT decides whether the node is public
	Pin      func([]ma.Multiaddr)  // sets the circuit addresses that Own announces whatever AutoNAT reports
	Seen     func() []ma.Multiaddr // returns this node's public addresses, for hole punching
	NoPunch  bool                  // disables hole punching, which would reveal Seen to the peer
	Observer peer.ID               // peer that reports our address, so TCP is preferred for it; may be empty

	Members  int                // maximum number of members
	IsMember func(peer.ID) bool // members get higher limits on this node's relay
	Relays   func() []peer.ID   // returns a new list of the members and seed nodes, which may serve as relays
	NoRelay  bool               // do not act as a relay, even if this node is public
	Local    bool               // also offer the relay on non-public addresses

	// PublicRelays lets this node also use relays run by third parties. The operator must opt in, because a relay sees
	// which peers communicate.
	PublicRelays bool

	// These are only used with PublicRelays. Seeds returns the indexes of the configured seeds that are connected, in
	// order. Neighbors asks one of them for possible relays, and includes the seed node itself.
	Seeds     func() []int
	Neighbors func(ctx context.Context, seed int) []peer.AddrInfo

	NonMemberSlots int // total reservations the relay grants to non-members; 0 means 128

	Punches    *prometheus.CounterVec // by method and outcome
	BadRelays  *prometheus.CounterVec // by reason
	Registerer prometheus.Registerer  // for libp2p's own metrics; may be nil
}

// Timing contains all the durations in this package that another member can observe.
type Timing struct {
	Dial        time.Duration // timeout for one dial
	MinRedial   time.Duration // see Manager.Delay
	MaxRedial   time.Duration
	PunchReady  time.Duration    // how long after startup Circuits waits for hole punching to be ready
	Settle      time.Duration    // how long circuits stay open after a direct connection exists
	LeavePublic time.Duration    // how long the node stays public without a confirmed address
	Slow        time.Duration    // round-trip time above which another relay is tried
	Avoid       time.Duration    // how long a failed relay is avoided
	Upgrade     time.Duration    // timeout for one attempt to make a relayed link direct
	Upgrades    [5]time.Duration // delays before those attempts; the last one repeats
}

// DefaultTiming is suitable for nodes connected over the internet.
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
	// libp2p's own attempt takes up to 20 s. After a lost packet, an address pair stays busy for a minute, which is how
	// long Linux waits for a TCP handshake to complete.
	Upgrades: [5]time.Duration{20 * time.Second, 30 * time.Second, 30 * time.Second, 2 * time.Minute, 10 * time.Minute},
}

// A Manager establishes and maintains this node's connections. Its methods are safe for concurrent use.
type Manager struct {
	cfg         Config
	started     time.Time
	service     service
	holePuncher *holepunch.Service
	slots       []*slot // fixed by New
	changed     signal  // something changed that may affect the reservations

	mu      sync.Mutex
	public  bool                      // whether peers can dial this node; updated by startPublic
	punched map[peer.ID]time.Time     // when a hole was punched to each connected peer
	faults  map[circuit]faults        // recent failures, by relay and member
	quotas  map[circuit]*circuitQuota // by relay and member; the member is empty for non-members

	reservations map[peer.ID]*reservation // on seed nodes, and on the relays that slots hold or are trying
}

// New returns a Manager, which does nothing until Start is called.
func New(cfg Config) *Manager {
	return &Manager{
		cfg:     cfg,
		started: time.Now(),
		public:  cfg.Public,
		slots:   newSlots(cfg),
		changed: make(signal, 1),
		service: service{
			host:     cfg.Host,
			members:  cfg.Members,
			isMember: cfg.IsMember,
			local:    cfg.Local,
			slots:    cfg.NonMemberSlots,
			metrics:  relayMetrics(cfg.Registerer),
		},
		punched:      make(map[peer.ID]time.Time),
		faults:       make(map[circuit]faults),
		quotas:       make(map[circuit]*circuitQuota),
		reservations: make(map[peer.ID]*reservation),
	}
}

// Start starts hole punching, relay reservations and the relay service. It must be called before the host starts
// listening. Its goroutines exit when ctx is canceled.
func (m *Manager) Start(ctx context.Context) error {
	m.cfg.Host.Network().Notify(&network.NotifyBundle{
		ConnectedF:    func(_ network.Network, c network.Conn) { m.handleConnect(ctx, c) },
		DisconnectedF: func(_ network.Network, c network.Conn) { m.handleDisconnect(c) },
	})
	if m.cfg.Own == nil {
		return nil
	}

	if err := m.startPunching(ctx); err != nil {
		return fmt.Errorf("start hole punching: %w", err)
	}
	if err := m.startReserving(ctx); err != nil {
		return fmt.Errorf("start relay search: %w", err)
	}
	if err := m.startPublic(ctx); err != nil {
		return fmt.Errorf("watch reachability: %w", err)
	}
	return nil
}

// Close stops the libp2p services launched by Start. Call it after canceling Start's context and before closing the
// host.
func (m *Manager) Close() error {
	err := m.service.close()
	if m.holePuncher != nil {
		err = errors.Join(err, m.holePuncher.Close())
	}
	return err
}

// Connected reports whether there's any connection to a peer, including a relayed one.
func (m *Manager) Connected(id peer.ID) bool {
	return m.cfg.Host.Network().Connectedness(id) != network.NotConnected
}

// Direct returns a non-relayed connection to a peer, or nil if there isn't one.
func (m *Manager) Direct(id peer.ID) network.Conn {
	for _, c := range m.cfg.Host.Network().ConnsToPeer(id) {
		if _, ok := relayed(c); !ok {
			return c
		}
	}
	return nil
}

// Path returns the best connection to a peer, or nil. relay is the relay of that connection, or empty if it is direct.
// punched reports whether the connection was established by hole punching.
func (m *Manager) Path(id peer.ID) (c network.Conn, relay peer.ID, punched bool) {
	c = m.Direct(id)
	if c != nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		at, ok := m.punched[id]
		return c, "", ok && c.Stat().Opened.After(at.Add(-time.Second)) // c doesn't predate the hole punch
	}

	for _, c := range m.cfg.Host.Network().ConnsToPeer(id) {
		if relay, ok := relayed(c); ok && !c.IsClosed() {
			return c, relay, false
		}
	}
	return nil, "", false
}

// relayed returns the relay of a connection, and reports whether the connection is relayed.
func relayed(c network.Conn) (peer.ID, bool) { return peers.RelayOf(c.RemoteMultiaddr()) }

// Delay returns how long to wait before redialing after the given number of consecutive failures. The delay doubles
// from MinRedial up to MaxRedial. Jitter then shortens it by up to half, so that two members don't keep dialing each
// other simultaneously.
func (m *Manager) Delay(failures int) time.Duration {
	const maxDoublings = 16 // keeps the shift from overflowing
	d := m.cfg.Timing.MaxRedial
	if failures < maxDoublings {
		d = min(d, m.cfg.Timing.MinRedial<<failures)
	}
	return d/2 + rand.N(d/2+1)
}

// Connect dials a member at addrs, trying relays one at a time. It returns nil once the member is connected, or else
// the error from the first round of dials.
func (m *Manager) Connect(ctx context.Context, member peer.ID, addrs []ma.Multiaddr) error {
	var first error
	for i, round := range m.dialRounds(member, addrs) {
		if m.cfg.Own != nil && !m.Connected(member) {
			m.cfg.Host.Peerstore().ClearAddrs(member) // otherwise libp2p also retries the previous round
		}
		err := m.Dial(ctx, peer.AddrInfo{ID: member, Addrs: round})
		if err == nil || ctx.Err() != nil {
			return err
		}

		if i == 0 {
			first = err // this round has the direct addresses, so its error is the most useful
		}
		m.blameRelay(member, round, err)
	}
	return first
}

// Dial connects to a peer at the given addresses and at the addresses in libp2p's peerstore.
func (m *Manager) Dial(ctx context.Context, to peer.AddrInfo) error {
	ctx, cancel := context.WithTimeout(network.WithAllowLimitedConn(ctx, "frostfed"), m.cfg.Timing.Dial)
	defer cancel()

	m.forgetBackoff(to.ID)
	if tcp := m.PreferTCP(to); len(tcp.Addrs) < len(to.Addrs) {
		if err := m.cfg.Host.Connect(ctx, tcp); err == nil {
			return nil
		}
		m.forgetBackoff(to.ID)
	}

	err := m.cfg.Host.Connect(ctx, to)
	var dial *swarm.DialError
	if errors.As(err, &dial) && len(dial.DialErrors) > 0 {
		return ExplainDial(dial)
	}
	if err != nil {
		return fmt.Errorf("dial: %w", err)
	}
	return nil
}

// DialSeparately dials the first of addrs on its own, and then a random one of the rest. Use it for addresses from
// several untrusted DHT servers, after Dial has failed with all of them together. libp2p only dials eight addresses and
// one circuit per peer at a time, so one malicious server's unresponsive addresses can keep the real one from being
// tried.
func (m *Manager) DialSeparately(ctx context.Context, id peer.ID, addrs []ma.Multiaddr) error {
	if len(addrs) > 2 {
		addrs = []ma.Multiaddr{addrs[0], addrs[1+rand.N(len(addrs)-1)]}
	}

	err := network.ErrNoRemoteAddrs
	for _, a := range addrs {
		// libp2p cleans up a failed dial in the background, and would drop any new dial that's already waiting.
		if !repeat.Pause(ctx, m.cfg.Timing.MinRedial) {
			return ctx.Err()
		}
		if m.cfg.Own != nil && !m.Connected(id) {
			m.cfg.Host.Peerstore().ClearAddrs(id) // the DHT added the addresses from every server
		}
		err = m.Dial(ctx, peer.AddrInfo{ID: id, Addrs: []ma.Multiaddr{a}})
		if err == nil || ctx.Err() != nil {
			break
		}
	}
	return err
}

// forgetBackoff clears libp2p's dial backoff, which lasts up to 5 minutes per address. This package has its own
// backoff, and needs the real dial error rather than libp2p's backoff error.
func (m *Manager) forgetBackoff(id peer.ID) {
	if m.cfg.Backoff != nil {
		m.cfg.Backoff.Clear(id)
	}
}

// PreferTCP filters a peer's addresses down to TCP if the peer is Config.Observer and has any TCP addresses. Otherwise
// it returns its argument unchanged. TCP hole punching needs an address that a peer observed over TCP, and libp2p would
// use QUIC with every peer that supports it.
func (m *Manager) PreferTCP(to peer.AddrInfo) peer.AddrInfo {
	if to.ID != m.cfg.Observer {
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

// dialError reports the failure at one address, but retains the failures at all of them.
type dialError struct {
	first swarm.TransportError
	all   *swarm.DialError
}

// ExplainDial returns an error describing one address from a failed dial. all must have at least one entry. It prefers
// an address that was actually dialed, whereas libp2p lists skipped addresses first: those without a transport, those
// blocked by the gater, and our own (which two machines with a container bridge may have in common).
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
