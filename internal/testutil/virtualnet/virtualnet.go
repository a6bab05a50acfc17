// Package virtualnet replaces TCP between hosts in a test that runs in testing/synctest's virtual time. Full libp2p
// hosts with Noise and yamux run over it unchanged, and timing doesn't depend on the machine's load.
package virtualnet

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/transport"
	ma "github.com/multiformats/go-multiaddr"
	mafmt "github.com/multiformats/go-multiaddr-fmt"
	manet "github.com/multiformats/go-multiaddr/net"
)

// An Internet connects hosts. A dial to an address without a listener is refused. Set the exported fields before the
// dials that they should affect.
type Internet struct {
	Delay time.Duration             // one-way delay for each packet
	Hole  func(netip.AddrPort) bool // reports whether packets to an address are lost; may be nil

	sent    atomic.Int64 // see Sent
	payload atomic.Int64 // see Payload

	mu        sync.Mutex
	listeners map[netip.AddrPort]*virtualListener
	port      uint16 // the last port that was assigned
	pipes     []*pipe

	stalls sync.Map // maps a route to the time when its stall ends
	cut    sync.Map // maps a host's address to whether it's cut off
}

// A route is one direction between two hosts.
type route struct{ from, to netip.Addr }

// Stall delays whatever one host writes to another until the given time, as TCP does during a short outage.
func (n *Internet) Stall(from, to netip.Addr, until time.Time) {
	n.stalls.Store(route{from, to}, until)
}

// stall returns how much longer r is stalled.
func (n *Internet) stall(r route) time.Duration {
	until, ok := n.stalls.Load(r)
	if !ok {
		return 0
	}
	return max(0, time.Until(until.(time.Time)))
}

// SetCutOff sets whether a host is cut off. While it is, dials to and from it hang, and writes are silently lost.
func (n *Internet) SetCutOff(host netip.Addr, isCutOff bool) { n.cut.Store(host, isCutOff) }

func (n *Internet) isCut(r route) bool {
	from, _ := n.cut.Load(r.from)
	to, _ := n.cut.Load(r.to)
	return from == true || to == true
}

// New returns a network without hosts, in which each packet takes delay.
func New(delay time.Duration) *Internet {
	return &Internet{Delay: delay, listeners: make(map[netip.AddrPort]*virtualListener), port: 40_000}
}

// Sent returns an upper bound on the bytes that all hosts would have sent so far, including TCP and IPv4 headers.
func (n *Internet) Sent() int64 { return n.sent.Load() }

// Payload returns the bytes that all hosts have written to their connections so far.
func (n *Internet) Payload() int64 { return n.payload.Load() }

// NewTransport creates one host's transport.
type NewTransport = func(transport.Upgrader, network.ResourceManager) (transport.Transport, error)

// Transport returns a TCP transport for hosts whose address is 127.0.0.1 until they listen.
func (n *Internet) Transport() NewTransport {
	return n.TransportAt(netip.AddrFrom4([4]byte{127, 0, 0, 1}))
}

// TransportAt returns a TCP transport for hosts that have the given address until they listen.
func (n *Internet) TransportAt(at netip.Addr) NewTransport {
	return func(u transport.Upgrader, limits network.ResourceManager) (transport.Transport, error) {
		return &virtualTCP{net: n, upgrader: u, limits: limits, from: at}, nil
	}
}

// virtualTCP is one host's TCP transport.
type virtualTCP struct {
	net      *Internet
	upgrader transport.Upgrader
	limits   network.ResourceManager

	mu   sync.Mutex
	from netip.Addr // the host's address
	port uint16     // port that it listens on and dials from; 0 if it isn't listening
}

var tcpAddrs = mafmt.And(mafmt.IP, mafmt.Base(ma.P_TCP))

func (*virtualTCP) CanDial(a ma.Multiaddr) bool { return tcpAddrs.Matches(a) }
func (*virtualTCP) Protocols() []int            { return []int{ma.P_TCP} }
func (*virtualTCP) Proxy() bool                 { return false }

func (v *virtualTCP) Listen(at ma.Multiaddr) (transport.Listener, error) {
	to, err := addrPort(at)
	if err != nil {
		return nil, err
	}
	l, err := v.net.listen(to)
	if err != nil {
		return nil, err
	}
	v.mu.Lock()
	v.from, v.port = l.at.Addr(), l.at.Port()
	v.mu.Unlock()
	wrapped, err := manet.WrapNetListener(l)
	if err != nil {
		return nil, err
	}
	return v.upgrader.UpgradeGatedMaListener(v, v.upgrader.GateMaListener(wrapped)), nil
}

func (v *virtualTCP) Dial(ctx context.Context, at ma.Multiaddr, id peer.ID) (transport.CapableConn, error) {
	scope, err := v.limits.OpenConnection(network.DirOutbound, true, at)
	if err != nil {
		return nil, err
	}
	c, err := v.dial(ctx, at, id, scope)
	if err != nil {
		scope.Done()
	}
	return c, err
}

func (v *virtualTCP) dial(
	ctx context.Context, at ma.Multiaddr, id peer.ID, scope network.ConnManagementScope,
) (transport.CapableConn, error) {
	if err := scope.SetPeer(id); err != nil {
		return nil, err
	}
	to, err := addrPort(at)
	if err != nil {
		return nil, err
	}
	v.mu.Lock()
	from := netip.AddrPortFrom(v.from, v.port)
	v.mu.Unlock()

	ctx, cancel := context.WithTimeout(ctx, 5*time.Second) // same as libp2p's
	defer cancel()
	c, err := v.net.dial(ctx, from, to)
	if err != nil {
		return nil, err
	}

	wrapped, err := manet.WrapNetConn(c)
	if err != nil {
		return nil, err
	}
	direction := network.DirOutbound
	if simultaneous, client, _ := network.GetSimultaneousConnect(ctx); simultaneous && !client {
		direction = network.DirInbound
	}
	return v.upgrader.Upgrade(ctx, v, wrapped, direction, id, scope)
}

func addrPort(a ma.Multiaddr) (netip.AddrPort, error) {
	to, err := manet.ToNetAddr(a)
	if err != nil {
		return netip.AddrPort{}, err
	}
	tcp, ok := to.(*net.TCPAddr)
	if !ok {
		return netip.AddrPort{}, fmt.Errorf("%v is not TCP", a)
	}
	return netip.AddrPortFrom(tcp.AddrPort().Addr().Unmap(), tcp.AddrPort().Port()), nil
}

func (n *Internet) freePort() uint16 {
	n.port++
	return n.port
}

// Forget makes all existing connections drop every packet, including those that close them, as if a NAT had lost its
// mappings.
func (n *Internet) Forget() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range n.pipes {
		p.forgotten.Store(true)
	}
}

// Throttle limits each direction of all existing connections to rate bytes per second.
func (n *Internet) Throttle(rate int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range n.pipes {
		p.mu.Lock()
		p.rate = rate
		p.mu.Unlock()
	}
}

// SetDelay changes the one-way delay of all existing connections. Packets still arrive in order.
func (n *Internet) SetDelay(delay time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range n.pipes {
		p.mu.Lock()
		p.delay = delay
		p.mu.Unlock()
	}
}

// Listen accepts plain connections on an address. Port 0 picks a free port.
func (n *Internet) Listen(at netip.AddrPort) (net.Listener, error) {
	l, err := n.listen(at)
	if err != nil {
		return nil, err
	}
	return l, nil
}

func (n *Internet) listen(at netip.AddrPort) (*virtualListener, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if at.Port() == 0 {
		at = netip.AddrPortFrom(at.Addr(), n.freePort())
	}
	if n.listeners[at] != nil {
		return nil, syscall.EADDRINUSE
	}
	l := &virtualListener{net: n, at: at, waiting: make(chan net.Conn, 4096), closed: make(chan struct{})}
	n.listeners[at] = l
	return l, nil
}

func (n *Internet) dial(ctx context.Context, from, to netip.AddrPort) (net.Conn, error) {
	n.sent.Add(5 * synSize) // a handshake, or the retransmitted SYNs of an unanswered dial
	there := route{from.Addr(), to.Addr()}
	back := route{to.Addr(), from.Addr()}
	if (n.Hole != nil && n.Hole(to)) || n.isCut(there) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	select {
	case <-time.After(2 * n.Delay):
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	if from.Port() == 0 {
		from = netip.AddrPortFrom(from.Addr(), n.freePort())
	}
	l := n.listeners[to]
	if l == nil {
		return nil, syscall.ECONNREFUSED
	}

	one, other := n.newPipe(), n.newPipe()
	one.route, other.route = back, there
	n.pipes = append(n.pipes, one, other)
	select {
	case l.waiting <- &virtualConn{in: other, out: one, local: to, remote: from}:
		return &virtualConn{in: one, out: other, local: from, remote: to}, nil
	default:
		return nil, syscall.ECONNREFUSED
	}
}

// From returns a dialer for plain connections from the given address.
func (n *Internet) From(at netip.Addr) Dialer { return Dialer{n, at} }

// A Dialer stands in for a net.Dialer.
type Dialer struct {
	net *Internet
	at  netip.Addr
}

// DialContext connects to an address such as "127.0.0.1:9470".
func (d Dialer) DialContext(ctx context.Context, _, address string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	return d.net.dial(ctx, netip.AddrPortFrom(d.at, 0), to)
}

type virtualListener struct {
	net     *Internet
	at      netip.AddrPort
	waiting chan net.Conn
	once    sync.Once
	closed  chan struct{}
}

func (l *virtualListener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.at) }

func (l *virtualListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.waiting:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *virtualListener) Close() error {
	l.once.Do(func() {
		l.net.mu.Lock()
		delete(l.net.listeners, l.at)
		l.net.mu.Unlock()
		close(l.closed)
		for {
			select {
			case c := <-l.waiting:
				c.Close()
			default:
				return
			}
		}
	})
	return nil
}

// virtualConn is one end of a connection.
type virtualConn struct {
	in, out       *pipe
	local, remote netip.AddrPort
}

func (c *virtualConn) Read(p []byte) (int, error)  { return c.in.read(p) }
func (c *virtualConn) Write(p []byte) (int, error) { return c.out.write(p) }
func (c *virtualConn) LocalAddr() net.Addr         { return net.TCPAddrFromAddrPort(c.local) }
func (c *virtualConn) RemoteAddr() net.Addr        { return net.TCPAddrFromAddrPort(c.remote) }

func (c *virtualConn) Close() error {
	c.in.end(net.ErrClosed, true)
	c.out.end(io.EOF, false)
	return nil
}

func (c *virtualConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *virtualConn) SetReadDeadline(t time.Time) error {
	c.in.mu.Lock()
	defer c.in.mu.Unlock()
	c.in.deadline = t
	c.in.wakeAt(t)
	return nil
}

func (c *virtualConn) SetWriteDeadline(time.Time) error { return nil } // writes never block

// pipe is one direction of a connection.
type pipe struct {
	forgotten atomic.Bool
	net       *Internet // counts the bytes
	route     route

	mu       sync.Mutex
	changed  *sync.Cond
	packets  []packet
	err      error // returned after the last packet
	deadline time.Time
	delay    time.Duration
	rate     int       // bytes per second; 0 means no limit
	freeAt   time.Time // when the link has carried all earlier packets
}

type packet struct {
	due  time.Time
	data []byte // empty marks the end of the stream
}

func (n *Internet) newPipe() *pipe {
	p := &pipe{delay: n.Delay, net: n}
	p.changed = sync.NewCond(&p.mu)
	return p
}

func (p *pipe) wakeAt(t time.Time) {
	p.changed.Broadcast()
	if !t.IsZero() {
		time.AfterFunc(time.Until(t), func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.changed.Broadcast()
		})
	}
}

// Packet sizes in bytes, including the TCP timestamps that Linux sends.
const synSize, tcpHeaders, tcpSegment = 60, 52, 1448

// wireSize is an upper bound on the cost of a write, assuming that every segment is sent and acknowledged separately.
func wireSize(payload int) int64 { return int64(payload + 2*tcpHeaders*(1+payload/tcpSegment)) }

func (p *pipe) write(b []byte) (int, error) {
	p.net.sent.Add(wireSize(len(b)))
	p.net.payload.Add(int64(len(b)))

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil {
		return 0, syscall.EPIPE
	}
	p.freeAt = time.Now().Add(max(p.net.stall(p.route), time.Until(p.freeAt)))
	if p.rate > 0 {
		p.freeAt = p.freeAt.Add(time.Duration(len(b)) * time.Second / time.Duration(p.rate))
	}
	if due := p.freeAt.Add(p.delay); !p.forgotten.Load() && !p.net.isCut(p.route) {
		p.packets = append(p.packets, packet{due, bytes.Clone(b)})
		p.wakeAt(due)
	}
	return len(b), nil
}

// end closes the pipe. The reader sees this immediately if now is true, and otherwise after the packets in flight.
func (p *pipe) end(err error, now bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now {
		p.packets = nil
	}
	if (p.err == nil && !p.forgotten.Load()) || now {
		p.err = err
		due := time.Now()
		if !now {
			due = due.Add(p.delay)
		}
		p.packets = append(p.packets, packet{due: due})
		p.wakeAt(due)
	}
}

func (p *pipe) read(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		now := time.Now()
		if !p.deadline.IsZero() && !now.Before(p.deadline) {
			return 0, os.ErrDeadlineExceeded
		}
		if len(p.packets) > 0 && !now.Before(p.packets[0].due) {
			next := &p.packets[0]
			if next.data == nil {
				return 0, p.err
			}
			n := copy(b, next.data)
			next.data = next.data[n:]
			if len(next.data) == 0 {
				next.data = nil // otherwise the packet array would keep the bytes alive
				p.packets = p.packets[1:]
			}
			return n, nil
		}
		p.changed.Wait()
	}
}
