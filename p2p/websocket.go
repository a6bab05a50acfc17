package p2p

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	gorilla "github.com/gorilla/websocket"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/transport"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	"github.com/libp2p/go-libp2p/p2p/transport/websocket"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/frostfed/frostfed/internal/base/blocking"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/textfile"
)

// WebSocket is for getting through firewalls that only allow web traffic. It carries the same bytes as a TCP
// connection, so Noise still provides end-to-end authentication and encryption. The TLS in /tls/ws is only there to
// satisfy the firewall, and may be terminated by a reverse proxy.

const (
	maxHTTPHeader = 8 << 10          // maximum upgrade request size; net/http would allow 1 MiB
	httpTimeout   = 15 * time.Second // timeout for non-upgrade requests

	// maxUpgradeAnswer is the most bytes a server may send before the WebSocket is open, including its certificates.
	maxUpgradeAnswer = 128 << 10

	// webSocketDelay is the head start given to a peer's other addresses. They're preferred because a WebSocket
	// connection doesn't let the peer observe a port that's usable for hole punching.
	webSocketDelay = 500 * time.Millisecond

	// certificateMaxAge is how long a listener caches its certificate before reloading it.
	certificateMaxAge = time.Minute
)

// IsWebSocket reports whether a is a host and a TCP port followed by /ws, /wss or /tls/ws.
func IsWebSocket(a ma.Multiaddr) bool { return kindOf(a) == kindWS || kindOf(a) == kindWSS }

// NeedsCertificate reports whether text is a multiaddr that requires a [Certificate] to listen on.
func NeedsCertificate(text string) bool {
	a, err := ma.NewMultiaddr(text)
	return err == nil && kindOf(a) == kindWSS
}

// A Certificate specifies the PEM files used to listen on /tls/ws addresses. The node picks up renewed files within a
// minute. The zero value means no certificate.
type Certificate struct{ CertFile, KeyFile string }

// Check returns an error if c is not the zero value and cannot be loaded.
func (c Certificate) Check() error {
	if c == (Certificate{}) {
		return nil
	}
	_, err := c.load()
	return err
}

func (c Certificate) load() (*tls.Certificate, error) {
	cert, err := textfile.ReadKeyPair(c.CertFile, c.KeyFile)
	if err != nil {
		return nil, hint.Add(fmt.Errorf("load WebSocket certificate: %w", err),
			"specify the full paths to the certificate chain and private key, both in PEM format")
	}
	return &cert, nil
}

// serverConfig loads the certificate and returns a TLS config that reloads it once it's older than maxAge.
func (c Certificate) serverConfig(maxAge time.Duration, log *slog.Logger) (*tls.Config, error) {
	cert, err := c.load()
	if err != nil {
		return nil, err
	}

	var mu sync.Mutex
	var reloads blocking.Queue
	loaded := time.Now()
	return &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(loaded) < maxAge {
			return cert, nil
		}

		loaded = time.Now()
		renewed, err := blocking.Call(context.Background(), &reloads, c.load)
		if err != nil { // During a renewal, the two files may briefly not match.
			log.Warn("failed to reload the WebSocket certificate; still using the previous one",
				"certificate", c.CertFile, "err", err,
				"hint", "check that the certificate and key are readable and match")
			return cert, nil
		}
		cert = renewed
		return cert, nil
	}}, nil
}

func (cfg Config) newWebSocket(up transport.Upgrader, limits network.ResourceManager) (transport.Transport, error) {
	opts := []websocket.Option{
		websocket.WithHTTPHandler(http.NotFoundHandler()), // libp2p applies the next option only with a handler
		websocket.WithHTTPServerConfig(func(s *http.Server) {
			s.MaxHeaderBytes = maxHTTPHeader
			s.ReadTimeout = httpTimeout
			s.WriteTimeout = httpTimeout
			s.HTTP2 = &http.HTTP2Config{MaxConcurrentStreams: 1, MaxReadFrameSize: 16 << 10}
			s.SetKeepAlivesEnabled(false)
		}),
	}
	if cfg.Certificate != (Certificate{}) {
		log := cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
		server, err := cfg.Certificate.serverConfig(certificateMaxAge, log)
		if err != nil {
			return nil, err
		}
		opts = append(opts, websocket.WithTLSConfig(server))
	}

	listening, err := websocket.New(up, limits, nil, opts...)
	if err != nil {
		return nil, err
	}
	dialer := gorilla.Dialer{
		NetDialContext:  new(net.Dialer).DialContext,
		Proxy:           http.ProxyFromEnvironment,
		TLSClientConfig: &tls.Config{RootCAs: cfg.roots},
	}
	return &webSocketTransport{WebsocketTransport: listening, dialer: dialer, upgrader: up, limits: limits}, nil
}

// webSocketTransport is libp2p's transport, except that it dials with dialWebSocket. libp2p would buffer an HTTP
// response of any size, and any DHT server can get this node to dial a WebSocket address.
type webSocketTransport struct {
	*websocket.WebsocketTransport
	dialer   gorilla.Dialer
	upgrader transport.Upgrader
	limits   network.ResourceManager
}

// Dial implements transport.Transport.
func (t *webSocketTransport) Dial(ctx context.Context, to ma.Multiaddr, id peer.ID) (transport.CapableConn, error) {
	connect := func() (net.Conn, error) { return dialWebSocket(ctx, t.dialer, to) }
	conn, err := dialAndUpgrade(ctx, t, t.upgrader, t.limits, to, id, connect)
	if err != nil {
		return nil, err
	}
	return overWebSocket{conn}, nil
}

// overWebSocket reports its transport to libp2p's metrics, as libp2p's own WebSocket connections do.
type overWebSocket struct{ transport.CapableConn }

// ConnState implements network.ConnSecurity.
func (c overWebSocket) ConnState() network.ConnectionState {
	state := c.CapableConn.ConnState()
	state.Transport = "websocket"
	return state
}

// rankDials uses libp2p's dial order but puts WebSocket last. libp2p prefers low ports, which would favor port 443.
func rankDials(addrs []ma.Multiaddr) []network.AddrDelay {
	ranked := swarm.DefaultDialRanker(slices.DeleteFunc(slices.Clone(addrs), IsWebSocket))
	var headStart time.Duration
	if len(ranked) > 0 {
		headStart = webSocketDelay
	}
	for _, a := range swarm.DefaultDialRanker(ma.FilterAddrs(addrs, IsWebSocket)) {
		ranked = append(ranked, network.AddrDelay{Addr: a.Addr, Delay: headStart + a.Delay})
	}
	return ranked
}

// dialWebSocket opens a WebSocket to the given address. dialer.NetDialContext must be set.
func dialWebSocket(ctx context.Context, dialer gorilla.Dialer, to ma.Multiaddr) (net.Conn, error) {
	_, hostPort, err := manet.DialArgs(to)
	if err != nil {
		return nil, err
	}
	target := url.URL{Scheme: "ws", Host: hostPort}
	if kindOf(to) == kindWSS {
		target.Scheme = "wss"
	}
	if name, err := to.ValueForProtocol(ma.P_SNI); err == nil {
		target.Host = net.JoinHostPort(name, target.Port())
	}

	socket := &upgradingConn{left: maxUpgradeAnswer}
	dial := dialer.NetDialContext
	dialer.NetDialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == target.Host { // any other address belongs to an HTTP proxy
			address = hostPort
		}
		var err error
		socket.Conn, err = dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return socket, nil
	}

	raw, _, err := dialer.DialContext(ctx, target.String(), nil)
	if err != nil {
		return nil, err
	}
	socket.isUpgraded = true
	return webSocketConn{&websocket.Conn{Conn: raw, DefaultMessageType: gorilla.BinaryMessage}}, nil
}

var errUpgradeAnswer = errors.New("the response to the WebSocket upgrade request is too long")

// An upgradingConn limits how many bytes can be read before the WebSocket upgrade completes.
type upgradingConn struct {
	net.Conn
	left       int  // bytes that may still be read before the upgrade
	isUpgraded bool // set by dialWebSocket before it returns the connection
}

func (c *upgradingConn) Read(b []byte) (int, error) {
	if c.isUpgraded {
		return c.Conn.Read(b)
	}
	if c.left == 0 {
		return 0, errUpgradeAnswer
	}
	n, err := c.Conn.Read(b[:min(len(b), c.left)])
	c.left -= n
	return n, err
}

// webSocketConn wraps libp2p's byte stream over WebSocket messages, whose Close method only works on connections
// created by libp2p.
type webSocketConn struct{ *websocket.Conn }

func (c webSocketConn) Close() error { return c.NetConn().Close() }
