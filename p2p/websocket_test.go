package p2p

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/p2p/security/noise"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
)

// writeCertificate writes a new self-signed certificate for 127.0.0.1 into dir.
func writeCertificate(t *testing.T, dir string) (Certificate, *x509.Certificate) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	der, signErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	parsed, parseErr := x509.ParseCertificate(der)
	secret, keyErr := x509.MarshalPKCS8PrivateKey(key)
	files := Certificate{filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")}
	if err := errors.Join(signErr, parseErr, keyErr,
		os.WriteFile(files.CertFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600),
		os.WriteFile(files.KeyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}), 0o600),
	); err != nil {
		t.Fatal(err)
	}
	return files, parsed
}

func TestWebSocketCarriesNoise(t *testing.T) {
	files, cert := writeCertificate(t, t.TempDir())
	for _, suffix := range []string{"/ws", "/tls/ws"} {
		_, ids := roster(t, 2)
		bobs := config(t, "bob", ids)
		bobs.Listen[0], bobs.Certificate = bobs.Listen[0]+suffix, files
		bob := start(t, bobs)
		alices := private(t, "alice", ids, bob.Addrs()[0])
		alices.roots = x509.NewCertPool()
		alices.roots.AddCert(cert)
		alice := start(t, alices)
		alice.awaitUp(ids...)
		got := alice.host.Network().ConnsToPeer(ids[1])[0].ConnState()
		if got.Transport != "websocket" || got.Security != noise.ID {
			t.Errorf("%s: the connection is %+v, want Noise over WebSocket", suffix, got)
		}
	}
}

func TestUntrustedCertificateIsNamed(t *testing.T) {
	bobs := config(t, "bob", nil)
	bobs.Listen[0] += "/tls/ws"
	bobs.Certificate, _ = writeCertificate(t, t.TempDir())
	seed := start(t, bobs).Addrs()[0]
	for _, cfg := range []Config{private(t, "alice", nil, seed), proxied(t, startProxy(t).Proxy, "carol", nil, seed)} {
		member := start(t, cfg)
		eventually(t, "the seed's error names the certificate", func() bool {
			return strings.Contains(member.Seeds()[0].LastError, "certificate")
		})
	}
}

func TestRenewedCertificateIsUsed(t *testing.T) {
	dir := t.TempDir()
	files, _ := writeCertificate(t, dir)
	server, err := files.serverConfig(0)
	if err != nil {
		t.Fatal(err)
	}
	_, renewed := writeCertificate(t, dir)
	for _, when := range []string{"after the renewal", "while the key file is damaged"} {
		if got, err := server.GetCertificate(nil); err != nil || !bytes.Equal(got.Certificate[0], renewed.Raw) {
			t.Errorf("%s: got another certificate or the error %v, want the renewed certificate", when, err)
		}
		if err := os.WriteFile(files.KeyFile, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// Otherwise an attacker could open any number of sockets by never requesting the upgrade.
func TestSilentWebSocketClientTakesAPlaceInTheLobby(t *testing.T) {
	cfg := config(t, "alice", nil)
	cfg.Listen[0], cfg.Lobby = cfg.Listen[0]+"/ws", true
	alice := start(t, cfg)
	conn, err := manet.Dial(info(t, alice).Addrs[0][:2])
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	eventually(t, "the lobby has one visitor", func() bool {
		alice.lobby.mu.Lock()
		defer alice.lobby.mu.Unlock()
		return len(alice.lobby.visitors) == 1
	})
}

func TestTCPIsDialedBeforeWebSocket(t *testing.T) {
	web, tcp := ma.StringCast("/ip4/51.15.0.1/tcp/443/tls/ws"), ma.StringCast("/ip4/51.15.0.1/tcp/9470")
	if got := rankDials([]ma.Multiaddr{web, tcp}); !got[0].Addr.Equal(tcp) || got[0].Delay >= got[1].Delay {
		t.Errorf("order of dials = %v, want TCP first", got)
	}
	if got := rankDials([]ma.Multiaddr{web}); got[0].Delay != 0 {
		t.Errorf("delay of the only address = %v, want 0", got[0].Delay)
	}
}
