package p2p

import (
	"errors"
	"io"
	"net/netip"
	"slices"
	"sync"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/transport"
	rcmgr "github.com/libp2p/go-libp2p/p2p/host/resource-manager"
	"github.com/libp2p/go-libp2p/x/rate"
	manet "github.com/multiformats/go-multiaddr/net"
	xrate "golang.org/x/time/rate"

	"github.com/frostfed/frostfed/p2p/internal/peers"
	"github.com/frostfed/frostfed/p2p/internal/reach"
	"github.com/frostfed/frostfed/protocols"
)

// Members give all non-members a single shared quota, and turn them away once it's used up. That doesn't work during
// federation setup. The host doesn't know the other founders until they've connected and proved that they know the
// setup code, so an attacker could exhaust the shared quota and lock them out.
//
// Instead, a founder's host has a lobby (Config.Lobby). Each inbound connection gets a place in the lobby, with its own
// allowance of streams and bytes. When the lobby is full, the IP range occupying the most places loses its oldest
// connection. A founder only needs its place for a few round trips, after which Host.Admit moves it to the member
// quota.
const (
	lobbyPlaces  = 256
	lobbyStreams = 6         // concurrent streams per peer and direction
	lobbyBytes   = 128 << 10 // total bytes that one connection may send; 32 MiB for the whole lobby

	// maxAdmitted limits how many peer IDs an attacker who knows the setup code can make us store.
	maxAdmitted = 1024
)

// Each address (IPv4, or IPv6 /56) may open connections at lobbyAddressRate, regardless of what other addresses do.
// Connections above that rate share lobbySharedRate.
var (
	lobbyAddressRate = rate.Limit{RPS: 2, Burst: 32}
	lobbySharedRate  = rate.Limit{RPS: 128, Burst: 2 * lobbyPlaces}
)

var errLobbyBytes = errors.New("a peer in the lobby sent too many bytes")

// A lobby tracks the inbound connections of a host that doesn't know its peers yet.
type lobby struct {
	addressRate *rate.Limiter  // limits new connections per address
	sharedRate  *xrate.Limiter // shared by the connections that exceed addressRate
	places      int            // capacity; see visitor.places

	mu       sync.Mutex
	visitors []visitor        // oldest first; admitted peers don't take up a place
	admitted map[peer.ID]bool // added by Host.Admit, and never removed
}

// noRelay is the relay ID used for direct connections.
const noRelay peer.ID = ""

// A visitor is an inbound connection in the lobby.
type visitor struct {
	scope   *connScope
	conn    io.Closer
	network netip.Prefix // IPv4 /24 or IPv6 /48; for a circuit, the relay's network
	relay   peer.ID      // noRelay for a direct connection
	peer    peer.ID      // empty until the handshake is complete
	memory  int          // bytes reserved for its streams; only tracked on seed nodes
}

// places returns how many places the visitor occupies: one for the connection, and one for each stream window.
func (v visitor) places() int { return 1 + v.memory/streamWindow }

func newLobby(places int, sharedRate rate.Limit) *lobby {
	return &lobby{
		addressRate: &rate.Limiter{SubnetRateLimiter: peers.Rate(lobbyAddressRate)},
		sharedRate:  xrate.NewLimiter(xrate.Limit(sharedRate.RPS), sharedRate.Burst),
		places:      places,
		admitted:    make(map[peer.ID]bool),
	}
}

// limitEachPeer returns a resource manager with only per-peer limits. The lobby's capacity bounds the total.
func limitEachPeer(streams int, opts ...rcmgr.Option) (network.ResourceManager, error) {
	limits := rcmgr.PartialLimitConfig{PeerDefault: peerLimits(4, streams, 2*streams*streamWindow)}
	return rcmgr.NewResourceManager(rcmgr.NewFixedLimiter(limits.Build(rcmgr.InfiniteLimits)),
		append(opts, rcmgr.WithMetricsDisabled(), rcmgr.WithConnRateLimiters(new(rate.Limiter)))...)
}

// openLobby replaces the non-member quota with a lobby. It's called before the host starts listening.
func (q *quotas) openLobby() error {
	perPeer, err := limitEachPeer(lobbyStreams)
	if err != nil {
		return err
	}
	shared := q.nonMembers.peers
	q.nonMembers.peers = perPeer
	q.lobby = newLobby(lobbyPlaces, lobbySharedRate)
	return shared.Close()
}

// Admit moves a peer to the member resource quota, which non-members can't exhaust, for the lifetime of the host. It
// doesn't make the peer a member. Admit does nothing unless Config.Lobby is set, or once 1,024 peers have been
// admitted.
func (h *Host) Admit(id protocols.NodeID) {
	if h.lobby == nil {
		return
	}
	if h.lobby.admit(peer.ID(id)) {
		h.host.ConnManager().Protect(peer.ID(id), memberTag)
	}
}

func (l *lobby) admit(id peer.ID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.admitted) < maxAdmitted {
		l.admitted[id] = true
	}
	return l.admitted[id]
}

// enter adds a new connection to the lobby. If a connection was evicted to make room, it's returned for the caller to
// close. If the address is connecting too often, the new connection itself is returned.
func (l *lobby) enter(conn manet.Conn, scope *connScope) (evicted io.Closer) {
	from := conn.RemoteMultiaddr()
	if !l.addressRate.Allow(peers.CustomerSubnet(from).Addr()) && !l.sharedRate.Allow() {
		return conn
	}

	relay, _ := peers.RelayOf(from)
	l.mu.Lock()
	defer l.mu.Unlock()
	evicted = l.evict(relay)
	v := visitor{scope: scope, conn: conn, network: peers.Subnet(from, 24, 48), relay: relay}
	l.visitors = append(l.visitors, v)
	return evicted
}

// evict removes the visitor chosen by victim, if any, and returns its connection for the caller to close.
func (l *lobby) evict(relay peer.ID) io.Closer {
	i, ok := l.victim(relay)
	if !ok {
		return nil
	}
	conn := l.visitors[i].conn
	l.visitors = slices.Delete(l.visitors, i, i+1)
	return conn
}

// victim returns the index of the visitor to evict to make room for a connection through relay (noRelay for a direct
// connection). It returns false if no eviction is needed. The caller must hold l.mu.
func (l *lobby) victim(relay peer.ID) (int, bool) {
	places := make(map[netip.Prefix]int)
	taken := 0    // total places occupied
	most := 0     // most places occupied by any one network
	circuits := 0 // connections through relay
	for _, v := range l.visitors {
		if relay != noRelay && v.relay == relay {
			circuits++
		}
		if !l.admitted[v.peer] {
			taken += v.places()
			places[v.network] += v.places()
			most = max(most, places[v.network])
		}
	}

	oldest := func(match func(visitor) bool) (int, bool) {
		i := slices.IndexFunc(l.visitors, func(v visitor) bool { return !l.admitted[v.peer] && match(v) })
		return i, i >= 0
	}

	// A relay only allows reach.NonMemberCircuits circuits to this node, and would turn a founder away if strangers had
	// them all. If the new connection takes the last circuit, close the oldest to keep one free.
	if circuits+1 >= reach.NonMemberCircuits {
		if i, ok := oldest(func(v visitor) bool { return v.relay == relay }); ok {
			return i, true
		}
	}

	if taken < l.places {
		return 0, false
	}
	return oldest(func(v visitor) bool { return places[v.network] == most })
}

// identify records the peer ID of a connection.
func (l *lobby) identify(scope *connScope, id peer.ID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.IndexFunc(l.visitors, func(v visitor) bool { return v.scope == scope }); i >= 0 {
		l.visitors[i].peer = id
	}
}

// leave frees the places of a connection that has closed or no longer needs them.
func (l *lobby) leave(scope *connScope) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.visitors = slices.DeleteFunc(l.visitors, func(v visitor) bool { return v.scope == scope })
}

// lobbyUpgrader passes inbound connections through the lobby before their handshake. Listeners are the only place where
// libp2p exposes both the socket and the resource scope of an inbound connection.
type lobbyUpgrader struct {
	transport.Upgrader
	lobby *lobby
}

// GateMaListener implements transport.Upgrader. WebSocket connections are gated before their TLS and HTTP handshakes.
func (u lobbyUpgrader) GateMaListener(l manet.Listener) transport.GatedMaListener {
	return lobbyListener{u.Upgrader.GateMaListener(l), u.lobby}
}

type lobbyListener struct {
	transport.GatedMaListener
	lobby *lobby
}

// Accept implements transport.GatedMaListener. It may return a closed connection, whose handshake then fails.
func (l lobbyListener) Accept() (manet.Conn, network.ConnManagementScope, error) {
	conn, scope, err := l.GatedMaListener.Accept()
	if err != nil {
		return nil, nil, err
	}
	if c := scope.(*connScope); c.isVisitor {
		if evicted := l.lobby.enter(conn, c); evicted != nil {
			_ = evicted.Close() // the connection's reader will report that it closed
		}
	}
	return conn, scope, nil
}
