package p2p

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	gorilla "github.com/gorilla/websocket"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/transport"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	"github.com/libp2p/go-libp2p/p2p/transport/websocket"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/hint"
)

// WebSocket is for firewalls that pass only web traffic. It carries the same bytes as a TCP connection, so Noise
// authenticates and encrypts end to end. The TLS of /tls/ws only satisfies the firewall, and may end at a reverse
// proxy.

const (
	maxHTTPHeader = 8 << 10          // bytes of a request to upgrade; net/http would let a stranger send 1 MiB
	httpTimeout   = 15 * time.Second // for a request that is no upgrade

	// webSocketDelay is the head start of a peer's other addresses. A peer that is dialed over WebSocket sees no port
	// of ours at which a hole could be punched.
	webSocketDelay = 500 * time.Millisecond

	// certificateMaxAge is the time after which a listener reads its certificate again.
	certificateMaxAge = time.Minute
)

// IsWebSocket reports whether a is a host and a TCP port followed by /ws, /wss or /tls/ws.
func IsWebSocket(a ma.Multiaddr) bool { return kindOf(a) == kindWS || kindOf(a) == kindWSS }

// NeedsCertificate reports whether listening on the multiaddr text needs a [Certificate].
func NeedsCertificate(text string) bool {
	a, err := ma.NewMultiaddr(text)
	return err == nil && kindOf(a) == kindWSS
}

// A Certificate names the PEM files with which a node listens on /tls/ws addresses. The node notices within a minute
// that the files have been renewed. The zero value means no certificate.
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
	cert, err := tls.LoadX509KeyPair(c.CertFile, c.KeyFile)
	if err != nil {
		return nil, hint.Add(fmt.Errorf("load the certificate for WebSocket: %w", err),
			"give the whole paths of the certificate chain and of its private key, both in PEM")
	}
	return &cert, nil
}

// serverConfig loads the certificate, and returns a configuration that loads it again when it is older than maxAge.
func (c Certificate) serverConfig(maxAge time.Duration) (*tls.Config, error) {
	cert, err := c.load()
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex
	loaded := time.Now()
	return &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(loaded) >= maxAge {
			loaded = time.Now()
			if renewed, err := c.load(); err == nil { // during a renewal, the two files may not match
				cert = renewed
			}
		}
		return cert, nil
	}}, nil
}

func (cfg Config) newWebSocket(up transport.Upgrader, limits network.ResourceManager) (transport.Transport, error) {
	opts := []websocket.Option{
		websocket.WithTLSClientConfig(&tls.Config{RootCAs: cfg.roots}),
		websocket.WithHTTPHandler(http.NotFoundHandler()), // libp2p applies the next option only with a handler
		websocket.WithHTTPServerConfig(func(s *http.Server) {
			s.MaxHeaderBytes, s.ReadTimeout, s.WriteTimeout = maxHTTPHeader, httpTimeout, httpTimeout
			s.HTTP2 = &http.HTTP2Config{MaxConcurrentStreams: 1, MaxReadFrameSize: 16 << 10}
			s.SetKeepAlivesEnabled(false)
		}),
	}
	if cfg.Certificate != (Certificate{}) {
		server, err := cfg.Certificate.serverConfig(certificateMaxAge)
		if err != nil {
			return nil, err
		}
		opts = append(opts, websocket.WithTLSConfig(server))
	}
	return websocket.New(up, limits, nil, opts...)
}

// rankDials is libp2p's order of dials, but with WebSocket last. libp2p prefers low ports, and so port 443.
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

// dialWebSocket opens a WebSocket to the address to, whose host and port are hostPort, over a connection from dial.
func dialWebSocket(
	ctx context.Context, to ma.Multiaddr, hostPort string, dial func(context.Context, string, string) (net.Conn, error),
) (net.Conn, error) {
	target := url.URL{Scheme: "ws", Host: hostPort}
	if kindOf(to) == kindWSS {
		target.Scheme = "wss"
	}
	if name, err := to.ValueForProtocol(ma.P_SNI); err == nil {
		target.Host = net.JoinHostPort(name, target.Port())
	}
	raw, _, err := (&gorilla.Dialer{NetDialContext: dial}).DialContext(ctx, target.String(), nil)
	if err != nil {
		return nil, err
	}
	return webSocketConn{&websocket.Conn{Conn: raw, DefaultMessageType: gorilla.BinaryMessage}}, nil
}

// webSocketConn is libp2p's stream of bytes over WebSocket messages. Its own Close works only for connections that
// libp2p has made.
type webSocketConn struct{ *websocket.Conn }

func (c webSocketConn) Close() error { return c.NetConn().Close() }
