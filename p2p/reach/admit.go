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

// Inbound circuits cannot be limited by IP address. All circuits through one relay have the relay's address, so a
// non-member could use up the limit and keep members from connecting. They are limited instead by relay and by the
// source peer that the relay reports. Only the handshake proves that source, so this node accepts the report only from
// its own relays. A relay that lies uses up only the limits of its own circuits.

// An inboundCircuit shows the source of a new circuit to the gater and the resource manager.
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

// A circuitQuota limits the inbound circuits through one relay, of one member or of all non-members.
type circuitQuota struct {
	rate *rate.Limiter
	open []inboundCircuit // the circuits of non-members, oldest first; some may have ended
}

// Admits reports whether an inbound connection may begin its handshake. It refuses only circuits: through each relay,
// every member may open one a second after a burst, and so may all non-members together. A relay that exceeds the limit
// is not avoided, because an attacker can flood through an honest relay.
//
// A relay that does not know the members allows only NonMemberCircuits circuits to this node in total. To leave room
// for members, Admits closes the oldest circuit of the non-members once they hold more than half that number.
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
		_ = evicted.Close() // the reader of the circuit will report that it has ended
	}
	return ok
}

// admit charges a circuit to its quota, and returns the circuit that must make room, or nil.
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

// isUnused reports whether the quota has no open circuit and a full token bucket, so that deleting it changes no
// limit. admit deletes such quotas to bound their number.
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
