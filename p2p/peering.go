package p2p

// Peering holds the operator's choices about how a node meets other nodes. [Config] and the daemon's file embed it,
// and frostfed.Config has the same fields.
type Peering struct {
	// Listen holds the multiaddrs to listen on. For a member, nil means TCP port 9470 on all interfaces. [New] has no
	// default, and fails unless all addresses bind.
	Listen []string

	// Announce holds further multiaddrs at which others reach this node, such as "/dns4/alice.example.org/tcp/9470". A
	// new member writes them on its card. If there are none, it writes this machine's addresses for Listen.
	Announce []string

	// Seeds holds the multiaddrs of seed nodes (bootstrap nodes), which end in /p2p/ID. They are needed only if the
	// addresses on the members' cards are unreachable. One running member is enough to find all other members.
	Seeds []string

	// PublicNetwork lets members that have no server find each other through the public IPFS DHT, and use public relays
	// until hole punching succeeds. Third parties then learn this member's IP address, its peer ID and which members it
	// connects to, so ask the operator first. All members should make the same choice. Seeds, if there are any, must be
	// IPFS nodes; they replace the bootstrap peers of IPFS. A test that sets PublicNetwork must give Seeds.
	PublicNetwork bool

	// LAN declares that all members are in one private network, so that private addresses may be published and dialed.
	LAN bool

	// Reachability declares whether other nodes can dial this member. Empty means "auto", in which case other nodes
	// test that by dialing back.
	Reachability Reachability

	// QUIC allows /quic-v1 addresses, which use TLS 1.3 in place of Noise. For a member it is implied
	// if Listen has such an address.
	QUIC bool

	// PortMapping asks the router to forward the port, by UPnP or NAT-PMP.
	PortMapping bool

	// NoRelay keeps a public member from relaying connections for members behind NAT.
	NoRelay bool

	// Proxy is a SOCKS5 proxy, such as Tor, that carries all connections with other nodes and hides this node's address
	// from them. The node then does not listen, makes no DNS look-up, does no hole punching, and publishes only the
	// addresses of its relays. A member puts no address on its card, so set Proxy before the member is made. Proxy
	// cannot be combined with Listen, Announce, QUIC, PortMapping, the application's own host, a Reachability of
	// "public" or /dnsaddr seed nodes. The Bitcoin node is not reached through the proxy.
	Proxy Proxy

	// Certificate is needed if Listen has a /tls/ws address, such as "/ip4/0.0.0.0/tcp/443/tls/ws". Dialing WebSocket
	// addresses needs no setting.
	Certificate Certificate
}
