package natlab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Dependence is what a NAT's mapping or filtering depends on, in RFC 4787 terms.
type Dependence string

// Kinds of Dependence.
const (
	EndpointIndependent     Dependence = "endpoint-independent"
	AddressDependent        Dependence = "address-dependent"
	AddressAndPortDependent Dependence = "address and port-dependent"
)

// Behavior is the NAT behavior that a probe has observed.
type Behavior struct {
	Mapping, Filtering Dependence
	KeepsPort          bool
}

// probeTimeout is far longer than a packet needs to arrive.
const probeTimeout = 5 * time.Second

// A TCP connection counts as filtered if it gets no response within filteredAfter, which must be far longer than a
// round trip.
const filteredAfter = time.Second

// punchTimeout allows for one retransmission after a second, in case the first SYN arrives before the other NAT has
// opened.
const punchTimeout = 3 * time.Second

// ProbeUDP determines the NAT behavior of a site by sending UDP packets to two public sites.
func (l *Lab) ProbeUDP(site, first, second string, v6 bool) (Behavior, error) {
	var conns []net.PacketConn
	defer func() {
		for _, c := range conns {
			c.Close()
		}
	}()
	open := func(at string, port uint16) (net.PacketConn, error) {
		n := l.Host(at)
		var c net.PacketConn
		err := n.Do(func() (err error) {
			c, err = net.ListenPacket("udp", netip.AddrPortFrom(n.Addr(v6), port).String())
			return err
		})
		if err == nil {
			conns = append(conns, c)
			err = c.SetDeadline(time.Now().Add(probeTimeout))
		}
		return c, err
	}

	inner, err1 := open(site, Port)
	witness, err2 := open(first, 0)
	otherPort, err3 := open(first, 0)
	otherHost, err4 := open(second, 0)
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return Behavior{}, err
	}

	// seen contacts a public socket from inside the site, and returns the source address that the socket sees.
	seen := func(by net.PacketConn) (netip.AddrPort, error) {
		if _, err := inner.WriteTo([]byte("?"), by.LocalAddr()); err != nil {
			return netip.AddrPort{}, err
		}
		_, from, err := by.ReadFrom(make([]byte, 16))
		if err != nil {
			return netip.AddrPort{}, fmt.Errorf("await probe: %w", err)
		}
		return from.(*net.UDPAddr).AddrPort(), nil
	}

	// A host's first packet waits for address resolution, so later packets could overtake it.
	if _, err := otherHost.WriteTo([]byte("."), witness.LocalAddr()); err != nil {
		return Behavior{}, err
	}
	if _, _, err := witness.ReadFrom(make([]byte, 16)); err != nil {
		return Behavior{}, fmt.Errorf("await the other witness: %w", err)
	}

	mapped, err := seen(witness)
	if err != nil {
		return Behavior{}, err
	}

	// The backbone keeps packets in order. Once the packet that must pass has arrived, any missing packet was filtered.
	behavior := Behavior{Filtering: AddressAndPortDependent, KeepsPort: mapped.Port() == Port}
	for _, c := range []net.PacketConn{otherHost, otherPort, witness} {
		if _, err := c.WriteTo([]byte("!"), net.UDPAddrFromAddrPort(mapped)); err != nil {
			return Behavior{}, err
		}
	}
	for {
		_, from, err := inner.ReadFrom(make([]byte, 16))
		if err != nil {
			return Behavior{}, fmt.Errorf("await answer: %w", err)
		}
		if from.String() == witness.LocalAddr().String() {
			break
		}
		switch {
		case from.String() == otherHost.LocalAddr().String():
			behavior.Filtering = EndpointIndependent
		case behavior.Filtering != EndpointIndependent:
			behavior.Filtering = AddressDependent
		}
	}

	// The mapping is probed last, because contacting the other two sockets opens the filter for them.
	mappedForPort, err := seen(otherPort)
	if err != nil {
		return Behavior{}, err
	}
	mappedForHost, err := seen(otherHost)
	if err != nil {
		return Behavior{}, err
	}
	behavior.Mapping = mapping(mapped, mappedForPort, mappedForHost)
	return behavior, nil
}

// mapping classifies a NAT by the public addresses it assigned to one socket for three destinations.
func mapping(first, otherPort, otherAddress netip.AddrPort) Dependence {
	switch {
	case first != otherPort:
		return AddressAndPortDependent
	case first != otherAddress:
		return AddressDependent
	}
	return EndpointIndependent
}

// ProbeTCP is like ProbeUDP, for connections opened from the host's listening port, as libp2p does.
func (l *Lab) ProbeTCP(site, first, second string, v6 bool) (Behavior, error) {
	var listeners []net.Listener
	defer func() {
		for _, c := range listeners {
			c.Close()
		}
	}()
	open := func(at string, port uint16) (net.Listener, error) {
		listener, err := l.Host(at).Listen(v6, port)
		if err == nil {
			listeners = append(listeners, listener)
		}
		return listener, err
	}

	_, err1 := open(site, Port)
	witness, err2 := open(first, 0)
	otherPort, err3 := open(first, 0)
	otherHost, err4 := open(second, 0)
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return Behavior{}, err
	}

	var conns []net.Conn
	defer func() {
		for _, c := range conns {
			reset(c)
		}
	}()

	// seen contacts a public socket from inside the site, and returns the source address that the socket sees.
	seen := func(by net.Listener) (netip.AddrPort, error) {
		c, err := l.Host(site).Dial(v6, Port, by.Addr().String(), probeTimeout)
		if err != nil {
			return netip.AddrPort{}, err
		}
		conns = append(conns, c)
		accepted, err := by.Accept()
		if err != nil {
			return netip.AddrPort{}, err
		}
		conns = append(conns, accepted)
		return accepted.RemoteAddr().(*net.TCPAddr).AddrPort(), nil
	}
	passes := func(from string, to netip.AddrPort) bool {
		c, err := l.Host(from).Dial(v6, 0, to.String(), filteredAfter)
		if err == nil {
			conns = append(conns, c)
		}
		return err == nil
	}

	mapped, err := seen(witness)
	if err != nil {
		return Behavior{}, err
	}
	behavior := Behavior{Filtering: AddressAndPortDependent, KeepsPort: mapped.Port() == Port}
	switch {
	case passes(second, mapped):
		behavior.Filtering = EndpointIndependent
	case passes(first, mapped):
		behavior.Filtering = AddressDependent
	}

	// The mapping is probed last, because contacting the other two sockets opens the filter for them.
	mappedForPort, err := seen(otherPort)
	if err != nil {
		return Behavior{}, err
	}
	mappedForHost, err := seen(otherHost)
	if err != nil {
		return Behavior{}, err
	}
	behavior.Mapping = mapping(mapped, mappedForPort, mappedForHost)
	return behavior, nil
}

// Punch tries TCP hole punching between the hosts of two sites, and reports whether they connected. Both hosts dial
// simultaneously, using the addresses observed by a public third site. Both must be listening on Port.
func (l *Lab) Punch(one, other, witness string, v6 bool) (bool, error) {
	listener, err := l.Host(witness).Listen(v6, 0)
	if err != nil {
		return false, err
	}
	defer listener.Close()

	ends := []*Node{l.Host(one), l.Host(other)}
	var seen []string
	for _, end := range ends {
		c, err := end.Dial(v6, Port, listener.Addr().String(), probeTimeout)
		if err != nil {
			return false, err
		}
		defer reset(c)
		accepted, err := listener.Accept()
		if err != nil {
			return false, err
		}
		defer accepted.Close()
		seen = append(seen, accepted.RemoteAddr().String())
	}

	// Either the two SYNs cross in a simultaneous open, or the later SYN reaches the listener.
	met := make(chan bool)
	for i, end := range ends {
		go func() {
			c, err := end.Dial(v6, Port, seen[1-i], punchTimeout)
			if err == nil {
				reset(c)
			}
			met <- err == nil
		}()
	}
	first, second := <-met, <-met
	return first || second, nil
}

// reset closes a connection so that its ports are freed immediately.
func reset(c net.Conn) {
	c.(*net.TCPConn).SetLinger(0)
	c.Close()
}

// Addr returns the node's own IPv4 or IPv6 address.
func (n *Node) Addr(v6 bool) netip.Addr {
	if v6 {
		return n.V6
	}
	return n.V4
}

// Listen listens on a TCP port, which it shares with [Node.Dial], as libp2p does.
func (n *Node) Listen(v6 bool, port uint16) (net.Listener, error) {
	config := net.ListenConfig{Control: sharePort}
	var listener net.Listener
	err := n.Do(func() error {
		var err error
		listener, err = config.Listen(context.Background(), "tcp", netip.AddrPortFrom(n.Addr(v6), port).String())
		return err
	})
	return listener, err
}

// Dial opens a TCP connection from the given local port. Port 0 means any.
func (n *Node) Dial(v6 bool, port uint16, to string, timeout time.Duration) (net.Conn, error) {
	dialer := net.Dialer{
		Control:   sharePort,
		Timeout:   timeout,
		LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(n.Addr(v6), port)),
	}

	var conn net.Conn
	err := n.Do(func() error {
		var err error
		conn, err = dialer.Dial("tcp", to)
		return err
	})
	return conn, err
}

func sharePort(_, _ string, c syscall.RawConn) error {
	var failure error
	err := c.Control(func(fd uintptr) {
		failure = errors.Join(
			unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEADDR, 1),
			unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1))
	})
	return errors.Join(err, failure)
}
