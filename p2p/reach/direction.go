package reach

import (
	"slices"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/protocol"
)

// In hole punching (DCUtR), the end that has accepted a circuit initiates, and the dialer responds. libp2p treats a
// renewed circuit as inbound at both ends, so both would initiate and neither would respond. The types in this file
// show the true direction to libp2p's hole-punching service.

type directedHost struct {
	host.Host
	manager *Manager
}

// Network implements host.Host.
func (h directedHost) Network() network.Network { return directedNetwork{h.Host.Network(), h.manager} }

// SetStreamHandler implements host.Host. Only a member can ask for a hole; see directedNotifiee.Connected.
func (h directedHost) SetStreamHandler(id protocol.ID, handle network.StreamHandler) {
	h.Host.SetStreamHandler(id, func(s network.Stream) {
		if !h.manager.cfg.IsMember(s.Conn().RemotePeer()) {
			s.ResetWithError(network.StreamGated)
			return
		}
		handle(directedStream{s})
	})
}

type directedNetwork struct {
	network.Network
	manager *Manager
}

// Notify implements network.Network.
func (n directedNetwork) Notify(to network.Notifiee) {
	n.Network.Notify(directedNotifiee{to, n.manager})
}

// StopNotify implements network.Network.
func (n directedNetwork) StopNotify(to network.Notifiee) {
	n.Network.StopNotify(directedNotifiee{to, n.manager})
}

type directedNotifiee struct {
	network.Notifiee
	manager *Manager
}

// Connected implements network.Notifiee. It makes the service punch a hole, which is not worth repeating for each
// renewal; Manager.Improve schedules the later attempts. A non-member gets no hole, because libp2p makes only 160 dials
// at a time, and the peer chooses the addresses.
func (d directedNotifiee) Connected(n network.Network, c network.Conn) {
	isRenewal := slices.ContainsFunc(n.ConnsToPeer(c.RemotePeer()), func(old network.Conn) bool {
		return old != c && meterOf(old) != nil && !isDialed(old)
	})
	if !isDialed(c) && !isRenewal && d.manager.cfg.IsMember(c.RemotePeer()) {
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
