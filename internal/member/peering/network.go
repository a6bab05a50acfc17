// Package peering derives a p2p.Host configuration, and the addresses for a member card, from a member's settings and
// this machine's addresses. It can also run a standalone host as a [Relay].
package peering

import (
	"fmt"
	"io"
	"net"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/transport"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/frostfed/frostfed/internal/base/errno"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
)

const (
	// DefaultPort is the TCP port a member listens on by default.
	DefaultPort = 9470

	agent = "frostfed"
)

// Network describes how a member connects to the other members.
type Network struct {
	p2p.Peering
	Host host.Host // the application's own host, used instead of Listen
	Overrides
}

// Overrides contains network settings that are only used by this module's tests. They're part of
// member.Overrides.
type Overrides struct {
	// Transport, if not nil, replaces TCP and WebSocket.
	Transport func(transport.Upgrader, network.ResourceManager) (transport.Transport, error)

	// Neighbors, if not empty, lists the only nodes to connect to; see [Neighbors].
	Neighbors []string
}

func (n Network) listenAddrs() []string {
	if n.Listen != nil || n.Host != nil || n.Proxy.IsSet() {
		return n.Listen
	}
	return ListenOn(DefaultPort)
}

// ListenOn returns the multiaddrs for listening on a TCP port on all interfaces.
func ListenOn(port uint16) []string {
	return []string{fmt.Sprintf("/ip4/0.0.0.0/tcp/%d", port), fmt.Sprintf("/ip6/::/tcp/%d", port)}
}

// ownAddrs returns the member's current or planned listen addresses.
func (n Network) ownAddrs() ([]ma.Multiaddr, error) {
	if n.Host != nil {
		return n.Host.Addrs(), nil
	}
	return ParseAddrs(n.listenAddrs())
}

// Check reports configuration errors that would prevent the node self from running on any machine. It has no side
// effects.
func (n Network) Check(self protocols.NodeID) error {
	cfg := p2p.Config{Peering: n.Peering, Host: n.Host}
	if n.Host == nil {
		listen, _ := ParseAddrs(n.Listen) // cfg.Check reports a malformed address
		cfg.QUIC = n.QUIC || slices.ContainsFunc(listen, isQUIC)
		return cfg.Check(peer.ID(self))
	}

	// The application's host publishes its own addresses, so Announce only applies to the card.
	cfg.Announce = nil
	return cfg.Check(peer.ID(self))
}

// CheckPresent rejects an address for a new card if this machine doesn't have it, since it's probably a typo. If
// Announce is set, the card uses those addresses instead, so it's still possible to prepare a directory for another
// machine.
func (n Network) CheckPresent() error {
	if len(n.Announce) > 0 {
		return nil
	}

	listen, _ := ParseAddrs(n.Listen) // Check reports a malformed address.
	for _, a := range listen {
		if manet.IsIPUnspecified(a) || manet.IsIPLoopback(a) {
			continue
		}
		if err := tryListen(a); errno.IsUnavailable(err) {
			return fmt.Errorf("%w: %w", p2p.ErrAddress, err)
		}
	}
	return nil
}

// HostConfig returns the parts of a host configuration that are determined by n.
func (n Network) HostConfig(identity []byte) (p2p.Config, error) {
	key, err := crypto.UnmarshalEd25519PrivateKey(identity)
	if err != nil {
		return p2p.Config{}, fmt.Errorf("load identity key: %w", err)
	}
	own, err := n.ownAddrs()
	if err != nil {
		return p2p.Config{}, err
	}

	cfg := p2p.Config{
		Identity:      key,
		Agent:         agent,
		Peering:       n.Peering,
		AllowLoopback: len(own) > 0 && !slices.ContainsFunc(own, isNotLoopback) && !n.hasReverseProxy(),
	}
	if n.Host != nil {
		cfg.Host = n.Host
		cfg.Announce = nil // That host publishes its own addresses, so Announce only applies to the card.
		return cfg, nil
	}
	cfg.QUIC = n.QUIC || slices.ContainsFunc(own, isQUIC)
	cfg.Transport = n.Transport
	cfg.Listen, err = listenable(own)
	return cfg, err
}

// hasReverseProxy reports whether the member announces a non-loopback WebSocket address. If it does, listening only on
// loopback doesn't imply that the whole federation runs on this machine.
func (n Network) hasReverseProxy() bool {
	announced, _ := ParseAddrs(n.Announce) // package p2p reports a malformed address
	return slices.ContainsFunc(announced, func(a ma.Multiaddr) bool { return p2p.IsWebSocket(a) && isNotLoopback(a) })
}

// Neighbors resolves a list of founder names and peer ID strings to peer IDs. It returns nil for an empty list. Errors
// are combined with hint.Join.
func Neighbors(charter *membership.Charter, names []string) ([]peer.ID, error) {
	var ids []peer.ID
	var problems []error
	for _, name := range names {
		if i := slices.IndexFunc(charter.Founders, func(c *membership.Card) bool { return c.Name == name }); i >= 0 {
			ids = append(ids, peer.ID(charter.Founders[i].NodeID()))
		} else if id, err := peer.Decode(name); err == nil {
			ids = append(ids, id)
		} else {
			problems = append(problems, fmt.Errorf("neighbors: %q is neither a founder's name nor a peer ID", name))
		}
	}
	return ids, hint.Join(problems...)
}

func isQUIC(a ma.Multiaddr) bool        { return strings.HasSuffix(a.String(), "/quic-v1") }
func isNotLoopback(a ma.Multiaddr) bool { return !manet.IsIPLoopback(a) }

// listenable checks that the addresses aren't in use by another process, because libp2p would share a port with any
// other libp2p process. It skips a wildcard address if the machine doesn't support that IP version, as long as another
// address remains.
func listenable(addrs []ma.Multiaddr) ([]string, error) {
	var usable []string
	var familyErr error
	for _, a := range addrs {
		err := tryListen(a)
		isUnavailable := errno.IsUnavailable(err)
		switch {
		case err == nil:
			usable = append(usable, a.String())
		case isUnavailable && manet.IsIPUnspecified(a):
			familyErr = fmt.Errorf("listen on %s: %w", a, err)
		default:
			return nil, fmt.Errorf("listen on %s: %w", a, err)
		}
	}

	if len(usable) == 0 {
		return nil, familyErr
	}
	return usable, nil
}

func tryListen(a ma.Multiaddr) error {
	network, address, err := manet.DialArgs(a)
	if err != nil {
		return err
	}

	var listener io.Closer
	if strings.HasPrefix(network, "udp") {
		listener, err = net.ListenPacket(network, address)
	} else {
		listener, err = net.Listen(network, address)
	}
	if err != nil {
		return errno.ExplainListen(err)
	}
	return listener.Close()
}

// CardAddrs returns the addresses for the member's card: Announce if it's set, or else the most widely reachable
// addresses that the member will listen on. The list is empty if the OS chooses the port or the member uses a proxy.
func (n Network) CardAddrs() ([]string, error) {
	if n.Proxy.IsSet() {
		return nil, nil
	}

	addrs, err := ParseAddrs(n.Announce)
	if err != nil {
		return nil, err
	}
	if len(addrs) > membership.MaxCardAddrs {
		return nil, hint.Add(fmt.Errorf("announce has %d addresses, but a card only holds %d",
			len(addrs), membership.MaxCardAddrs), "remove some of them")
	}
	if len(addrs) == 0 {
		own, err := n.ownAddrs()
		if err != nil {
			return nil, err
		}
		if addrs, err = MachineAddrs(own); err != nil {
			return nil, err
		}
	}
	return xslices.Map(addrs[:min(len(addrs), membership.MaxCardAddrs)], ma.Multiaddr.String), nil
}

// MachineAddrs expands wildcards to this machine's addresses and sorts the result, most widely reachable first.
// Loopback and link-local addresses are only kept if there are no others.
func MachineAddrs(listen []ma.Multiaddr) ([]ma.Multiaddr, error) {
	var addrs []ma.Multiaddr
	for _, a := range listen {
		switch {
		case strings.Contains(a.String()+"/", "p/0/"):
			// With /tcp/0 or /udp/0, the OS chooses the port, so the address isn't known yet.
		case manet.IsIPUnspecified(a):
			interfaces, err := manet.InterfaceMultiaddrs()
			if err != nil {
				return nil, hint.Add(fmt.Errorf("list network interfaces: %w", err),
					"listen on a specific IP address, or let this process list interfaces (AF_NETLINK on Linux)")
			}
			resolved, _ := manet.ResolveUnspecifiedAddress(a, interfaces) // fails if that IP version is unavailable
			addrs = append(addrs, resolved...)
		default:
			addrs = append(addrs, a)
		}
	}

	const (
		public = iota
		outbound
		private
		local
	)
	source := SourceFor(net.IPv4(192, 0, 2, 1)) // any address covered by the default route
	rank := func(a ma.Multiaddr) int {
		ip, _ := manet.ToIP(a) // If there's no IP, this is nil, which doesn't count as local.
		switch {
		case manet.IsPublicAddr(a):
			return public
		case ip.IsLoopback() || ip.IsLinkLocalUnicast():
			return local
		case ip.Equal(source):
			return outbound
		}
		return private
	}

	slices.SortStableFunc(addrs, func(a, b ma.Multiaddr) int { return rank(a) - rank(b) })
	if i := slices.IndexFunc(addrs, func(a ma.Multiaddr) bool { return rank(a) == local }); i > 0 {
		addrs = addrs[:i]
	}
	return addrs, nil
}

// SourceFor returns the source address this machine would use to reach a destination, or nil. It doesn't send any
// packets.
func SourceFor(destination net.IP) net.IP {
	conn, err := net.DialUDP("udp", nil, &net.UDPAddr{IP: destination, Port: 9})
	if err != nil {
		return nil
	}
	defer func() { _ = conn.Close() }() // nothing was written
	return conn.LocalAddr().(*net.UDPAddr).IP
}

// ParseAddrs parses multiaddrs. Errors wrap p2p.ErrAddress.
func ParseAddrs(texts []string) ([]ma.Multiaddr, error) {
	addrs := make([]ma.Multiaddr, len(texts))
	for i, text := range texts {
		var err error
		if addrs[i], err = ma.NewMultiaddr(text); err != nil {
			return nil, fmt.Errorf("%w: %w", p2p.ErrAddress, err)
		}
	}
	return addrs, nil
}
