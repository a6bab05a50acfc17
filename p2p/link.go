package p2p

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/time/rate"

	"github.com/frostfed/frostfed/p2p/internal/peers"
	"github.com/frostfed/frostfed/p2p/reach"
	"github.com/frostfed/frostfed/protocols"
)

// A link is what we know and hold of one member, connected or not.
type link struct {
	id      peer.ID
	node    protocols.NodeID
	queues  map[protocols.Protocol]*queue // fixed: read without lock
	inbox   chan Event
	gone    chan struct{} // closed when the peer is no longer a member
	changed chan struct{} // wakes the keeper: a connection came or went, or the peer proved itself

	// inbound outlives connections: reconnecting must not refill the bucket.
	inbound *rate.Limiter

	busy  atomic.Bool // set by the writers after each write, and cleared by the keeper at each heartbeat
	moved atomic.Bool // set when the member has a new card, and cleared by the keeper before it dials

	mu        sync.Mutex
	up        bool   // connected, and the peer has shown that it accepts us
	epoch     uint64 // counts the times up became true
	reported  uint64 // epoch of the last PeerUp event not followed by PeerDown; 0 for none
	rtt       time.Duration
	lastSeen  time.Time
	lastError string
	instances instances
	heardOn   network.Conn // of the last heartbeat
	cloned    bool         // the peer says that our identity is in use twice

	upkeep reach.Upkeep // of the keeper alone
}

func newLink(id peer.ID, protos []protocols.Protocol) *link {
	l := &link{
		id:      id,
		node:    protocols.NodeID(id),
		queues:  make(map[protocols.Protocol]*queue, len(protos)),
		inbox:   make(chan Event, maxInbox),
		gone:    make(chan struct{}),
		changed: make(chan struct{}, 1),
		inbound: rate.NewLimiter(inboundRate, inboundBurst),
	}
	for _, p := range protos {
		l.queues[p] = &queue{frames: make(chan []byte, maxQueueFrames)}
	}
	return l
}

func (l *link) wakeKeeper() {
	select {
	case l.changed <- struct{}{}:
	default:
	}
}

// connChanged is called after each connect and disconnect. It must not block:
// libp2p waits for it.
func (h *Host) connChanged(id peer.ID) {
	l := h.link(id)
	if l == nil {
		return
	}
	l.mu.Lock()
	// Asked under the lock, so that the last of two racing callers sees the
	// newest state.
	if !h.ways.Connected(id) {
		l.up = false
	}
	l.mu.Unlock()
	l.wakeKeeper()
}

// alive notes that the member sent something only given to members. A connection
// alone proves nothing: the dialer's handshake ends before the listener decides.
func (h *Host) alive(l *link) {
	l.mu.Lock()
	l.lastSeen = time.Now()
	became := !l.up && h.ways.Connected(l.id)
	if became {
		l.up = true
		l.epoch++
		l.lastError = ""
	}
	l.mu.Unlock()
	if became {
		l.wakeKeeper()
	}
}

// news returns which of PeerDown and PeerUp, in this order, is due.
func (l *link) news() (down, up bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	down = l.reported != 0 && (!l.up || l.reported != l.epoch)
	up = l.up && l.reported != l.epoch
	if down {
		l.reported = 0
	}
	if up {
		l.reported = l.epoch
	}
	return down, up
}

// setDown notes that the member no longer accepts us. Only the keeper calls it.
func (l *link) setDown() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.up = false
}

func (l *link) isUp() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.up
}

// timeout returns how long to wait for the member: slack, which covers busy processors and lost packets, plus four of
// its round trips. The member can inflate its round trip, so at most maxRoundTrip counts.
func (h *Host) timeout(l *link, slack time.Duration) time.Duration {
	const maxRoundTrip = 5 * time.Second
	l.mu.Lock()
	defer l.mu.Unlock()
	return slack + 4*min(cmp.Or(l.rtt, h.timing.roundTrip), maxRoundTrip)
}

// seenSince reports whether a frame or a heartbeat of the member has arrived after t.
func (l *link) seenSince(t time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lastSeen.After(t)
}

func (l *link) noteError(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lastError = peers.Reason(err)
}
