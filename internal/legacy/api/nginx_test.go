//go:build unix

package api

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/httpd"
	"github.com/frostfed/frostfed/test/docblock"
	"github.com/frostfed/frostfed/test/kit"
)

// startNginx puts nginx, with the configuration of the docs, in front of the member. It returns the port, on which
// member.localhost, api.localhost and pool.localhost are served with a self-signed certificate.
func (m *member) startNginx() (port string) {
	t := m.t
	program, err := exec.LookPath("nginx")
	if err != nil {
		if program, err = exec.LookPath("/usr/sbin/nginx"); err != nil {
			t.Skip("needs nginx on PATH")
		}
	}
	dir, address, pool := t.TempDir(), kit.FreeAddress(t), listenTCP(t)
	if err := SelfSigned(filepath.Join(dir, "crt"), filepath.Join(dir, "key"), nil, nil); err != nil {
		t.Fatal(err)
	}
	m.serve(func(ctx context.Context) error { return httpd.Server{Handler: PoolHandler(m.deps)}.Serve(ctx, pool) })
	servers := strings.NewReplacer(
		"```nginx", "", "```", "", "/etc/ssl/example.org.", dir+"/", "example.org", "localhost", "443", address,
		"http://127.0.0.1:9472", m.remote(), "http://127.0.0.1:9473", m.page(), "127.0.0.1:9482", pool.Addr().String(),
	).Replace(docblock.Read(t, "../../../docs/run/proxy.md", "nginx"))
	// Apart from the docs, the configuration only keeps nginx in one process and its files in one folder.
	config := "daemon off; master_process off; pid pid; error_log stderr; events {} http { access_log off;\n"
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		config += fmt.Sprintf("%s_temp_path %s;\n", kind, kind)
	}
	if err := os.WriteFile(filepath.Join(dir, "conf"), []byte(config+servers+"}"), 0o600); err != nil {
		t.Fatal(err)
	}
	nginx := exec.CommandContext(t.Context(), program, "-p", dir, "-c", "conf", "-e", "stderr")
	nginx.Stderr = t.Output()
	if err := nginx.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nginx.Wait() }) // the end of the test kills it
	kit.Eventually(t, "nginx listens", func(context.Context) error {
		c, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return c.Close()
	})
	_, port, _ = net.SplitHostPort(address)
	return port
}

// fromSite sends the headers that a browser sends for a page of an origin.
type fromSite struct {
	http.RoundTripper
	origin string
}

func (s fromSite) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Origin", s.origin)
	r.Header.Set("Sec-Fetch-Site", "cross-site")
	if s.origin == "https://"+r.URL.Host {
		r.Header.Set("Sec-Fetch-Site", "same-origin")
	}
	return s.RoundTripper.RoundTrip(r)
}

func TestBehindNginx(t *testing.T) {
	const nginxReadTimeout = 60 * time.Second
	if keepAliveInterval > nginxReadTimeout/2 {
		t.Errorf("keep-alives come every %v, want at most half of nginx's %v", keepAliveInterval, nginxReadTimeout)
	}
	m := newMember(t, nil)
	// At this rate keep-alives cannot fill nginx's buffer within the test's minute, so they arrive only unbuffered.
	m.api.service.keepAlive = 1500 * time.Millisecond
	port := m.startNginx()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	transport := &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			return net.Dial("tcp", "127.0.0.1:"+port)
		},
	}
	page, api, pool := "https://member.localhost:"+port, "https://api.localhost:"+port, "https://pool.localhost:"+port
	connectTo := func(url string, via http.RoundTripper, token string) frostfedv1connect.MemberServiceClient {
		return frostfedv1connect.NewMemberServiceClient(&http.Client{Transport: bearer{via, token}}, url)
	}

	secret := ok[v1.NewSessionResponse](t)(m.client.NewSession(ctx, ask(&v1.NewSessionRequest{}))).Secret
	browser := fromSite{transport, page}
	session := ok[v1.TradeSessionResponse](t)(
		connectTo(page, browser, "").TradeSession(ctx, ask(&v1.TradeSessionRequest{Secret: secret}))).Token
	_, err := connectTo(page, fromSite{transport, pool}, session).GetStatus(ctx, ask(&v1.GetStatusRequest{}))
	wantDenied(t, err, connect.CodePermissionDenied, "origin")

	stream, err := connectTo(page, browser, session).StreamEvents(ctx, ask(&v1.StreamEventsRequest{}))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = stream.Close() }()
	await := func(what string, match func(*v1.StreamEventsResponse) bool) {
		t.Helper()
		for stream.Receive() {
			if match(stream.Msg()) {
				return
			}
		}
		t.Fatalf("the stream ended with %v, want %s", stream.Err(), what)
	}
	await("its first message", func(e *v1.StreamEventsResponse) bool { return e.GetOpened() != nil })
	m.newKey("main")
	await("the new key", func(e *v1.StreamEventsResponse) bool { return e.GetKeyReady() != nil })

	// A list of the largest size passes nginx, as base64 in JSON.
	withToken := &http.Client{Transport: bearer{transport, m.token("payer", &v1.Rights{Pay: true})}}
	payer := frostfedv1connect.NewMemberServiceClient(withToken, api, connect.WithProtoJSON())
	file := &v1.PayoutFile{Name: "a.csv", Content: make([]byte, bitcoin.MaxListFile)}
	_, err = payer.AddPayoutList(ctx, ask(&v1.AddPayoutListRequest{File: file}))
	if connect.CodeOf(err) != connect.CodeInvalidArgument {
		t.Errorf("a file of the largest size, full of zeros: %.200v; want that the member finds it invalid", err)
	}

	await("a keep-alive", func(e *v1.StreamEventsResponse) bool { return e.GetKeepAlive() != nil })

	m.mine(1)
	for _, url := range []string{page + "/", page + "/js/member.js", pool + "/", pool + "/pool/address"} {
		res, err := (&http.Client{Transport: transport}).Get(url)
		if err != nil {
			t.Fatal(err)
		}
		if err := res.Body.Close(); err != nil || res.StatusCode != http.StatusOK {
			t.Errorf("GET %s: %s, %v; want 200", url, res.Status, err)
		}
	}
}
