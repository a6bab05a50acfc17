// Package client calls the API of a member from Go. The methods are those of api/v1/frostfedv1connect.
package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/internal/hint"
)

// Socket returns a client of the member that listens on a unix socket: frostfed.sock in its data
// folder, with all rights, or read.sock. It connects with each call, so there is nothing to close,
// and a member that does not run shows as the error of the first call.
func Socket(path string) frostfedv1connect.MemberServiceClient {
	return frostfedv1connect.NewMemberServiceClient(&http.Client{Transport: socketTransport(path)}, socketURL)
}

const socketURL = "http://frostfed"

func socketTransport(path string) *http.Transport {
	var dialer net.Dialer
	return &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return dialer.DialContext(ctx, "unix", path)
		},
	}
}

// Errors of Dial.
var (
	ErrAddress = hint.New("this is no address of an API", "give the path of a socket, or e.g. https://192.0.2.1:9472")
	errPlain   = hint.New("without TLS anybody on the way could read the token", "use https://, or forward the port to this machine with ssh -L")
	errNoPEM   = hint.New("this file holds no certificate", "copy api.crt from the member's data folder")
)

// Target is an API that a client calls.
type Target struct {
	Address  string // absolute path of a unix socket, or an http or https URL with a host
	Token    string // empty: none
	CertFile string // certificate to trust, in PEM; empty: those that the system trusts
}

// Dial is Socket also for TCP addresses, and with a token. It sends a token only over a socket, on
// this machine or over TLS.
func Dial(t Target) (frostfedv1connect.MemberServiceClient, error) {
	transport, base := &http.Transport{DisableKeepAlives: true}, t.Address
	if filepath.IsAbs(t.Address) {
		transport, base = socketTransport(t.Address), socketURL
	} else {
		u, err := url.Parse(t.Address)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.User != nil || u.RawQuery != "" || strings.Trim(u.Path, "/") != "" {
			return nil, ErrAddress // without the address: it may hold what somebody took for a place for secrets
		}
		if ip := net.ParseIP(u.Hostname()); u.Scheme == "http" && u.Hostname() != "localhost" && !(ip != nil && ip.IsLoopback()) {
			return nil, errPlain
		}
	}
	if t.CertFile != "" {
		pem, err := os.ReadFile(t.CertFile)
		if err != nil {
			return nil, fmt.Errorf("read the certificate: %w", err)
		}
		trusted := x509.NewCertPool()
		if !trusted.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%s: %w", t.CertFile, errNoPEM)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: trusted}
	}
	client := &http.Client{Transport: bearer{transport, t.Token},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }} // it would take the token elsewhere
	return frostfedv1connect.NewMemberServiceClient(client, base), nil
}

// bearer sends a token with each request.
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
