package reach

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/transport"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/client"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
)

// To renew a circuit (renew.go), we need to know how much of the relay's byte limit has been used, open a second
// circuit to a connected peer and move new streams onto it. libp2p doesn't support any of that, so this file wraps its
// circuit transport: a meter counts the bytes, circuitListener.dial opens the second circuit, and meteredConn.IsClosed
// keeps new streams off the old one.

// A meter wraps a circuit's socket below the encryption layer, so it counts the same bytes as the relay.
type meter struct {
	manet.Conn
	stat network.ConnStats // the circuit's statistics, with this meter under meterKey

	serial   uint64        // increases with each of this node's circuits
	began    time.Time     // taken before the handshake
	maxBytes int64         // the relay's per-direction limit; 0 if unlimited or too low for renewal to keep up
	maxTime  time.Duration // the relay's time limit; 0 in the same cases

	dialed     bool         // this node dialed the circuit
	sent       atomic.Int64 // bytes
	received   atomic.Int64 // bytes
	reserved   atomic.Int64 // bytes reserved by writers through Manager.AwaitCapacity
	renewalDue atomic.Bool  // set by noteUsage
	isRenewal  atomic.Bool  // the circuit replaced an earlier one

	// successor is the newest circuit to the same peer, or nil if there isn't a newer one yet. It's set by supersede.
	successor atomic.Pointer[network.Conn]

	wake  chan struct{} // signals that renewalDue or successor changed
	ended chan struct{} // closed with the socket
	end   func() error  // closes ended and the socket, once
}

type meterKey struct{}

// meterOf returns a connection's meter, or nil if it isn't a circuit created by a CircuitUpgrader.
func meterOf(c any) *meter {
	withStat, ok := c.(network.ConnStat)
	if !ok {
		return nil
	}
	m, _ := withStat.Stat().Extra[meterKey{}].(*meter)
	return m
}

// Relay limits below these values don't trigger renewal, so a relay can't force constant handshakes. Those circuits are
// left to break, after which the relay is avoided.
const (
	minCircuitBytes = 32 << 10
	minCircuitTime  = 10 * time.Second
)

func newMeter(socket manet.Conn, serial uint64) *meter {
	m := &meter{
		Conn:   socket,
		serial: serial,
		began:  time.Now(),
		wake:   make(chan struct{}, 1),
		ended:  make(chan struct{}),
	}
	m.end = sync.OnceValue(func() error {
		close(m.ended)
		return socket.Close()
	})

	if withStat, ok := socket.(network.ConnStat); ok {
		m.stat = withStat.Stat()
	}
	if limit, _ := m.stat.Extra[client.StatLimitData].(uint64); limit >= minCircuitBytes {
		m.maxBytes = int64(min(limit, memberBytes))
	}
	if limit, _ := m.stat.Extra[client.StatLimitDuration].(time.Duration); limit >= minCircuitTime {
		m.maxTime = limit
	}
	m.stat.Extra = map[any]any{meterKey{}: m}
	return m
}

// Stat implements network.ConnStat.
func (m *meter) Stat() network.ConnStats { return m.stat }

func (m *meter) Write(b []byte) (int, error) {
	n, err := m.Conn.Write(b)
	total := m.sent.Add(int64(n))
	m.noteUsage(total)
	return n, err
}

func (m *meter) Read(b []byte) (int, error) {
	n, err := m.Conn.Read(b)
	total := m.received.Add(int64(n))
	m.noteUsage(total)
	return n, err
}

func (m *meter) Close() error { return m.end() }

// noteUsage records the bytes used in one direction. Renewal is due at a quarter of the limit, because on a public
// relay, the peer's next write may be too large for the remainder.
func (m *meter) noteUsage(used int64) {
	isDue := m.maxBytes > 0 && used > m.maxBytes/4
	if isDue && m.renewalDue.CompareAndSwap(false, true) {
		m.signal()
	}
}

func (m *meter) signal() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// meteredConn is an encrypted circuit.
type meteredConn struct {
	transport.CapableConn
	meter *meter
}

// Stat implements network.ConnStat.
func (c meteredConn) Stat() network.ConnStats { return c.meter.stat }

// IsClosed also returns true while a newer circuit to the same peer is open. This stops libp2p from opening new streams
// on this circuit without affecting existing ones.
func (c meteredConn) IsClosed() bool {
	next := c.meter.successor.Load()
	return c.CapableConn.IsClosed() || (next != nil && !(*next).IsClosed())
}

// A CircuitUpgrader is the upgrader for libp2p's circuit transport. It lets a Manager renew circuits before their
// relays close them.
type CircuitUpgrader struct {
	transport.Upgrader
	serial   atomic.Uint64
	listener *circuitListener // set when the transport is added to the host
	probes   probeEnds
}

// Upgrade implements transport.Upgrader. The transport calls it for outbound circuits.
func (u *CircuitUpgrader) Upgrade(
	ctx context.Context, t transport.Transport, socket manet.Conn, dir network.Direction, id peer.ID,
	scope network.ConnManagementScope,
) (transport.CapableConn, error) {
	m := newMeter(socket, u.serial.Add(1))
	m.dialed = true
	c, err := u.Upgrader.Upgrade(ctx, t, m, dir, id, scope)
	if err != nil {
		return nil, err
	}
	return meteredConn{c, m}, nil
}

// UpgradeGatedMaListener implements transport.Upgrader.
func (u *CircuitUpgrader) UpgradeGatedMaListener(
	t transport.Transport, l transport.GatedMaListener,
) transport.Listener {
	u.listener = &circuitListener{
		Listener:  u.Upgrader.UpgradeGatedMaListener(t, meterListener{l}),
		transport: t,
		conns:     make(chan transport.CapableConn),
		closed:    make(chan struct{}),
	}
	go u.listener.pump()
	return u.listener
}

// meterListener unwraps each admitted inboundCircuit to its meter, which has a regular circuit address.
type meterListener struct{ transport.GatedMaListener }

// Accept implements transport.GatedMaListener.
func (l meterListener) Accept() (manet.Conn, network.ConnManagementScope, error) {
	socket, scope, err := l.GatedMaListener.Accept()
	if err != nil {
		return nil, nil, err
	}
	return socket.(inboundCircuit).meter, scope, nil
}

// circuitListener hands libp2p both inbound circuits and those added by dial.
type circuitListener struct {
	transport.Listener
	transport transport.Transport
	conns     chan transport.CapableConn
	closed    chan struct{} // closed by pump after setting err
	err       error
}

// pump passes inbound circuits to Accept until the listener is closed.
func (l *circuitListener) pump() {
	defer close(l.closed)
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			l.err = err
			return
		}
		l.conns <- meteredConn{c, meterOf(c)} // libp2p calls Accept until Accept fails, so this cannot block forever
	}
}

// Accept implements transport.Listener.
func (l *circuitListener) Accept() (transport.CapableConn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, l.err
	}
}

// dial opens an additional circuit to a connected peer. The only way to hand it to libp2p is through a listener, so
// libp2p reports it as inbound; see isDialed.
func (l *circuitListener) dial(ctx context.Context, addr ma.Multiaddr, id peer.ID) error {
	c, err := l.transport.Dial(ctx, addr, id)
	if err != nil {
		return err
	}
	select {
	case l.conns <- c:
		return nil
	case <-l.closed:
		_ = c.Close() // the host is closing
		return l.err
	}
}

// isDialed reports whether this node dialed c.
func isDialed(c network.Conn) bool {
	m := meterOf(c)
	return c.Stat().Direction == network.DirOutbound || (m != nil && m.dialed)
}
