package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"

	"github.com/frostfed/frostfed/internal/base/textfile"
)

// Errors returned by [New].
var (
	ErrAddress     = errors.New("address must be an absolute socket path or a URL with only a scheme and host")
	ErrPlainHTTP   = errors.New("TLS is required: an eavesdropper, or another user on the port, could steal the token")
	ErrCertificate = errors.New("no certificate found in file")
)

var errTarget = errors.New("specify either the member's data directory or its address")

// A Target specifies the address of a member's API and the credentials to use. Set exactly one of Dir and Address.
type Target struct {
	// Dir is the member's data directory, which contains the operator socket.
	Dir string

	// Address is the absolute path of a Unix socket, or a URL such as "https://192.0.2.1:9472".
	Address string

	// Token is required if Address is a URL. On the operator socket, it limits the caller to the token's access level.
	Token string

	// CertFile is a PEM file containing the only certificates to trust, such as a copy of the member's api.crt. If it's
	// empty, the system roots are used.
	CertFile string
}

// maxCalls is lower than the member's limit on concurrent calls per token. The margin covers calls that have finished
// on the client but not yet on the server.
const maxCalls = 100

// httpClient returns the HTTP client and base URL for the target.
func (t Target) httpClient() (*http.Client, string, error) {
	transport, base, err := t.transport()
	if err != nil {
		return nil, "", err
	}
	transport.MaxConnsPerHost = maxCalls

	if t.CertFile != "" {
		file, err := textfile.ReadPEM(t.CertFile)
		if err != nil {
			return nil, "", fmt.Errorf("read certificate: %w", err)
		}
		trusted := x509.NewCertPool()
		if !trusted.AppendCertsFromPEM(file) {
			return nil, "", fmt.Errorf("%s: %w", t.CertFile, ErrCertificate)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: trusted}
	}

	c := &http.Client{
		Transport: bearer{RoundTripper: transport, token: t.Token},
		// The transport adds the token to every request, so following a redirect would leak it to another server.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return c, base, nil
}

// transport returns the HTTP transport and base URL for the target.
func (t Target) transport() (*http.Transport, string, error) {
	hasDir := t.Dir != ""
	hasAddress := t.Address != ""
	if hasDir == hasAddress {
		return nil, "", errTarget
	}

	if hasDir {
		return socketTransport(filepath.Join(t.Dir, SocketName)), socketURL, nil
	}
	if filepath.IsAbs(t.Address) {
		return socketTransport(t.Address), socketURL, nil
	}

	if err := t.checkURL(); err != nil {
		return nil, "", err
	}
	return &http.Transport{DisableKeepAlives: true}, t.Address, nil
}

// checkURL requires a URL with nothing but a scheme and host, and only allows plain HTTP to this machine and without a
// token. Errors omit the address in case it contains a secret.
func (t Target) checkURL() error {
	u, err := url.Parse(t.Address)
	if err != nil {
		return ErrAddress
	}

	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	hasExtras := u.User != nil || strings.ContainsAny(t.Address, "?#") || strings.Trim(u.Path, "/") != ""
	if !isHTTP || u.Hostname() == "" || hasExtras {
		return ErrAddress
	}

	isLocal := u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()
	if u.Scheme == "http" && (t.Token != "" || !isLocal) {
		return ErrPlainHTTP
	}
	return nil
}

// socketURL is the base URL for calls over a Unix socket.
const socketURL = "http://frostfed"

func socketTransport(path string) *http.Transport {
	return &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", path)
		},
	}
}

// bearer adds a bearer token to each request.
type bearer struct {
	http.RoundTripper
	token string
}

func (b bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	if b.token != "" {
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", "Bearer "+b.token)
	}
	return b.RoundTripper.RoundTrip(r)
}
