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

// An arrival is an inbound circuit while the gater and the resource manager decide about it.
type arrival struct {
	*meter
	remote ma.Multiaddr // ends in the circuit's source; see peers.SourceOf
}

// RemoteMultiaddr implements manet.Conn.
func (a arrival) RemoteMultiaddr() ma.Multiaddr { return a.remote }

// GateMaListener implements transport.Upgrader. The listener returns arrivals.
func (u *CircuitUpgrader) GateMaListener(l manet.Listener) transport.GatedMaListener {
	return u.Upgrader.GateMaListener(arrivalListener{l, u})
}

type arrivalListener struct {
	manet.Listener
	upgrader *CircuitUpgrader
}

// Accept implements manet.Listener.
func (l arrivalListener) Accept() (manet.Conn, error) {
	socket, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}

	serial := l.upgrader.serial.Add(1)
	a := arrival{meter: newMeter(socket, serial), remote: socket.RemoteMultiaddr()}
	if from, ok := socket.RemoteAddr().(*client.NetAddr); ok {
		if source, err := ma.NewComponent("p2p", from.Remote); err == nil {
			a.remote = a.remote.Encapsulate(source)
		}
	}
	return a, nil
}

// An allowance limits the inbound circuits through one relay, of one member or of all non-members.
type allowance struct {
	rate *rate.Limiter
	open []arrival // the circuits of non-members, oldest first; some may have ended
}

// Admits reports whether an inbound connection may begin its handshake. It refuses only circuits: through each relay,
// every member may open one a second after a burst, and so may all non-members together. A relay that exceeds the limit
// is not avoided, because an attacker can flood through an honest relay.
//
// A relay that does not know the members allows only NonMemberCircuits circuits to this node in total. To leave room
// for members, Admits closes the oldest circuit of the non-members once they hold more than half that number.
func (m *Manager) Admits(conn network.ConnMultiaddrs) bool {
	a, isCircuit := conn.(arrival)
	if !isCircuit {
		return true
	}

	var from circuit
	from.relay, _ = peers.RelayOf(a.remote)
	isOwnRelay := m.HasSlot(from.relay) || slices.Contains(m.cfg.Relays(), from.relay)
	if source := peers.SourceOf(a.remote); isOwnRelay && m.cfg.IsMember(source) {
		from.member = source
	}

	evicted, ok := m.admit(from, a)
	if evicted != nil {
		_ = evicted.Close() // the reader of the circuit will report that it has ended
	}
	return ok
}

// admit charges a circuit to its allowance, and returns the circuit that must make room, or nil.
func (m *Manager) admit(from circuit, a arrival) (evicted *meter, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.allowances[from] == nil {
		maps.DeleteFunc(m.allowances, func(_ circuit, l *allowance) bool { return l.isUnused() })
		m.allowances[from] = &allowance{rate: rate.NewLimiter(1, 2*m.cfg.Members+16)}
	}

	limit := m.allowances[from]
	if !limit.rate.Allow() {
		return nil, false
	}
	if from.member != "" {
		return nil, true
	}

	limit.open = slices.DeleteFunc(limit.open, arrival.hasEnded)
	limit.open = append(limit.open, a)
	if len(limit.open) > NonMemberCircuits/2 {
		evicted = limit.open[0].meter
		limit.open = limit.open[1:]
	}
	return evicted, true
}

// isUnused reports whether the allowance has no open circuit and a full token bucket, so that deleting it changes no
// limit. admit deletes such allowances to bound their number.
func (a *allowance) isUnused() bool {
	a.open = slices.DeleteFunc(a.open, arrival.hasEnded)
	return len(a.open) == 0 && a.rate.Tokens() >= float64(a.rate.Burst())
}

func (a arrival) hasEnded() bool {
	select {
	case <-a.ended:
		return true
	default:
		return false
	}
}
