package p2p

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/p2p/security/noise"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// writeCertificate writes a new self-signed certificate for 127.0.0.1 into dir.
func writeCertificate(t *testing.T, dir string) (Certificate, *x509.Certificate) {
	t.Helper()
	key := must.Get(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	der := must.Get(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))
	parsed := must.Get(x509.ParseCertificate(der))
	secret := must.Get(x509.MarshalPKCS8PrivateKey(key))

	files := Certificate{CertFile: filepath.Join(dir, "cert.pem"), KeyFile: filepath.Join(dir, "key.pem")}
	must.Do(t, os.WriteFile(files.CertFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	must.Do(t, os.WriteFile(files.KeyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}), 0o600))
	return files, parsed
}

func TestWebSocketCarriesNoise(t *testing.T) {
	files, cert := writeCertificate(t, t.TempDir())
	for _, suffix := range []string{"/ws", "/tls/ws"} {
		_, ids := roster(t, 2)
		bobConfig := config(t, "bob", ids)
		bobConfig.Listen[0] = bobConfig.Listen[0] + suffix
		bobConfig.Certificate = files
		bob := start(t, bobConfig)
		aliceConfig := private(t, "alice", ids, bob.Addrs()[0])
		aliceConfig.roots = x509.NewCertPool()
		aliceConfig.roots.AddCert(cert)
		alice := start(t, aliceConfig)
		alice.awaitUp(ids...)

		got := alice.host.Network().ConnsToPeer(ids[1])[0].ConnState()
		if got.Transport != "websocket" || got.Security != noise.ID {
			t.Errorf("%s: the connection is %+v, want Noise over WebSocket", suffix, got)
		}
	}
}

func TestUntrustedCertificateIsNamed(t *testing.T) {
	bobConfig := config(t, "bob", nil)
	bobConfig.Listen[0] += "/tls/ws"
	bobConfig.Certificate, _ = writeCertificate(t, t.TempDir())
	seed := start(t, bobConfig).Addrs()[0]
	for _, cfg := range []Config{private(t, "alice", nil, seed), proxied(t, startProxy(t).Proxy, "carol", nil, seed)} {
		member := start(t, cfg)
		eventually(t, "the seed's error mentions the certificate", func() bool {
			return strings.Contains(member.Seeds()[0].LastError, "certificate")
		})
	}
}

func TestRenewedCertificateIsUsed(t *testing.T) {
	dir := t.TempDir()
	files, _ := writeCertificate(t, dir)
	server, err := files.serverConfig(0, slog.New(slog.DiscardHandler))
	must.Do(t, err)

	_, renewed := writeCertificate(t, dir)
	for _, when := range []string{"after the renewal", "while the key file is damaged"} {
		if got, err := server.GetCertificate(nil); err != nil || !bytes.Equal(got.Certificate[0], renewed.Raw) {
			t.Errorf("%s: got another certificate or the error %v, want the renewed certificate", when, err)
		}
		must.Do(t, os.WriteFile(files.KeyFile, nil, 0o600))
	}
}

func TestUnreadableRenewedCertificateIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		files, _ := writeCertificate(t, t.TempDir())
		server := must.Get(files.serverConfig(certificateMaxAge, slog.New(slog.NewTextHandler(&log, nil))))
		must.Do(t, os.Remove(files.KeyFile))

		// Anyone can start a handshake, so the number of warnings must only depend on the time.
		for want := 1; want <= 2; want++ {
			<-time.After(certificateMaxAge)
			for range 3 {
				must.Get(server.GetCertificate(nil))
			}
			if got := strings.Count(log.String(), files.KeyFile); got != want {
				t.Errorf("got %d warnings about the key file, want %d:\n%s", got, want, &log)
			}
		}
	})
}

func TestOversizedCertificateIsRefused(t *testing.T) {
	const limit = 1 << 20
	for _, name := range []string{"cert.pem", "key.pem"} {
		for size, wantOK := range map[int64]bool{limit: true, limit + 1: false} {
			dir := t.TempDir()
			files, _ := writeCertificate(t, dir)
			must.Do(t, os.Truncate(filepath.Join(dir, name), size))

			if err := files.Check(); (err == nil) != wantOK {
				t.Errorf("Check with %d bytes in %s = %v, want success = %t", size, name, err, wantOK)
			}
		}
	}
}

func TestHungCertificateDoesNotBlockHandshakes(t *testing.T) {
	t.Parallel()
	hung := filepath.Join(kit.HungDrive(t), "key.pem")
	files, previous := writeCertificate(t, t.TempDir())
	server := must.Get(files.serverConfig(0, slog.New(slog.DiscardHandler)))
	must.Do(t, os.Remove(files.KeyFile))
	must.Do(t, os.Symlink(hung, files.KeyFile))

	if got := must.Get(server.GetCertificate(nil)); !bytes.Equal(got.Certificate[0], previous.Raw) {
		t.Error("got a different certificate, want the previous one")
	}
}

// Otherwise an attacker could open any number of sockets by never requesting the upgrade.
func TestSilentWebSocketClientTakesAPlaceInTheLobby(t *testing.T) {
	cfg := config(t, "alice", nil)
	cfg.Listen[0] = cfg.Listen[0] + "/ws"
	cfg.Lobby = true
	alice := start(t, cfg)

	conn := must.Get(manet.Dial(info(t, alice).Addrs[0][:2]))
	defer conn.Close()
	eventually(t, "the lobby has one visitor", func() bool {
		alice.lobby.mu.Lock()
		defer alice.lobby.mu.Unlock()
		return len(alice.lobby.visitors) == 1
	})
}

func TestTCPIsDialedBeforeWebSocket(t *testing.T) {
	web := ma.StringCast("/ip4/51.15.0.1/tcp/443/tls/ws")
	tcp := ma.StringCast("/ip4/51.15.0.1/tcp/9470")
	if got := rankDials([]ma.Multiaddr{web, tcp}); !got[0].Addr.Equal(tcp) || got[0].Delay >= got[1].Delay {
		t.Errorf("order of dials = %v, want TCP first", got)
	}
	if got := rankDials([]ma.Multiaddr{web}); got[0].Delay != 0 {
		t.Errorf("delay of the only address = %v, want 0", got[0].Delay)
	}
}
