package access

import (
	"context"
	"crypto/x509"
	"errors"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/internal/base/filemode"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/server/httpd"
	"github.com/frostfed/frostfed/internal/testutil/kit"
)

func TestDeletedSocketComesBackWithItsMode(t *testing.T) {
	t.Parallel()
	f := start(t)
	path := f.cfg.path(client.SocketName)
	wantOK(t, "deleting the socket", os.Remove(path))
	c := f.dial(client.Target{Address: path})
	kit.Eventually(t, path+" answers again", func(context.Context) error { return status(t, c) })
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%s: %v, %v; want the mode 0600", path, info, err)
	}
	wantOK(t, "Close", f.Close())
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%s after Close: %v, want it gone", path, err)
	}
}

func TestSocketDoesNotCompressResponses(t *testing.T) {
	f := start(t)
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", f.cfg.path(client.SocketName))
	}
	transport := &http.Transport{DialContext: dial, DisableKeepAlives: true}
	request := jsonRequest(t, frostfedv1connect.MemberServiceGetStatusProcedure, "", "{}")
	request.Header.Set("Accept-Encoding", "gzip")

	response, err := transport.RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()

	if encoding := response.Header.Get("Content-Encoding"); encoding != "" || response.StatusCode != http.StatusOK {
		t.Errorf("got status %d and encoding %q, want 200 without one", response.StatusCode, encoding)
	}
}

func TestListenReplacesOnlyAStaleSocket(t *testing.T) {
	dir := shortDir(t)
	path, file := filepath.Join(dir, "a.sock"), filepath.Join(dir, "file")
	first, err := listenUnix(path)
	if err := errors.Join(err, os.WriteFile(file, nil, 0o600)); err != nil {
		t.Fatal(err)
	}

	refusals := map[string]string{
		path: "another process is listening",
		file: "not a socket",
		filepath.Join(dir, strings.Repeat("a", 100)): "bytes",
	}
	for path, want := range refusals {
		if _, err := listenUnix(path); hint.Of(err) == "" || !strings.Contains(err.Error(), want) {
			t.Errorf("listening on %s: %v, want %q and a hint", path, err, want)
		}
	}

	datagrams, err := net.ListenPacket("unixgram", filepath.Join(dir, "b.sock"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := listenUnix(datagrams.LocalAddr().String()); !errors.Is(err, syscall.EPROTOTYPE) {
		t.Errorf("listening on a live socket of another type: %v, want %v", err, syscall.EPROTOTYPE)
	}
	wantOK(t, "Close", datagrams.Close())

	first.(*net.UnixListener).SetUnlinkOnClose(false) // as if its process was killed
	wantOK(t, "Close", first.Close())
	second, err := listenUnix(path)
	if err != nil {
		t.Fatalf("listening on a stale socket: %v", err)
	}
	wantOK(t, "Close", second.Close())
}

func TestCheckFindsEachMistake(t *testing.T) {
	c := Config{Dir: "/d", Settings: Settings{Hosts: []string{"a:1"}, CertFile: "c", Listen: "9472"}}
	if got := hint.Split(c.Check()); len(got) != 3 {
		t.Errorf("Check found %v, want 3 problems", got)
	}
}

func TestCheckRefusesLoosePermissions(t *testing.T) {
	for _, c := range []struct {
		file string
		mode fs.FileMode
		want error
	}{
		{TokenFile, 0o644, nil}, {TokenFile, 0o666, filemode.ErrWriters},
		{KeyFile, 0o600, nil}, {KeyFile, 0o644, filemode.ErrReaders},
	} {
		cfg := Config{Dir: t.TempDir()}
		path := cfg.path(c.file)
		wantOK(t, "writing the file", errors.Join(os.WriteFile(path, nil, 0o600), os.Chmod(path, c.mode)))
		if err := cfg.Check(); !errors.Is(err, c.want) {
			t.Errorf("Check with %s of mode %04o = %v, want %v", c.file, c.mode, err, c.want)
		}
	}
}

func TestAPIListenerUsesTLSEvenOnLoopback(t *testing.T) {
	f := start(t)
	target := client.Target{Address: f.apiURL, Token: f.token("reader", read)}
	if err := status(t, f.dial(target)); !errors.As(err, new(x509.UnknownAuthorityError)) {
		t.Errorf("a call to %s without the certificate: %v, want an unknown authority", f.apiURL, err)
	}
	target.CertFile = f.cfg.path(CertFile)
	wantOK(t, "a call with the certificate", status(t, f.dial(target)))
	if info, err := os.Stat(f.cfg.path(KeyFile)); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the TLS key: %v, %v; want the mode 0600", info, err)
	}

	wantOK(t, "Close", f.Close())
	cfg := f.cfg
	cfg.Hosts = []string{"member.example.org"}
	again, handlers := newFixture(t, cfg)
	if err := again.Start(handlers); !strings.Contains(hint.Of(err), "delete it") {
		t.Fatalf("starting with a host that isn't in the certificate: %v, want a hint to delete the file", err)
	}
	wantOK(t, "following the hint", errors.Join(again.Close(), os.Remove(f.cfg.path(CertFile))))
	start(t, func(c *Config) { *c = cfg })
}

func TestDashboardAtAChosenAddressUsesTLS(t *testing.T) {
	f := start(t, func(c *Config) { c.Dashboard = "127.0.0.1:0" })
	if url := f.session(read).DashboardUrl; !strings.HasPrefix(url, "https://") {
		t.Errorf("the dashboard is at %s, want https", url)
	}
}

func TestSelfSignedCertificateCoversBothListeners(t *testing.T) {
	for _, c := range []struct{ listen, dashboard string }{
		{"127.0.0.1:1", "192.0.2.1:2"}, {"192.0.2.1:1", "127.0.0.1:2"},
		{"192.0.2.1:1", "0.0.0.0:2"}, {":1", "192.0.2.1:2"},
	} {
		f, _ := newFixture(t, Config{Dir: t.TempDir(), Settings: Settings{Listen: c.listen, Dashboard: c.dashboard}})
		cert, err := f.newCertificate("api").read()
		wantOK(t, "creating", err)
		for _, host := range []string{"127.0.0.1", "192.0.2.1"} {
			if err := cert.Leaf.VerifyHostname(host); err != nil {
				t.Errorf("%+v: %v", c, err)
			}
		}
	}
}

func TestCertificateFollowsItsFiles(t *testing.T) {
	f, _ := newFixture(t, Config{Dir: t.TempDir(), Settings: Settings{CertFile: "own.crt", KeyFile: "own.key"}})
	c := f.newCertificate("api")
	wantOK(t, "writing", c.selfSign(time.Now().Add(-time.Minute)))
	wantOK(t, "loading an expired certificate", errorOf(c.load()))
	c.checkExpiry(t.Context())
	c.checkExpiry(t.Context())
	if got := strings.Count(f.log.String(), "has expired"); got != 1 {
		t.Errorf("the expiry was logged %d times, want once", got)
	}

	expired := c.fingerprint()
	wantOK(t, "damaging the key", os.WriteFile(c.keyFile, nil, 0o600))
	c.reload(t.Context())
	if c.fingerprint() != expired {
		t.Error("a damaged file changed the certificate, want the previous one")
	}
	wantOK(t, "renewing", c.selfSign(time.Now().Add(time.Hour)))
	c.reload(t.Context())
	if c.fingerprint() == expired {
		t.Error("the renewed certificate is not in use")
	}
}

func TestSelfSignedCertificateIsValidByAnyClock(t *testing.T) {
	f, _ := newFixture(t, Config{Dir: t.TempDir()})
	cert, err := f.newCertificate("api").read()
	wantOK(t, "creating", err)
	if from, to := cert.Leaf.NotBefore.Year(), cert.Leaf.NotAfter.Year(); from != 1970 || to != 9999 {
		t.Errorf("the certificate is valid from %d to %d, want from 1970 to 9999", from, to)
	}
}

func TestReloadAndStopCallTheProgram(t *testing.T) {
	const unsupported = pb.ErrorInfo_REASON_UNSUPPORTED
	plain := start(t).operator
	wantRefusal(t, "Reload", errorOf(plain.Reload(t.Context(), new(pb.ReloadRequest))), unsupported, "reload")
	wantRefusal(t, "Stop", errorOf(plain.Stop(t.Context(), new(pb.StopRequest))), unsupported, "stop")

	server, closed := make(chan *Server, 1), make(chan error)
	f := start(t, func(c *Config) {
		c.Reload = func(context.Context, bool) ([]string, []string, error) {
			return nil, nil, hint.New("bad key", "fix it")
		}
		c.Stop = func() { closed <- (<-server).Close() }
	})
	server <- f.Server
	err := errorOf(f.operator.Reload(t.Context(), new(pb.ReloadRequest)))
	wantRefusal(t, "Reload", err, pb.ErrorInfo_REASON_INVALID_CONFIG, "bad key; fix it")
	wantOK(t, "Stop", errorOf(f.operator.Stop(t.Context(), new(pb.StopRequest))))
	wantOK(t, "Close inside the hook", <-closed)
}

func TestMemberWithoutADashboardOpensNoSession(t *testing.T) {
	s := adminService{New(Config{Dir: t.TempDir()})}
	_, err := s.CreateSession(t.Context(), &pb.CreateSessionRequest{AccessLevel: read})
	if err == nil || !strings.Contains(err.Error(), "has no dashboard") || s.dashboardURL != "" {
		t.Errorf("CreateSession = %v with the listener %q, want an error and no listener", err, s.dashboardURL)
	}
}

func TestDashboardAtATakenAddressOpensNoSession(t *testing.T) {
	f, _ := newFixture(t, Config{Dir: t.TempDir()})
	f.cfg.Dashboard = strings.TrimPrefix(start(t).apiURL, "https://")
	_, err := adminService{f.Server}.CreateSession(t.Context(), &pb.CreateSessionRequest{AccessLevel: read})
	wantRefusal(t, "a session", toStatus(err), pb.ErrorInfo_REASON_INVALID_CONFIG, f.cfg.Dashboard)
}

func TestHooksMayPanic(t *testing.T) {
	stopped := make(chan struct{})
	f := start(t, func(c *Config) {
		c.Reload = func(context.Context, bool) ([]string, []string, error) { panic("a bug") }
		c.Stop = func() { defer close(stopped); panic("a bug") }
	})
	wantOK(t, "Stop", errorOf(f.operator.Stop(t.Context(), new(pb.StopRequest))))
	<-stopped
	err := errorOf(f.operator.Reload(t.Context(), new(pb.ReloadRequest)))
	wantRefusal(t, "Reload", err, pb.ErrorInfo_REASON_INVALID_CONFIG, "API.Reload panicked: a bug")
}

func TestServerCopiesItsHosts(t *testing.T) {
	hosts := []string{"member.example.org"}
	f := start(t, func(c *Config) { c.Hosts = hosts })
	clear(hosts)
	if f.cfg.Hosts[0] == "" {
		t.Error("the caller was able to change a running server's hosts")
	}
}

func TestClientThatIsTooFastWaits(t *testing.T) {
	f := start(t)
	c := f.remote(f.token("shop", pb.AccessLevel_ACCESS_LEVEL_READ))
	ctx, cancel := context.WithCancel(t.Context())
	var calls sync.WaitGroup
	var served atomic.Int32
	for range httpd.MaxCalls + 32 {
		calls.Go(func() {
			stream, err := c.StreamEvents(ctx, new(pb.StreamEventsRequest))
			if err == nil && !stream.Receive() {
				err = stream.Err()
			}
			if err != nil && ctx.Err() == nil {
				t.Errorf("a call failed with %v, want it to wait", err)
				cancel()
			}
			// The first streams stay open, so that the others pass one at a time.
			if served.Add(1) >= 100 && err == nil {
				_ = stream.Close()
			}
		})
	}
	calls.Wait()
	cancel()
}
