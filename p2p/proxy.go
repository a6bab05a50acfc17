package p2p

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	gorilla "github.com/gorilla/websocket"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/transport"
	ma "github.com/multiformats/go-multiaddr"
	madns "github.com/multiformats/go-multiaddr-dns"
	manet "github.com/multiformats/go-multiaddr/net"
	"golang.org/x/net/proxy"

	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/redact"
	"github.com/frostfed/frostfed/internal/base/textfile"
)

// A host with a proxy hides its address by construction. The proxy is its only transport, so it has no socket with
// which to dial directly, listen or learn its own address. Its resolver rejects every name.

// ErrProxy means that Config.Proxy is malformed, or that another setting would bypass the proxy.
var ErrProxy = errors.New("cannot use the proxy")

// maxPasswordFile is the maximum size of Proxy.PasswordFile, in bytes.
const maxPasswordFile = 4 << 10

// A Proxy is a SOCKS5 server, such as Tor, through which a node makes all its connections. The zero value means no
// proxy.
type Proxy struct {
	// Address is an IP address and port, such as "127.0.0.1:9050". Hostnames are rejected because they would require a
	// DNS lookup.
	Address string

	// User and PasswordFile are the credentials, if the proxy requires them. The password is the file's first line.
	User, PasswordFile string
}

// IsSet reports whether p differs from the zero value.
func (p Proxy) IsSet() bool { return p != Proxy{} }

// Check returns an error if p is malformed or its password can't be read. The error never includes Address, in case
// someone put a password in it.
func (p Proxy) Check() error {
	if !p.IsSet() {
		return nil
	}
	_, err := p.dialer()
	return err
}

// checkFields is the part of [Proxy.Check] that doesn't read files.
func (p Proxy) checkFields() error {
	if addr, err := netip.ParseAddrPort(p.Address); err != nil || addr.Port() == 0 {
		return hint.Add(fmt.Errorf("%w: address must be an IP address and port", ErrProxy),
			"use the form 127.0.0.1:9050, without socks5://; put credentials in the proxy's user and password file")
	}
	if (p.User == "") != (p.PasswordFile == "") {
		return hint.Add(fmt.Errorf("%w: user and password file must be set together", ErrProxy),
			"set both or neither")
	}
	return nil
}

func (p Proxy) dialer() (proxy.ContextDialer, error) {
	if err := p.checkFields(); err != nil {
		return nil, err
	}

	var login *proxy.Auth
	if p.User != "" {
		text, err := textfile.Read(p.PasswordFile, maxPasswordFile)
		if err != nil {
			return nil, hint.Add(fmt.Errorf("%w: read password: %w", ErrProxy, redact.Path(err)),
				"specify the full path to a file with the password on its first line")
		}
		line, _, _ := strings.Cut(string(text), "\n")
		login = &proxy.Auth{User: p.User, Password: strings.TrimSuffix(line, "\r")}
	}

	dialer, err := proxy.SOCKS5("tcp", p.Address, login, proxy.Direct)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrProxy, err)
	}
	return dialer.(proxy.ContextDialer), nil
}

// checkProxy rejects settings that would reveal the address Config.Proxy is meant to hide.
func checkProxy(cfg Config) error {
	if !cfg.Proxy.IsSet() {
		return nil
	}

	var conflict string
	switch {
	case cfg.Host != nil:
		conflict = "the application's own host"
	case len(cfg.Listen)+len(cfg.Announce) > 0:
		conflict = "listen or announce addresses"
	case cfg.QUIC:
		conflict = "QUIC"
	case cfg.PortMapping:
		conflict = "port mapping"
	case cfg.Reachability == ReachPublic:
		conflict = "public reachability"
	case slices.ContainsFunc(cfg.Seeds, NeedsDNS):
		conflict = "a /dnsaddr seed node, which requires a DNS lookup"
	default:
		return cfg.Proxy.checkFields()
	}
	return hint.Add(fmt.Errorf("%w together with %s", ErrProxy, conflict), "remove one of the two settings")
}

// NeedsDNS reports whether text is a /dnsaddr multiaddr. These can't be resolved through a proxy, because SOCKS5
// doesn't support TXT lookups.
func NeedsDNS(text string) bool { return strings.HasPrefix(text, "/dnsaddr/") }

// nameResolver returns the resolver for names in multiaddrs.
func (cfg Config) nameResolver() *madns.Resolver {
	switch {
	case cfg.Proxy.IsSet():
		refusing, _ := madns.NewResolver(madns.WithDefaultResolver(noDNS{})) // this option cannot fail
		return refusing
	case cfg.resolver != nil:
		return cfg.resolver
	}
	return madns.DefaultResolver
}

// noDNS is a resolver that fails without sending a query.
type noDNS struct{}

var errNoDNS = errors.New("DNS lookups are disabled when using a proxy")

func (noDNS) LookupIPAddr(context.Context, string) ([]net.IPAddr, error) { return nil, errNoDNS }
func (noDNS) LookupTXT(context.Context, string) ([]string, error)        { return nil, errNoDNS }

// proxyTransport dials TCP and WebSocket addresses through a SOCKS5 proxy, leaving hostnames for the proxy to resolve.
// We can't use libp2p's transports: its TCP transport doesn't accept hostnames and reports the proxy's address as the
// peer's, and its WebSocket transport doesn't support a custom dialer.
type proxyTransport struct {
	socks    proxy.ContextDialer
	upgrader transport.Upgrader
	limits   network.ResourceManager
}

var _ transport.SkipResolver = (*proxyTransport)(nil)

func (p Proxy) newTransport(up transport.Upgrader, limits network.ResourceManager) (transport.Transport, error) {
	socks, err := p.dialer()
	if err != nil {
		return nil, err
	}
	return &proxyTransport{socks: socks, upgrader: up, limits: limits}, nil
}

// CanDial implements transport.Transport.
func (*proxyTransport) CanDial(a ma.Multiaddr) bool {
	kind := kindOf(a)
	return kind == kindTCP || kind == kindWS || kind == kindWSS
}

// SkipResolve implements transport.SkipResolver.
func (*proxyTransport) SkipResolve(context.Context, ma.Multiaddr) bool { return true }

// Protocols implements transport.Transport.
func (*proxyTransport) Protocols() []int { return []int{ma.P_TCP, ma.P_WS, ma.P_WSS} }

// Proxy implements transport.Transport. It returns false because libp2p uses "proxy" to mean a relay transport.
func (*proxyTransport) Proxy() bool { return false }

// Listen implements transport.Transport.
func (*proxyTransport) Listen(ma.Multiaddr) (transport.Listener, error) {
	return nil, fmt.Errorf("%w to listen", ErrProxy)
}

// Dial implements transport.Transport.
func (t *proxyTransport) Dial(ctx context.Context, to ma.Multiaddr, id peer.ID) (transport.CapableConn, error) {
	return dialAndUpgrade(ctx, t, t.upgrader, t.limits, to, id, func() (net.Conn, error) { return t.connect(ctx, to) })
}

func (t *proxyTransport) connect(ctx context.Context, to ma.Multiaddr) (net.Conn, error) {
	if IsWebSocket(to) {
		return dialWebSocket(ctx, gorilla.Dialer{NetDialContext: t.socks.DialContext}, to)
	}
	_, hostPort, err := manet.DialArgs(to)
	if err != nil {
		return nil, err
	}
	return t.socks.DialContext(ctx, "tcp", hostPort)
}

// dialAndUpgrade implements Dial for a transport that gets its sockets from connect.
func dialAndUpgrade(
	ctx context.Context, t transport.Transport, up transport.Upgrader, limits network.ResourceManager,
	to ma.Multiaddr, id peer.ID, connect func() (net.Conn, error),
) (transport.CapableConn, error) {
	scope, err := limits.OpenConnection(network.DirOutbound, true, to) // uses a file descriptor
	if err != nil {
		return nil, err
	}
	if err := scope.SetPeer(id); err != nil {
		scope.Done()
		return nil, err
	}

	conn, err := connect()
	if err != nil {
		scope.Done()
		return nil, err
	}
	return up.Upgrade(ctx, t, dialedConn{conn, to}, network.DirOutbound, id, scope)
}

// A dialedConn reports the peer's address to libp2p instead of the proxy's, and hides the local address.
type dialedConn struct {
	net.Conn
	remote ma.Multiaddr
}

func (dialedConn) LocalMultiaddr() ma.Multiaddr    { return ma.StringCast("/ip4/0.0.0.0/tcp/0") }
func (c dialedConn) RemoteMultiaddr() ma.Multiaddr { return c.remote }
