package p2p

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/time/rate"

	"github.com/frostfed/frostfed/internal/protocols/overlay"
	"github.com/frostfed/frostfed/p2p/internal/peers"
	"github.com/frostfed/frostfed/p2p/internal/reach"
	"github.com/frostfed/frostfed/protocols"
)

// notReported is the value of link.reported while the member isn't reported as up. Epochs start at 1.
const notReported = 0

// A link holds the state and queues for one member, whether or not it's connected.
//
// Several goroutines mark the member as up or down, but only the supervisor posts events, and it may lag behind. Each
// period of being up is therefore numbered with an epoch. If the epoch has changed, the supervisor reports PeerDown and
// PeerUp even though it never saw the member go down.
type link struct {
	id      peer.ID
	node    protocols.NodeID
	queues  map[protocols.Protocol]*queue // never modified, so it can be read without a lock
	inbox   chan Event                    // filled by Host.post, drained by Host.dispatch
	changed chan struct{}                 // wakes the supervisor when the link's state may have changed

	// ctx is canceled when the member is removed or the host stops. Host.startSupervisor sets both fields.
	ctx    context.Context
	cancel context.CancelFunc

	// gone is closed when SetMembers removes the member. Stream handlers can't use ctx for this, because they may look
	// up the link before Host.startSupervisor has set it.
	gone chan struct{}

	// inbound rate-limits the bytes the member sends. It outlives connections so that reconnecting doesn't refill the
	// bucket.
	inbound *rate.Limiter

	queries *rate.Limiter // rate-limits the member's queries; see Host.HandleQueries

	// Only Host.forward uses these fields.
	pacer overlay.Pacer
	probe *outbound // stream of the ping sent ahead of the current window, with its pong unread; may be nil

	busy  atomic.Bool // set by setBusy, and cleared by the supervisor at each heartbeat
	moved atomic.Bool // set when the member has a new address record, and cleared by the supervisor before it dials

	received atomic.Int64 // bytes read from the member's sockets since the supervisor's last heartbeat

	// mu guards the fields below, which are shared by the supervisor, writers, stream handlers and libp2p callbacks.
	mu            sync.Mutex
	up            bool          // connected, and the peer has shown that it accepts us
	epoch         uint64        // incremented each time up becomes true
	reported      uint64        // epoch of the last PeerUp event not followed by PeerDown, or notReported
	rtt           time.Duration // round trip of the last answered heartbeat; zero before the first
	leastRTT      time.Duration // lowest heartbeat round trip on rttConn
	rttConn       string        // connection ID of the last answered heartbeat
	lastSeen      time.Time     // time of the last frame or heartbeat
	lastRead      time.Time     // time of the last socket read; zero with QUIC or Config.Host
	lastError     string        // see PeerInfo.LastError
	instances     instances     // the member's processes that have sent heartbeats
	heartbeatConn network.Conn  // connection the last heartbeat arrived on
	cloned        bool          // the peer reports that two processes are using our identity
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

		queries: rate.NewLimiter(rate.Limit(addressQueryRate.RPS), addressQueryRate.Burst),
	}
	for _, p := range protos {
		l.queues[p] = newQueue(p)
	}
	return l
}

func (l *link) wakeSupervisor() {
	select {
	case l.changed <- struct{}{}:
	default:
	}
}

// connChanged is called after each connect and disconnect. It must not block, because libp2p waits for it.
func (h *Host) connChanged(id peer.ID) {
	l := h.link(id)
	if l == nil {
		return
	}

	l.mu.Lock()
	// Check under the lock so that the later of two concurrent callers sees the latest state.
	if !h.paths.Connected(id) {
		l.up = false
	}
	l.mu.Unlock()
	l.wakeSupervisor()
}

// noteAlive records that the member sent a frame or heartbeat, which it only does to peers it accepts as members. A
// connection alone doesn't show that, because the dialer's handshake completes before the listener decides.
func (l *link) noteAlive(paths *reach.Manager) {
	l.mu.Lock()
	l.lastSeen = time.Now()
	cameUp := !l.up && paths.Connected(l.id)
	if cameUp {
		l.up = true
		l.epoch++
		l.lastError = ""
	}
	l.mu.Unlock()
	if cameUp {
		l.wakeSupervisor()
	}
}

// takeChanges reports whether a PeerDown and a PeerUp are due, and marks them as reported. If both are due, PeerDown
// comes first.
func (l *link) takeChanges() (down, up bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	down = l.reported != notReported && (!l.up || l.reported != l.epoch)
	up = l.up && l.reported != l.epoch
	if down {
		l.reported = notReported
	}
	if up {
		l.reported = l.epoch
	}
	return down, up
}

// setDown records that the member no longer accepts this node. Only the supervisor calls it.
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

// noteRead records that n authenticated bytes arrived from a peer. On a slow link, this shows progress long before a
// frame is complete.
func (h *Host) noteRead(id peer.ID, n int) {
	l := h.link(id)
	if l == nil || n == 0 {
		return
	}

	l.mu.Lock()
	l.lastRead = time.Now()
	l.mu.Unlock()

	if l.received.Add(int64(n)) > busyBytes {
		l.setBusy()
	}
}

// setBusy records that data is flowing, which may make a heartbeat due.
func (l *link) setBusy() {
	if l.busy.CompareAndSwap(false, true) {
		l.wakeSupervisor()
	}
}

func (l *link) noteError(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lastError = peers.Reason(err)
}
