package reach

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/client"

	"github.com/frostfed/frostfed/internal/base/repeat"
)

const (
	// renewInterval is the time between two renewals. A reservation lasts an hour, on our relays and on stock ones.
	renewInterval = 20 * time.Minute

	// retryInterval is the pause after a relay has refused a reservation or has not answered.
	retryInterval = time.Minute
)

// updateRenewals fills two gaps of libp2p's AutoRelay.
//
// First, AutoRelay keeps no reservation while this node is public. But reachability belongs to a pair of nodes: a
// server with only IPv4 cannot dial a server with only IPv6. So every node keeps a reservation on the seed nodes that
// relay. It need not announce them, because members try those relays anyway; see [Manager.Circuits].
//
// Second, AutoRelay compares the relay's expiry time with this node's clock, and so renews too late if the relay's
// clock is ahead. So this node also renews at fixed intervals, and ignores the expiry time.
func (m *Manager) updateRenewals(ctx context.Context) {
	wanted := m.reservedConns()

	m.mu.Lock()
	defer m.mu.Unlock()
	for conn, r := range m.renewals {
		if !slices.Contains(wanted, conn) {
			r.stop()
			delete(m.renewals, conn)
		}
	}

	for _, conn := range wanted {
		if m.renewals[conn] != nil {
			continue
		}
		ctx, stop := context.WithCancel(ctx)
		r := &renewal{stop: stop}
		m.renewals[conn] = r
		m.cfg.Go(func() { r.run(ctx, stoppingHost{m.cfg.Own, ctx}, conn.RemotePeer()) })
	}
}

// reservedConns returns a connection to each relay on which this node should keep a reservation.
func (m *Manager) reservedConns() []network.Conn {
	// Config.Relays lists members and seed nodes, and only the seed nodes need a reservation. Two members that both
	// reach a third need no circuit through it, because it forwards their frames (package overlay).
	seeds := slices.DeleteFunc(m.cfg.Relays(), m.cfg.IsMember)

	var conns []network.Conn
	for _, relay := range m.relaysAmong(slices.Concat(m.Slots(), seeds)) {
		if conn := m.Direct(relay.ID); conn != nil {
			conns = append(conns, conn)
		}
	}
	return conns
}

// Reservations returns the relays through which members can dial this node: those of [Manager.Slots], and the seed
// nodes that have granted a reservation.
func (m *Manager) Reservations() []peer.ID {
	relays := m.Slots()

	m.mu.Lock()
	defer m.mu.Unlock()
	for conn, r := range m.renewals {
		if r.granted.Load() && !conn.IsClosed() {
			relays = append(relays, conn.RemotePeer())
		}
	}
	slices.Sort(relays)
	return slices.Compact(relays)
}

// A renewal keeps one reservation. Each has its own goroutine, so that a silent relay delays no other.
type renewal struct {
	stop    context.CancelFunc
	granted atomic.Bool // whether the last request succeeded; run writes it
}

// run makes the reservation now, and renews it until ctx ends.
func (r *renewal) run(ctx context.Context, own host.Host, relay peer.ID) {
	ctx = network.WithNoDial(ctx, "this node may have left the relay on purpose")
	for {
		_, err := client.Reserve(ctx, own, peer.AddrInfo{ID: relay})
		r.granted.Store(err == nil)

		pause := renewInterval
		if err != nil {
			pause = retryInterval
		}
		if !repeat.Pause(ctx, pause) {
			return
		}
	}
}
