package reach

import (
	"slices"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/protocol"
)

// In hole punching (DCUtR), the side that accepted a circuit initiates and the dialer responds. libp2p treats a renewed
// circuit as inbound on both sides, so both would initiate and neither would respond. The types in this file report the
// real direction to libp2p's hole-punching service.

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

// Connected implements network.Notifiee. It passes inbound connections from members to the service, which starts hole
// punching if they're relayed. Renewed circuits are skipped because Manager.Improve schedules any later attempts.
// Non-members are skipped because the peer chooses the addresses to dial, and could tie up all 160 of libp2p's
// concurrent dials.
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
