package rpc

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/frostfed/frostfed/internal/base/blocking"
	"github.com/frostfed/frostfed/internal/base/textfile"
)

const (
	// dialTimeout is short so that a wrong address fails quickly. The node normally runs on the same machine or
	// network.
	dialTimeout = 3 * time.Second

	// connectionLifetime is how long connections are reused. Members poll so often that their connections are never
	// idle for long, so without this limit, they'd keep using the old address after the node's DNS record changed.
	connectionLifetime = 5 * time.Minute

	maxCertFile = 1 << 20 // fits a system's whole bundle of roots
)

// connections is an HTTP client and its pool of connections to the node.
type connections struct {
	*http.Client
	opened time.Time
	cert   []byte // contents of CertFile when the client was created
}

// dialFunc opens a TCP connection, resolving the host name each time.
type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// connections returns the HTTP client for the next request. If the current client is older than connectionLifetime or
// the certificate file has changed, it creates a new one and discards cached information about the node.
func (c *Client) connections(ctx context.Context) (*http.Client, error) {
	var cert []byte
	if c.cfg.CertFile != "" {
		var err error
		read := func() ([]byte, error) { return textfile.Read(c.cfg.CertFile, maxCertFile) }
		cert, err = blocking.Call(ctx, &c.files, read)
		if err != nil {
			return nil, fmt.Errorf("read node certificate: %w", err)
		}
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.http.Client != nil && bytes.Equal(cert, c.http.cert) && time.Since(c.http.opened) < connectionLifetime {
		return c.http.Client, nil
	}

	transport := &http.Transport{
		// No proxy: the node is local or reached over a private link.
		DialContext:            c.dial,
		TLSHandshakeTimeout:    dialTimeout,
		MaxIdleConnsPerHost:    4,
		MaxResponseHeaderBytes: maxHTTPHeader,
		IdleConnTimeout:        20 * time.Second, // below Core's -rpcservertimeout of 30 s
	}
	if c.cfg.CertFile != "" {
		roots, err := parseRoots(c.cfg.CertFile, cert)
		if err != nil {
			return nil, err
		}
		transport.TLSClientConfig = &tls.Config{
			RootCAs:    roots,
			MinVersion: tls.VersionTLS12,
			// btcd closes the connection after each response, so session resumption saves time.
			ClientSessionCache: tls.NewLRUClientSessionCache(1),
		}
	}

	if c.http.Client != nil {
		c.forgetLocked()
	}
	client := &http.Client{
		Transport: transport,
		// A redirect would send the credentials elsewhere.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	c.http = connections{Client: client, opened: time.Now(), cert: cert}
	return client, nil
}

// CheckCertFile returns the error that New would return for a nonempty Config.CertFile.
func CheckCertFile(path string) error {
	cert, err := textfile.Read(path, maxCertFile)
	if err != nil {
		return fmt.Errorf("read node certificate: %w", err)
	}
	_, err = parseRoots(path, cert)
	return err
}

func parseRoots(path string, cert []byte) (*x509.CertPool, error) {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(cert) {
		return nil, fmt.Errorf("read node certificate: %s does not contain a PEM certificate", path)
	}
	return roots, nil
}

// forget makes the next call reconnect, identify the node and recheck its permissions. It's called after a failure,
// since the URL may now point to a different node, or the node may have a new IP address.
func (c *Client) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forgetLocked()
}

func (c *Client) forgetLocked() {
	c.node = nil
	c.allowedMethods = 0
	c.http.CloseIdleConnections()
}

// Close drops idle connections. The client remains usable.
func (c *Client) Close() error {
	c.forget()
	return nil
}
