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

// SetStreamHandler implements host.Host. Only a member may request hole punching; see directedNotifiee.Connected.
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

// Connected implements network.Notifiee. It passes an inbound connection of a member to the service, which starts hole
// punching if the connection is relayed. Renewed circuits are left out, because Manager.Improve schedules the later
// attempts. Non-members are left out because the peer chooses the addresses to dial, and could occupy all of libp2p's
// 160 concurrent dials.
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
