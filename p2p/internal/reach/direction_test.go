package reach

import (
	"testing"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-libp2p/p2p/protocol/holepunch"
)

// These types implement the few methods that directedHost uses. A calledHost gives each new handler its stream.
type (
	inboundConn struct {
		network.Conn
		from peer.ID
	}
	inboundStream struct {
		network.Stream
		conn inboundConn
	}
	calledHost struct {
		host.Host
		stream inboundStream
	}
	emptyNetwork struct{ network.Network }
)

func (c inboundConn) RemotePeer() peer.ID                                         { return c.from }
func (inboundConn) Stat() network.ConnStats                                       { return network.ConnStats{} }
func (s inboundStream) Conn() network.Conn                                        { return s.conn }
func (inboundStream) ResetWithError(network.StreamErrorCode) error                { return nil }
func (h calledHost) SetStreamHandler(_ protocol.ID, handle network.StreamHandler) { handle(h.stream) }
func (emptyNetwork) ConnsToPeer(peer.ID) []network.Conn                           { return nil }

// Hole punching uses some of libp2p's concurrent dials, which non-members must not be able to exhaust.
func TestHolesArePunchedOnlyWithMembers(t *testing.T) {
	manager := &Manager{cfg: Config{IsMember: func(id peer.ID) bool { return id == "member" }}}
	isPunched := map[peer.ID]bool{"member": true, "stranger": false}

	for id, want := range isPunched {
		var initiates, responds bool
		conn := inboundConn{from: id}
		service := &network.NotifyBundle{ConnectedF: func(network.Network, network.Conn) { initiates = true }}
		directedNotifiee{service, manager}.Connected(emptyNetwork{}, conn)
		h := directedHost{calledHost{stream: inboundStream{conn: conn}}, manager}
		h.SetStreamHandler(holepunch.Protocol, func(network.Stream) { responds = true })

		if initiates != want {
			t.Errorf("with a %s the node initiates: %t, want %t", string(id), initiates, want)
		}
		if responds != want {
			t.Errorf("with a %s the node responds: %t, want %t", string(id), responds, want)
		}
	}
}
