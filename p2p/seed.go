package p2p

import (
	"io"
	"slices"
	"sync/atomic"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/x/rate"
)

// A seed node (Config.Seed) cannot distinguish founders and members from attackers. With one quota for all non-members,
// a few IP addresses could lock out all peers. A seed node therefore has a lobby too (lobby.go).
//
// Connections to a seed node last long and carry circuits, so their total bytes cannot be limited as in a founder's
// lobby. Instead, their bytes have a rate limit, and the memory for their streams occupies places in the lobby.
const (
	// seedPlaces bounds connections and stream windows together: 256 MiB.
	seedPlaces = 1024
	// seedOwnBytes is the bytes per second that each connection may send, after a burst of lobbyBytes. Traffic above
	// that rate shares nonMembersBytes.
	seedOwnBytes = 4 << 10
)

// openSeedLobby moves the inbound TCP connections of non-members from their shared quota to a lobby. It is called
// before the host listens.
func (q *quotas) openSeedLobby() error {
	perPeer, err := limitEachPeer(nonMemberStreams, connsPerIP(nonMembersPerIP), noLoopbackExemption())
	if err != nil {
		return err
	}
	q.shared = q.nonMembers.peers
	q.nonMembers.peers = perPeer
	q.lobby = newLobby(seedPlaces, rate.Limit{RPS: nonMembersHandshakes, Burst: nonMembersHandshakeBurst})
	return nil
}

func (q *quotas) isSeed() bool { return q.shared != nil }

// A visitorSpan accounts for the memory of one stream of a visitor in a seed node's lobby.
type visitorSpan struct {
	network.ResourceScopeSpan
	conn     *connScope
	reserved atomic.Int64
}

// ReserveMemory implements network.ResourceScope. It may close any connection of the lobby, also that of the stream.
func (s *visitorSpan) ReserveMemory(size int, priority uint8) error {
	if err := s.ResourceScopeSpan.ReserveMemory(size, priority); err != nil {
		return err
	}
	s.count(size)
	return nil
}

// ReleaseMemory implements network.ResourceScope.
func (s *visitorSpan) ReleaseMemory(size int) {
	s.ResourceScopeSpan.ReleaseMemory(size)
	s.count(-size)
}

// Done implements network.ResourceScopeSpan.
func (s *visitorSpan) Done() {
	s.ResourceScopeSpan.Done()
	reserved := s.reserved.Swap(0)
	s.conn.q.lobby.resize(s.conn, -int(reserved))
}

// count adds size bytes, which may be negative, to the stream's memory, and closes the connections that this evicts.
func (s *visitorSpan) count(size int) {
	s.reserved.Add(int64(size))
	evicted := s.conn.q.lobby.resize(s.conn, size)
	for _, conn := range evicted {
		_ = conn.Close() // the reader of the connection will report that it has ended
	}
}

// resize adds bytes to the memory of a visitor. If they are positive, it returns the connections that the caller must
// close to make room.
func (l *lobby) resize(scope *connScope, bytes int) (evicted []io.Closer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.visitors, func(v visitor) bool { return v.scope == scope })
	if i < 0 {
		return nil // it was evicted, or is a member
	}
	l.visitors[i].memory += bytes
	if bytes <= 0 {
		return nil
	}

	for {
		conn := l.evict(noRelay)
		if conn == nil {
			break
		}
		evicted = append(evicted, conn)
	}
	return evicted
}
