package p2p

import (
	"slices"

	"github.com/libp2p/go-libp2p/core/control"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/frostfed/frostfed/p2p/internal/peers"
)

// gater refuses identities that are not Ed25519 (but see acceptsKey), and to dial private addresses on
// a stranger's word. It is no allow-list of members: applicants, the DHT and
// dial-backs of reachability tests come from peers that are on no list. Members
// are told from strangers per stream, in Host.handle.
//
// Only for tests and laboratories, where the connections are to form a given graph,
// there is a list.
type gater struct {
	h      *Host
	local  bool                 // private addresses are as good as any
	anyKey bool                 // this node dials peers with any type of key
	only   map[peer.ID]struct{} // nil: everybody
}

func (g gater) admits(id peer.ID) bool {
	_, ok := g.only[id]
	return ok || g.only == nil
}

// acceptsKey reports whether a peer's type of key is accepted. The bootstrap peers of IPFS and its older nodes have RSA
// keys. Only peers that this node dials may have such a key. Any other such peer is dropped after its handshake.
func (g gater) acceptsKey(dir network.Direction, id peer.ID) bool {
	if peers.IsEd25519(id) {
		return true
	}
	return dir == network.DirOutbound && (g.anyKey || slices.Contains(g.h.find.SeedNodes(), id))
}

func (g gater) InterceptPeerDial(id peer.ID) bool {
	return g.acceptsKey(network.DirOutbound, id) && g.admits(id)
}

func (gater) InterceptUpgraded(network.Conn) (bool, control.DisconnectReason) { return true, 0 }

// InterceptAccept bounds what a relay can bring. A lobby does that itself.
func (g gater) InterceptAccept(from network.ConnMultiaddrs) bool {
	relay, circuit := peers.RelayOf(from.RemoteMultiaddr())
	if !circuit || g.h == nil || g.h.lobby != nil || g.h.ways.Admits(relay) {
		return true
	}
	g.h.metrics.limited.WithLabelValues("circuits").Inc()
	return false
}

// InterceptAddrDial sees addresses after names were resolved. A name that is left goes to the proxy, and may stand for
// a private address there. A circuit is a stream to its relay, which is dialed, and judged, by itself.
func (g gater) InterceptAddrDial(id peer.ID, a ma.Multiaddr) bool {
	_, err := manet.ToIP(a)
	isName := err != nil
	if _, circuit := peers.RelayOf(a); g.local || circuit || !isName && manet.IsPublicAddr(a) {
		return true
	}
	ok := g.h.find.Vouched(id, a) || isName && manet.IsPublicAddr(a) && g.h.find.NamesRelay(id, a)
	if !ok {
		g.h.metrics.limited.WithLabelValues("private_address").Inc()
	}
	return ok
}

func (g gater) InterceptSecured(dir network.Direction, id peer.ID, _ network.ConnMultiaddrs) bool {
	ok := g.acceptsKey(dir, id)
	if !ok && g.h != nil {
		g.h.metrics.limited.WithLabelValues("identity").Inc()
	}
	return ok && g.admits(id)
}
