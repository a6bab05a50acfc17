package p2p

import (
	"bytes"
	"crypto/sha256"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/frostfed/frostfed/internal/base/xslices"
)

// searchers is how many members run frequent DHT lookups for an absent member on behalf of the rest. See
// linkSet.isSearcher.
const searchers = 2

// An absence paces the attempts to reach a disconnected member. It's only used by that member's supervisor.
//
// Attempts can be infrequent because a member dials everyone else when it restarts. They only matter after an event
// that neither side notices, such as the end of a network outage between two running members.
type absence struct {
	since    time.Time // when the connection was lost, or when the supervisor started
	dialed   time.Time // end of the last attempt; zero before the first
	lookedUp time.Time // start of the last DHT lookup; zero before the first
}

// dialIsDue reports whether to dial now. The supervisor calls it after each reach.Manager.Delay. As long as the
// federation has a quorum without the member, the backoff keeps doubling past that delay, up to timing.redial.
func (a *absence) dialIsDue(now time.Time, t timing, hasQuorum bool) bool {
	if !hasQuorum || a.dialed.IsZero() {
		return true
	}
	pause := min(a.dialed.Sub(a.since), t.redial)
	return now.Sub(a.dialed) >= pause
}

// lookupIsDue reports whether to query the DHT if a dial fails now. When a searcher finds a member, it gossips that
// member's address record. Non-searchers only run an occasional lookup, so that faulty searchers can't hide a member
// forever. Without a quorum, nodes don't rely on the searchers, since faulty ones could prolong the outage.
func (a *absence) lookupIsDue(now time.Time, t timing, hasQuorum, isSearcher bool) bool {
	last := a.lookedUp
	if last.IsZero() {
		last = a.since
	}
	pause := t.backupSearch
	if isSearcher || !hasQuorum {
		pause = min(last.Sub(a.since)/2, t.search)
	}
	return now.Sub(last) >= pause
}

// A dialThrottle enforces a minimum interval between attempts that create work for other members: DHT lookups, and
// dials through relays where the absent member isn't known to have a reservation.
//
// An absence only paces the attempts for a single member. During federation startup, every running member would still
// ask every other about each absent member, and the load would keep them from connecting. The interval therefore grows
// with the number of members that are up, which bounds the request rate at each member regardless of the federation's
// size or how many members are absent.
type dialThrottle struct {
	mu   sync.Mutex
	last time.Time // time of the last allowed attempt
}

// allow reports whether an attempt may begin now, and if so records the attempt.
func (s *dialThrottle) allow(now time.Time, pause time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.last) < pause {
		return false
	}
	s.last = now
	return true
}

// countUp returns the number of other members that are up.
func (set *linkSet) countUp() int {
	return xslices.Count(set.order, (*link).isUp)
}

// hasQuorum reports whether more than two-thirds of the members are up, counting this node.
func (set *linkSet) hasQuorum() bool { return 3*(set.countUp()+1) > 2*(len(set.order)+1) }

// isSearcher reports whether this node is one of the searchers for an absent member. Searchers are picked from the
// members that are up by rendezvous hashing, which doesn't need any messages and spreads the work evenly.
func (set *linkSet) isSearcher(self, absent peer.ID) bool {
	rank := func(id peer.ID) []byte {
		sum := sha256.Sum256([]byte(absent + id))
		return sum[:]
	}

	own := rank(self)
	ahead := xslices.Count(set.order, func(l *link) bool { return l.isUp() && bytes.Compare(rank(l.id), own) < 0 })
	return ahead < searchers
}
