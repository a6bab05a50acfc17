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

// gater is the connection gater. It rejects non-Ed25519 identities (see acceptsKey for exceptions) and blocks dials to
// private addresses supplied by non-members. It doesn't restrict connections to members, because joining nodes, DHT
// clients and AutoNAT dial-backs all show up as unknown peers. Instead, Host.handle checks membership for each stream.
//
// Config.Neighbors sets an allowlist for tests and experiments that need a specific topology.
type gater struct {
	h         *Host                // nil in a Prober
	local     bool                 // private addresses may be dialed like public addresses
	anyKey    bool                 // allow dialing peers with any key type
	allowList map[peer.ID]struct{} // the allowed peers; nil allows all
}

func (g gater) admits(id peer.ID) bool {
	_, ok := g.allowList[id]
	return ok || g.allowList == nil
}

// acceptsKey reports whether a peer's key type is allowed. The IPFS bootstrap peers and older IPFS nodes use RSA keys,
// which are only allowed on outbound connections. Inbound peers with such keys are dropped after the handshake.
func (g gater) acceptsKey(dir network.Direction, id peer.ID) bool {
	if peers.IsEd25519(id) {
		return true
	}
	return dir == network.DirOutbound && (g.anyKey || slices.Contains(g.h.finder.SeedNodes(), id))
}

func (g gater) InterceptPeerDial(id peer.ID) bool {
	return g.acceptsKey(network.DirOutbound, id) && g.admits(id)
}

func (gater) InterceptUpgraded(network.Conn) (bool, control.DisconnectReason) { return true, 0 }

// InterceptAccept rate-limits inbound circuits from each relay. If the host has a lobby, the lobby does this instead.
func (g gater) InterceptAccept(from network.ConnMultiaddrs) bool {
	if g.h == nil || g.h.lobby != nil || g.h.paths.Admits(from) {
		return true
	}
	g.h.metrics.limited.WithLabelValues("circuits").Inc()
	return false
}

// InterceptAddrDial decides whether an address may be dialed. It runs after DNS resolution, so any remaining hostname
// is meant for the proxy, where it could resolve to a private address. For a circuit, the relay's own address is
// checked when the relay is dialed.
func (g gater) InterceptAddrDial(id peer.ID, a ma.Multiaddr) bool {
	if g.h != nil && !g.h.finder.MayDial(id, a) {
		return false
	}

	_, err := manet.ToIP(a)
	isName := err != nil
	_, isCircuit := peers.RelayOf(a)
	if g.local || isCircuit {
		return true
	}
	isPublic := manet.IsPublicAddr(a)
	if isPublic && !isName {
		return true
	}

	ok := g.h.finder.IsTrustedAddr(id, a) || (isName && isPublic && g.h.finder.IsKnownRelayAddr(id, a))
	if !ok {
		g.h.metrics.limited.WithLabelValues("private_address").Inc()
	}
	return ok
}

// InterceptSecured checks a peer once the handshake has authenticated it.
func (g gater) InterceptSecured(dir network.Direction, id peer.ID, _ network.ConnMultiaddrs) bool {
	ok := g.acceptsKey(dir, id)
	if !ok && g.h != nil {
		g.h.metrics.limited.WithLabelValues("identity").Inc()
	}
	return ok && g.admits(id)
}
