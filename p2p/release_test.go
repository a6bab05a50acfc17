package p2p

import (
	"net/netip"
	"testing"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/sec"
	"github.com/libp2p/go-libp2p/p2p/muxer/yamux"
	"github.com/libp2p/go-libp2p/p2p/net/upgrader"
	"github.com/libp2p/go-libp2p/p2p/security/noise"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/rawpeer"
)

// If a peer disconnects before its connection is accepted, its resources are released, although libp2p drops such a
// connection silently.
func TestClosedConnectionsReleaseTheirResources(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		rm, err := newQuotas(2, nil, false, nobody, nowhere)
		must.Do(t, err)
		defer rm.Close()

		k, id := key(t, "alice")
		muxers := []upgrader.StreamMuxer{{ID: yamux.ID, Muxer: muxer{yamux.DefaultTransport}}}
		security := must.Get(noise.New(noise.ID, k, muxers))
		up, err := upgrader.New([]sec.SecureTransport{security}, muxers, nil, rm, nil,
			upgrader.WithAcceptTimeout(3*waitTimeout)) // which would close it, too
		must.Do(t, err)
		tr, err := internetOf(t).Transport()(up, rm)
		must.Do(t, err)
		l, err := tr.Listen(ma.StringCast("/ip4/127.0.0.1/tcp/0"))
		must.Do(t, err)
		defer l.Close()
		inbound := func() (n int) {
			rm.nonMembers.peers.ViewSystem(func(s network.ResourceScope) error {
				n = s.Stat().NumConnsInbound
				return nil
			})
			return n
		}

		c, err := rawpeer.Dial(deadline(t), peer.AddrInfo{ID: id, Addrs: []ma.Multiaddr{l.Multiaddr()}},
			rawpeer.Options{Dialer: from(t, netip.AddrFrom4([4]byte{127, 9, 0, 1}))})
		must.Do(t, err)
		eventually(t, "the connection is counted", func() bool { return inbound() == 1 })

		c.Close()
		eventually(t, "the connection is no longer counted", func() bool { return inbound() == 0 })
	})
}
