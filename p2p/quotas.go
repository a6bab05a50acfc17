package p2p

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/muxer/yamux"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
	"golang.org/x/time/rate"
)

// A quota is what one kind of peer may use of this host.
type quota struct {
	handshakes network.ResourceManager // connections until their peer has proved who it is
	peers      network.ResourceManager // everything of peers that have
}

// quotas is the resource manager of a host. libp2p's has one pool for all, so that
// strangers could fill it and keep members out. Here members and seeds have a quota of
// their own, and whatever strangers do, it stays free.
//
// The peer of a new connection is unknown. Until it is known, the connection counts where its address
// belongs.
type quotas struct {
	network.ResourceManager // the members' peers, for scopes that belong to no peer

	members, strangers quota

	isMember func(peer.ID) bool      // or a seed
	isHome   func(ma.Multiaddr) bool // whether a member was, or said to be, at this address

	bytes *rate.Limiter // that strangers send
	lobby *lobby        // if not nil, it limits inbound connections in place of the two quotas for handshakes

	// shared is nil except on a seed. There it limits the strangers' connections that are not in the lobby.
	shared network.ResourceManager
}

func (q *quotas) of(id peer.ID) network.ResourceManager {
	if q.isMember(id) {
		return q.members.peers
	}
	return q.strangers.peers
}

// OpenConnection implements network.ResourceManager.
func (q *quotas) OpenConnection(dir network.Direction, usefd bool, remote ma.Multiaddr) (network.ConnManagementScope, error) {
	c := &connScope{ConnManagementScope: &network.NullScope{}, q: q, dir: dir, usefd: usefd, remote: remote,
		streams: rate.NewLimiter(strangerStreamRate, strangerStreamBurst), bytes: rate.NewLimiter(memberBytes, memberBytes)}
	if dir == network.DirOutbound {
		return c, nil // when we dial, the peer is named at once
	}
	// The lobby of a seed takes only TCP sockets, and leaves members their own quota for handshakes.
	c.visitor = q.lobby != nil && (!q.isSeed() || usefd && !q.isHome(remote))
	if c.visitor {
		c.own = rate.NewLimiter(seedOwnBytes, lobbyBytes)
		return c, nil
	}
	from := q.strangers
	if q.isHome(remote) {
		from = q.members
	}
	var err error
	c.ConnManagementScope, err = from.handshakes.OpenConnection(dir, usefd, remote)
	if err != nil {
		return nil, err
	}
	return c, nil
}

// OpenStream implements network.ResourceManager.
func (q *quotas) OpenStream(id peer.ID, dir network.Direction) (network.StreamManagementScope, error) {
	return q.of(id).OpenStream(id, dir)
}

// VerifySourceAddress implements network.ResourceManager.
func (q *quotas) VerifySourceAddress(from net.Addr) bool {
	remote, err := manet.FromNetAddr(from)
	if err == nil && q.isHome(remote) {
		return q.members.handshakes.VerifySourceAddress(from)
	}
	return q.strangers.handshakes.VerifySourceAddress(from)
}

// Close implements network.ResourceManager.
func (q *quotas) Close() error {
	err := errors.Join(q.members.close(), q.strangers.close())
	if q.isSeed() {
		err = errors.Join(err, q.shared.Close())
	}
	return err
}

func (q quota) close() error { return errors.Join(q.handshakes.Close(), q.peers.Close()) }

// connScope is what one connection uses.
type connScope struct {
	network.ConnManagementScope // of the handshake, then of the peer

	q      *quotas
	dir    network.Direction
	usefd  bool
	remote ma.Multiaddr

	streams *rate.Limiter // that a stranger opens
	bytes   *rate.Limiter // that a member sends

	visitor  bool          // it came in through the lobby
	received int           // bytes, while it is in a founder's lobby; only the reader of the socket uses it
	own      *rate.Limiter // bytes that a visitor of a seed may send whatever other strangers do

	mu          sync.Mutex // a connection may end while its peer is identified
	named, done bool
}

// limits returns the resource manager that counts the connection and its memory.
func (c *connScope) limits(id peer.ID) network.ResourceManager {
	if c.q.isSeed() && !c.visitor && !c.q.isMember(id) {
		return c.q.shared
	}
	return c.q.of(id)
}

// SetPeer moves the connection to the quota of its peer.
func (c *connScope) SetPeer(id peer.ID) error {
	remote := c.remote
	switch {
	case c.visitor && c.q.isSeed() && c.q.isMember(id):
		c.q.lobby.leave(c)
	case c.visitor:
		c.q.lobby.identify(c, id)
	}
	if c.q.isMember(id) || c.q.lobby != nil && !c.q.isSeed() {
		remote = nil // members may share an address, also with strangers: the limits per peer are enough
	}
	scope, err := c.limits(id).OpenConnection(c.dir, c.usefd, remote)
	if err != nil {
		return err
	}
	if err := scope.SetPeer(id); err != nil {
		scope.Done()
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.done {
		scope.Done()
		return network.ErrResourceScopeClosed
	}
	c.ConnManagementScope.Done()
	c.ConnManagementScope, c.named = scope, true
	return nil
}

// PeerScope is nil until the peer is known.
func (c *connScope) PeerScope() network.PeerScope {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.named {
		return nil
	}
	return peerOfConn{c.ConnManagementScope.PeerScope(), c}
}

// Done gives back what the connection uses. A second call does nothing.
func (c *connScope) Done() {
	if c.visitor {
		c.q.lobby.leave(c)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.done = true
	c.ConnManagementScope.Done()
}

// peerOfConn is the scope of the peer of one connection.
type peerOfConn struct {
	network.PeerScope
	conn *connScope
}

// BeginSpan reserves memory for a stream. A stranger may have become a member since it
// connected. An error ends the connection if the other side opens the stream.
func (p peerOfConn) BeginSpan() (span network.ResourceScopeSpan, err error) {
	id := p.Peer()
	if !p.conn.q.isMember(id) && !p.conn.streams.Allow() {
		return nil, network.ErrResourceLimitExceeded
	}
	err = p.conn.limits(id).ViewPeer(id, func(s network.PeerScope) error {
		span, err = s.BeginSpan()
		return err
	})
	if err == nil && p.conn.visitor && p.conn.q.isSeed() {
		span = &visitorSpan{ResourceScopeSpan: span, conn: p.conn}
	}
	return span, err
}

// A connection that its peer closes between the end of the handshake and the moment
// in which libp2p's listener hands it on is dropped without being taken off the
// books of the resource manager (p2p/net/upgrader, listener.Accept, v0.51.0). A few
// dozen of them, by anybody, and a node admits nobody until it is restarted. Here the
// books follow the socket: when it is closed, by whomever, its share is given back.
// To do so twice does no harm.
//
// The muxer is where the socket and the books of a connection come together, also
// of one through a relay.

// muxer is yamux over sockets that are taken off the books when they are closed, and that
// are read no faster than the peer may send.
type muxer struct{ *yamux.Transport }

func (m muxer) NewConn(c net.Conn, server bool, scope network.PeerScope) (network.MuxedConn, error) {
	if p, ok := scope.(peerOfConn); ok {
		c = socket{c, p}
	}
	return m.Transport.NewConn(c, server, scope)
}

type socket struct {
	net.Conn
	peer peerOfConn
}

func (s socket) Close() error {
	defer s.peer.conn.Done()
	return s.Conn.Close()
}

// Read waits after it has read, so that what comes next stays where it is.
func (s socket) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b[:min(len(b), strangersBytes)])
	c := s.peer.conn
	limit := c.bytes
	switch {
	case c.q.isMember(s.peer.Peer()):
	case c.visitor && c.q.isSeed():
		if c.own.AllowN(time.Now(), max(n, readCost)) {
			return n, err
		}
		limit = c.q.bytes
	case c.visitor:
		if c.received += max(n, readCost); c.received > lobbyBytes {
			return 0, errLobbyBytes
		}
		return n, err
	default:
		limit = c.q.bytes
	}
	_ = limit.WaitN(context.Background(), max(n, readCost)) // fails only for more than the burst, a second's worth
	return n, err
}
