package reach

import (
	"slices"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/protocol"
)

// In hole punching, the end that has accepted a circuit asks and the dialer answers. libp2p takes a renewed circuit for
// inbound at both ends, so both would ask and neither would answer. The types in this file show its hole-punching
// service the true direction.

type directedHost struct{ host.Host }

// Network implements host.Host.
func (h directedHost) Network() network.Network { return directedNetwork{h.Host.Network()} }

// SetStreamHandler implements host.Host.
func (h directedHost) SetStreamHandler(id protocol.ID, handle network.StreamHandler) {
	h.Host.SetStreamHandler(id, func(s network.Stream) { handle(directedStream{s}) })
}

type directedNetwork struct{ network.Network }

// Notify implements network.Network.
func (n directedNetwork) Notify(to network.Notifiee) { n.Network.Notify(directedNotifiee{to}) }

// StopNotify implements network.Network.
func (n directedNetwork) StopNotify(to network.Notifiee) { n.Network.StopNotify(directedNotifiee{to}) }

type directedNotifiee struct{ network.Notifiee }

// Connected implements network.Notifiee. It makes the service punch a hole, which is not worth repeating for each
// renewal: Ways.Improve has a schedule for that.
func (d directedNotifiee) Connected(n network.Network, c network.Conn) {
	isRenewal := slices.ContainsFunc(n.ConnsToPeer(c.RemotePeer()), func(old network.Conn) bool {
		return old != c && meterOf(old) != nil && !isDialed(old)
	})
	if !isDialed(c) && !isRenewal {
		d.Notifiee.Connected(n, c)
	}
}

type directedStream struct{ network.Stream }

// Conn implements network.Stream.
func (s directedStream) Conn() network.Conn { return directedConn{s.Stream.Conn()} }

type directedConn struct{ network.Conn }

// Stat implements network.ConnStat.
func (c directedConn) Stat() network.ConnStats {
	stat := c.Conn.Stat()
	if isDialed(c.Conn) {
		stat.Direction = network.DirOutbound
	}
	return stat
}
