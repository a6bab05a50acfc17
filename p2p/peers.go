package p2p

import (
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/p2p/internal/discovery"
	"github.com/frostfed/frostfed/p2p/internal/peers"
	"github.com/frostfed/frostfed/protocols"
)

// A Path is the kind of connection to a peer.
type Path string

// Kinds of Path, best first. A disconnected peer's Path is empty.
const (
	PathDirect  Path = "direct"
	PathPunched Path = "hole-punched" // direct, established by hole punching
	PathRelayed Path = "relayed"
)

// SeedInfo is the state of the connection to one seed node.
type SeedInfo struct {
	ID        protocols.NodeID // for a DNS name, the connected node, or empty if none is connected
	Addrs     []string         // as configured
	Connected bool
	LastError string // why it is not connected, or why it cannot be used to join the DHT

	// IsRelayOnly is true for a frostfed node that's listed beside seeds of the public network. LastError says that it
	// doesn't serve the public DHT, but that isn't a problem.
	IsRelayOnly bool
}

// An AddrStore persists peers' addresses between runs. Save is only called when a peer's lines change, and never
// concurrently. Saving an empty list deletes the peer.
type AddrStore interface {
	Load() (map[protocols.NodeID][]string, error)
	Save(id protocols.NodeID, lines []string) error
}

// AddrRecords signs and verifies the address records that members exchange.
type AddrRecords interface {
	// Own signs an address record for this node containing addrs. issued is the record's timestamp in Unix seconds. It
	// must be greater than after, even if the clock has been set back.
	Own(addrs []string, after uint64) (text string, issued uint64, err error)
	// Read verifies any peer's address record and returns its contents.
	Read(text string) (id protocols.NodeID, issued uint64, addrs []string, err error)
}

// DHTProtocol is the protocol ID of the DHT that members use to find each other.
const DHTProtocol = discovery.Protocol

// PeerInfo is the state of the connection to one member.
type PeerInfo struct {
	ID        protocols.NodeID
	Up        bool // connected, and accepts this node as a member
	Connected bool // connected, whether or not it accepts this node
	Direct    bool // not through a relay
	Path      Path
	Relay     protocols.NodeID // the relay, if Path is PathRelayed
	Inbound   bool             // the member dialed this node
	Addr      string           // the connection's remote multiaddr
	RTT       time.Duration
	LastSeen  time.Time // last frame or heartbeat; zero if never
	LastError string    // why the last dial, stream or heartbeat failed; cleared on success
	Cloned    bool      // two processes are using its identity

	NeedsRelay bool               // connected, but a new connection would need a relay
	Relays     []protocols.NodeID // the relays in its latest address record, plus Relay
}

// Peers returns the state of every other member, sorted by ID.
func (h *Host) Peers() []PeerInfo {
	members := h.members()
	out := make([]PeerInfo, len(members))
	for i, l := range members {
		out[i] = h.peerInfo(l)
	}
	return out
}

func (h *Host) peerInfo(l *link) PeerInfo {
	l.mu.Lock()
	info := PeerInfo{
		ID:        l.node,
		Up:        l.up,
		RTT:       l.rtt,
		LastSeen:  l.lastSeen,
		LastError: l.lastError,
		Cloned:    l.instances.cloned(),
	}
	l.mu.Unlock()

	if c, relay, punched := h.paths.Path(l.id); c != nil {
		info.Connected = true
		info.Direct = relay == ""
		info.Path = PathDirect
		info.Relay = protocols.NodeID(relay)
		if relay != "" {
			info.Path = PathRelayed
		} else if punched {
			info.Path = PathPunched
		}
		info.Inbound = c.Stat().Direction == network.DirInbound
		info.Addr = c.RemoteMultiaddr().String()

		relays := h.finder.Relays(l.id)
		// Two private nodes that dial each other at the same moment can punch a hole by chance.
		isPrivate := len(relays) > 0 && !h.paths.OffersRelay(l.id) // a public member may announce relays too
		bothPrivate := !h.paths.Public() && isPrivate && manet.IsPublicAddr(c.RemoteMultiaddr())
		info.NeedsRelay = info.Path != PathDirect || bothPrivate
		if relay != "" && !slices.Contains(relays, relay) {
			relays = append(relays, relay)
		}
		info.Relays = xslices.Map(relays, func(id peer.ID) protocols.NodeID { return protocols.NodeID(id) })
	}
	return info
}

// Seeds returns the state of every configured seed node other than this one, in the order they were configured.
func (h *Host) Seeds() []SeedInfo {
	out := xslices.Map(h.finder.Seeds(), func(s discovery.SeedInfo) SeedInfo { return SeedInfo(s) })
	for i := range out {
		if l := h.link(peer.ID(out[i].ID)); l != nil {
			out[i].LastError = h.peerInfo(l).LastError
		}
	}
	return out
}

// ReachInfo describes how peers can reach this node.
type ReachInfo struct {
	Public bool // as configured, or as other nodes report

	// The node tests each of its reservations by opening a circuit to itself.
	Relays       []protocols.NodeID // relays whose reservation passed the last test
	FailedRelays []protocols.NodeID // relays that granted a reservation, but failed the last test

	PublicNetwork bool // as configured
	DHTServers    int  // number of servers in the routing table
	IsSeedDown    bool // a seed node that isn't a member can't be dialed

	// BehindOtherRelays lists the members whose known relays are all third parties that this node doesn't use. It's
	// empty if this node is public, because they can dial it instead.
	BehindOtherRelays []protocols.NodeID
}

// LacksRelay reports whether missing relays may be what keeps members from reaching this node: it has no reservation
// that works, although it should have one. That's the case if a reservation failed, or if this node is private and
// either uses public relays or has lost a seed node.
func (r ReachInfo) LacksRelay() bool {
	expectsRelay := !r.Public && (r.PublicNetwork || r.IsSeedDown)
	return len(r.Relays) == 0 && (len(r.FailedRelays) > 0 || expectsRelay)
}

// Reach returns this node's current reachability.
func (h *Host) Reach() ReachInfo {
	nodeID := func(id peer.ID) protocols.NodeID { return protocols.NodeID(id) }
	isDown := func(s discovery.SeedInfo) bool {
		return !s.Connected && s.LastError != "" && h.link(peer.ID(s.ID)) == nil
	}
	passed, failed := h.paths.Reservations()
	return ReachInfo{
		Public:        h.paths.Public(),
		PublicNetwork: h.finder.IsPublic(),
		DHTServers:    h.finder.Servers(),
		IsSeedDown:    slices.ContainsFunc(h.finder.Seeds(), isDown),
		Relays:        xslices.Map(passed, nodeID),
		FailedRelays:  xslices.Map(failed, nodeID),

		BehindOtherRelays: xslices.Map(slices.DeleteFunc(h.memberIDs(), h.mayHaveRoute), nodeID),
	}
}

// mayHaveRoute is false if this node is private, and the peer has relays but none that this node may use.
func (h *Host) mayHaveRoute(id peer.ID) bool {
	circuits := slices.DeleteFunc(h.finder.Addrs(id), func(a ma.Multiaddr) bool {
		_, isCircuit := peers.RelayOf(a)
		return !isCircuit
	})
	mayDial := func(a ma.Multiaddr) bool { return h.finder.MayDial(id, a) }
	return len(circuits) == 0 || slices.ContainsFunc(circuits, mayDial) || h.paths.Public()
}
