package reach

import (
	"maps"
	"slices"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/transport"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/client"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
	"golang.org/x/time/rate"

	"github.com/frostfed/frostfed/p2p/internal/peers"
)

// Inbound circuits can't be limited by IP address. Every circuit through a relay has that relay's address, so a
// non-member could use up the limit and keep members from connecting. Instead, they're limited by relay and by the
// source peer the relay reports. The source isn't authenticated until the handshake, so we only trust reports from our
// own relays. A relay that lies can only use up the limits for its own circuits.

// An inboundCircuit exposes the source of a new circuit to the gater and the resource manager.
type inboundCircuit struct {
	*meter
	remote ma.Multiaddr // ends in the circuit's source; see peers.SourceOf
}

// RemoteMultiaddr implements manet.Conn.
func (c inboundCircuit) RemoteMultiaddr() ma.Multiaddr { return c.remote }

// GateMaListener implements transport.Upgrader. The listener returns inboundCircuits.
func (u *CircuitUpgrader) GateMaListener(l manet.Listener) transport.GatedMaListener {
	return u.Upgrader.GateMaListener(inboundListener{l, u})
}

type inboundListener struct {
	manet.Listener
	upgrader *CircuitUpgrader
}

// Accept implements manet.Listener.
func (l inboundListener) Accept() (manet.Conn, error) {
	socket, err := l.Listener.Accept()
	for err == nil && l.upgrader.probes.deliver(socket) {
		socket, err = l.Listener.Accept()
	}
	if err != nil {
		return nil, err
	}

	serial := l.upgrader.serial.Add(1)
	c := inboundCircuit{meter: newMeter(socket, serial), remote: socket.RemoteMultiaddr()}
	if from, ok := socket.RemoteAddr().(*client.NetAddr); ok {
		if source, err := ma.NewComponent("p2p", from.Remote); err == nil {
			c.remote = c.remote.Encapsulate(source)
		}
	}
	return c, nil
}

// A circuitQuota limits inbound circuits through one relay, either from one member or from all non-members.
type circuitQuota struct {
	rate *rate.Limiter
	open []inboundCircuit // non-member circuits, oldest first; some may have closed
}

// Admits reports whether an inbound connection may start its handshake. It only rejects circuits. After an initial
// burst, each member may open one circuit per second through each relay, as may all non-members combined. Exceeding the
// limit doesn't count against the relay, because an attacker can flood through an honest one.
//
// A relay that doesn't know the members only allows a total of NonMemberCircuits circuits to this node. To leave room
// for members, Admits closes the oldest non-member circuit once non-members have more than half of them.
func (m *Manager) Admits(conn network.ConnMultiaddrs) bool {
	c, isCircuit := conn.(inboundCircuit)
	if !isCircuit {
		return true
	}

	var from circuit
	from.relay, _ = peers.RelayOf(c.remote)
	isOwnRelay := m.HasSlot(from.relay) || slices.Contains(m.cfg.Relays(), from.relay)
	if source := peers.SourceOf(c.remote); isOwnRelay && m.cfg.IsMember(source) {
		from.member = source
	}

	evicted, ok := m.admit(from, c)
	if evicted != nil {
		_ = evicted.Close() // the circuit's reader will report that it closed
	}
	return ok
}

// admit charges a circuit to its quota and returns the circuit to evict, if any.
func (m *Manager) admit(from circuit, c inboundCircuit) (evicted *meter, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.quotas[from] == nil {
		maps.DeleteFunc(m.quotas, func(_ circuit, q *circuitQuota) bool { return q.isUnused() })
		const perSecond = 1
		burst := 2*m.cfg.Members + 16
		m.quotas[from] = &circuitQuota{rate: rate.NewLimiter(perSecond, burst)}
	}

	quota := m.quotas[from]
	if !quota.rate.Allow() {
		return nil, false
	}
	if from.member != "" {
		return nil, true
	}

	quota.open = slices.DeleteFunc(quota.open, inboundCircuit.hasEnded)
	quota.open = append(quota.open, c)
	if len(quota.open) > NonMemberCircuits/2 {
		evicted = quota.open[0].meter
		quota.open = quota.open[1:]
	}
	return evicted, true
}

// isUnused reports whether the quota has no open circuits and a full token bucket, meaning it can be deleted without
// affecting any limit. admit deletes unused quotas to keep their number bounded.
func (q *circuitQuota) isUnused() bool {
	q.open = slices.DeleteFunc(q.open, inboundCircuit.hasEnded)
	return len(q.open) == 0 && q.rate.Tokens() >= float64(q.rate.Burst())
}

func (c inboundCircuit) hasEnded() bool {
	select {
	case <-c.ended:
		return true
	default:
		return false
	}
}
