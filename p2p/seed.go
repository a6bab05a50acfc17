package p2p

import (
	"io"
	"slices"
	"sync/atomic"

	"github.com/libp2p/go-libp2p/core/network"
	rcmgr "github.com/libp2p/go-libp2p/p2p/host/resource-manager"
	"github.com/libp2p/go-libp2p/x/rate"
)

// A seed (Config.Seed) cannot tell founders and members from attackers, so one quota for all strangers would let a
// few addresses keep everybody out. A seed therefore has a lobby too.
//
// Connections to a seed last long and carry circuits, so their bytes cannot be limited in total as in a founder's
// lobby. The memory for their streams takes places instead, and their bytes have a rate.
const (
	// seedPlaces bounds connections and stream windows together: 256 MiB.
	seedPlaces = 1024
	// seedOwnBytes is what each connection may send in a second, after a burst of lobbyBytes. Bytes above that
	// share strangersBytes.
	seedOwnBytes = 4 << 10
)

// openSeedLobby moves the inbound TCP connections of strangers from their shared quota to a lobby. It is called before
// the host listens.
func (q *quotas) openSeedLobby() error {
	each, err := limitEachPeer(strangerStreams, connsPerIP(strangersPerIP),
		rcmgr.WithNetworkPrefixLimit([]rcmgr.NetworkPrefixLimit{}, []rcmgr.NetworkPrefixLimit{})) // loopback too
	if err != nil {
		return err
	}
	q.shared, q.strangers.peers = q.strangers.peers, each
	q.lobby = newLobby(seedPlaces, rate.Limit{RPS: strangersHandshakes, Burst: strangersHandshakeBurst})
	return nil
}

func (q *quotas) isSeed() bool { return q.shared != nil }

// A visitorSpan is the memory of one stream of a seed's visitor.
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
	s.conn.q.lobby.resize(s.conn, -int(s.reserved.Swap(0)))
}

func (s *visitorSpan) count(size int) {
	s.reserved.Add(int64(size))
	for _, conn := range s.conn.q.lobby.resize(s.conn, size) {
		_ = conn.Close() // whoever reads the connection reports its end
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
	for bytes > 0 {
		conn := l.evict("")
		if conn == nil {
			break
		}
		evicted = append(evicted, conn)
	}
	return evicted
}
