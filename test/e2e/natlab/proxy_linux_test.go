package natlab

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/natlab"
	"github.com/frostfed/frostfed/internal/testutil/socks"
)

const (
	relayName     = "relay.example.org" // only the proxy can resolve it
	proxyPassword = "only-the-proxy-may-see-this"
)

// Alice and bob hide behind a SOCKS5 proxy, and carol's firewall only allows port 443. Bob and carol reach the relay
// over WebSocket through nginx, configured as in the guide. Dave is public, so the hidden members dial him.
func TestMembersBehindAProxyLeakNoPacketAndNoAddress(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("nginx"); err != nil {
		t.Skip("needs nginx on PATH")
	}
	f := newFederation(t, "proxy", false, map[string]natlab.Access{
		"alice": natlab.Preserving, "bob": natlab.Firewall, "carol": natlab.Preserving,
		"dave": natlab.Public, relaySite: natlab.Public,
	}, "socks")
	hidden, others := f.Members[:2], f.Members[2:]
	relayIP := f.lab.Host(relaySite).V4
	proxy := f.startSOCKS("socks")
	wss := fmt.Sprintf("/ip4/%s/tcp/443/tls/ws", relayIP)
	address := f.startRelay("--listen", "/ip4/127.0.0.1/tcp/9480/ws", "--announce", wss)
	id := address[strings.Index(address, "/p2p/"):]
	authority := f.startNginx(relaySite)
	must.Do(f.T, f.lab.AllowOnly("carol", 443, rpcPort))
	password := filepath.Join(f.scratch, "proxy-password")
	must.Do(f.T, os.WriteFile(password, []byte(proxyPassword+"\n"), 0o600))

	seeds := map[string]string{
		"alice": fmt.Sprintf("/dns4/%s/tcp/%d", relayName, natlab.Port),
		"bob":   fmt.Sprintf("/dns4/%s/tcp/443/tls/ws", relayName),
		"carol": wss,
		"dave":  fmt.Sprintf("/ip4/%s/tcp/%d", relayIP, natlab.Port),
	}
	for _, m := range f.Members {
		m.StartBy = func(cmd *exec.Cmd) error {
			cmd.Env = append(cmd.Env, "SSL_CERT_FILE="+authority)
			return f.lab.Host(m.Name).Start(cmd)
		}
	}
	for _, m := range hidden {
		must.Do(f.T, f.lab.Host(m.Name).Watch(proxy, netip.MustParseAddrPort(f.rpc)))
		f.initInside(m, "--seed", seeds[m.Name]+id, "--proxy", proxy.String())
		m.Configure("proxy.user", "'member'")
		m.Configure("proxy.password_file", "'"+password+"'")
	}
	for _, m := range others {
		f.initInside(m, "--seed", seeds[m.Name]+id)
	}

	f.step("the members create the federation", func() { f.CreateByCode() })
	for _, m := range hidden {
		m.Launch(m.Command("doctor"))
		if _, report := m.Ended(); !strings.Contains(report, "responded at /dns4/"+relayName) {
			t.Errorf("doctor on %s reported:\n%s\nwant the seed node to be reachable", m.Name, report)
		}
	}
	f.Start()
	f.await("all are connected", link.isUp)
	f.AwaitHealth()
	f.Fund(1)
	f.Pay("first")

	for _, m := range hidden {
		if n, err := f.lab.Host(m.Name).Unexpected(); n != 0 || err != nil {
			t.Errorf("%s sent %d packets past the proxy, %v; want none", m.Name, n, err)
		}
		for _, ip := range []netip.Addr{f.lab.Host(m.Name).V4, f.lab.Outside(m.Name, false)} {
			f.wantNowhere("the address of "+m.Name, []byte(ip.String()))
			f.wantNowhere("the binary address of "+m.Name, ma.StringCast("/ip4/"+ip.String()).Bytes())
		}
	}
	must.Do(f.T, os.Remove(password))
	f.wantNowhere("the proxy's password", []byte(proxyPassword))
}

// wantNowhere checks that the secret doesn't appear in any data directory or log.
func (f *federation) wantNowhere(what string, secret []byte) {
	f.T.Helper()
	must.Do(f.T, filepath.WalkDir(f.scratch, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return nil // the daemons are still running, so a temporary file may be gone
		}
		if content, _ := os.ReadFile(path); bytes.Contains(content, secret) {
			f.T.Errorf("%s contains %s, want it nowhere", path, what)
		}
		return nil
	}))
}

// startSOCKS runs a SOCKS5 proxy at a site and returns its address.
func (f *federation) startSOCKS(site string) netip.AddrPort {
	f.T.Helper()
	host := f.lab.Host(site)
	address := netip.AddrPortFrom(host.V4, 9050)
	var listener net.Listener
	must.Do(f.T, host.Do(func() (err error) {
		listener, err = net.Listen("tcp", address.String())
		return err
	}))
	server := &socks.Server{
		Login: "member:" + proxyPassword,
		Dial: func(ctx context.Context, network, target string) (net.Conn, error) {
			target = strings.Replace(target, relayName, f.lab.Host(relaySite).V4.String(), 1)
			return host.DialContext(ctx, network, target)
		},
	}
	var serving sync.WaitGroup
	serving.Go(func() { server.Serve(f.T.Context(), listener) })
	f.T.Cleanup(serving.Wait)
	return address
}

// nginxConfig takes the "location" block from the guide. Paths are relative to nginx's directory.
const nginxConfig = `daemon off; master_process off; user root; pid pid; events {}
http {
	access_log off;
	client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
	server { listen 443 ssl; ssl_certificate cert.pem; ssl_certificate_key key.pem; %s }
}`

// startNginx runs a reverse proxy on port 443 of a site, and returns the path of its self-signed certificate.
func (f *federation) startNginx(site string) (certificate string) {
	f.T.Helper()
	host := f.lab.Host(site)
	dir := filepath.Join(f.scratch, "nginx")
	guide, err := os.ReadFile("../../../docs/operations/network.md")
	must.Do(f.T, err)
	_, location, _ := strings.Cut(string(guide), "```nginx")
	location, _, _ = strings.Cut(location, "```")

	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must.Do(f.T, err)
	template := &x509.Certificate{
		NotAfter: time.Now().Add(time.Hour), DNSNames: []string{relayName}, IPAddresses: []net.IP{host.V4.AsSlice()},
	}
	cert, certErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	secret, keyErr := x509.MarshalPKCS8PrivateKey(key)
	must.Do(f.T, errors.Join(certErr, keyErr, os.Mkdir(dir, 0o700)))
	for name, content := range map[string][]byte{
		"cert.pem":   pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}),
		"key.pem":    pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}),
		"nginx.conf": fmt.Appendf(nil, nginxConfig, location),
	} {
		must.Do(f.T, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
	kit.Start(f.T, dir+".log", exec.Command("nginx", "-e", "stderr", "-p", dir, "-c", "nginx.conf"), host.Start)
	return filepath.Join(dir, "cert.pem")
}
