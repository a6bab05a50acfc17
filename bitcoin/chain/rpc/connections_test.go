package rpc

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/btcsuite/btcd/btcutil/v2"
	"github.com/btcsuite/btcd/chaincfg/v2"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/funds/chaintest"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// answerGenesis is a regtest node that knows only getblockhash, and answers it with the genesis block.
func answerGenesis(w http.ResponseWriter, r *http.Request) {
	var call request
	if json.NewDecoder(r.Body).Decode(&call) == nil && call.Method == "getblockhash" {
		_, _ = fmt.Fprintf(w, `{"result":%q}`, regtestGenesis)
	} else {
		_, _ = fmt.Fprintf(w, `{"error":{"code":%d}}`, codeNoMethod)
	}
}

func TestClientFollowsDNSChange(t *testing.T) {
	departures := map[string]func(*Client, *httptest.Server){
		"the old node stops":    func(_ *Client, old *httptest.Server) { old.Close() },
		"the old node stays up": func(c *Client, _ *httptest.Server) { c.http.opened = time.Time{} },
	}

	for name, leave := range departures {
		t.Run(name, func(t *testing.T) {
			var reached atomic.Bool
			old := httptest.NewServer(http.HandlerFunc(answerGenesis))
			defer old.Close()
			moved := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				reached.Store(true)
				answerGenesis(w, r)
			}))
			defer moved.Close()

			c := must.Get(New(Config{URL: "http://node.invalid:8332", Params: &chaincfg.RegressionNetParams}))
			var resolvesTo atomic.Pointer[httptest.Server]
			resolvesTo.Store(old)
			c.http = connections{}
			c.dial = func(ctx context.Context, network, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, network, resolvesTo.Load().Listener.Addr().String())
			}
			must.Get(c.BlockHashAt(t.Context(), 0))

			resolvesTo.Store(moved)
			leave(c, old)
			if _, err := c.BlockHashAt(t.Context(), 0); err != nil || !reached.Load() {
				t.Errorf("after the move: error %v, new node reached = %v; want nil, true", err, reached.Load())
			}
		})
	}
}

func TestOversizedCertificateIsRefused(t *testing.T) {
	cert, _, err := btcutil.NewTLSCertPair("test", time.Now().Add(time.Hour), nil)
	must.Do(t, err)
	path := filepath.Join(t.TempDir(), "rpc.cert")
	for size, wantOK := range map[int]bool{maxCertFile: true, maxCertFile + 1: false} {
		write(t, path, string(cert)+string(make([]byte, size-len(cert))))

		if err := CheckCertFile(path); (err == nil) != wantOK {
			t.Errorf("CheckCertFile with %d bytes = %v, want success = %t", size, err, wantOK)
		}
		_, err := New(Config{URL: "https://localhost", Params: &chaincfg.RegressionNetParams, CertFile: path})
		if (err == nil) != wantOK {
			t.Errorf("New with %d bytes = %v, want success = %t", size, err, wantOK)
		}
	}
}

func TestReplacedCertificateIsTrusted(t *testing.T) {
	var current atomic.Pointer[tls.Config]
	renew := func() (certPEM string) {
		cert, key, err := btcutil.NewTLSCertPair("test", time.Now().Add(time.Hour), nil)
		if err != nil {
			t.Fatal(err)
		}
		pair := must.Get(tls.X509KeyPair(cert, key))
		current.Store(&tls.Config{Certificates: []tls.Certificate{pair}, SessionTicketsDisabled: true})
		return string(cert)
	}

	path := filepath.Join(t.TempDir(), "rpc.cert")
	write(t, path, renew())
	server := httptest.NewUnstartedServer(http.HandlerFunc(answerGenesis))
	server.Config.ErrorLog = log.New(io.Discard, "", 0) // some handshakes are expected to fail
	server.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		return current.Load(), nil
	}}
	server.StartTLS()
	defer server.Close()

	c := must.Get(New(Config{URL: server.URL, Params: &chaincfg.RegressionNetParams, CertFile: path}))
	must.Get(c.BlockHashAt(t.Context(), 0))

	renewed := renew()
	server.CloseClientConnections()
	if _, err := c.BlockHashAt(t.Context(), 0); !errors.Is(err, chain.ErrUnavailable) {
		t.Errorf("call to a node with an unknown certificate = %v, want ErrUnavailable", err)
	}

	write(t, path, renewed)
	if _, err := c.BlockHashAt(t.Context(), 0); err != nil {
		t.Errorf("call after the certificate file was replaced = %v, want nil", err)
	}
}

// One client keeps working while bitcoind restarts with a new cookie each time.
func TestClientSurvivesRestartAndReindex(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	binary, err := kit.FindBitcoind()
	if err != nil {
		t.Skip(err)
	}

	dir := t.TempDir()
	addr := kit.FreeAddress(t)
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		t.Fatal(err)
	}
	params := &chaincfg.RegressionNetParams
	cookie := filepath.Join(dir, "regtest", ".cookie")
	c := must.Get(New(Config{URL: "http://" + addr, Params: params, CookieFile: cookie}))

	ctx := t.Context()
	backend := verified(c)
	cookies := map[string]bool{}
	for i, arg := range []string{"-server", "-server", "-reindex"} {
		process := kit.Start(t, filepath.Join(dir, "log"), exec.Command(binary, arg, "-regtest", "-listen=0",
			"-disablewallet", "-dbcache=4", "-datadir="+dir, "-rpcport="+port,
			"-rpcbind=127.0.0.1", "-rpcallowip=127.0.0.1"), nil)
		kit.Eventually(t, "the node has its blocks", func(ctx context.Context) error {
			_, err := c.BlockHashAt(ctx, int32(5*i))
			return err
		})

		must.Do(t, c.call(ctx, new(any), "generatetoaddress", 5, chaintest.Address(params)))
		kit.Eventually(t, "the client sees the new blocks", func(ctx context.Context) error {
			tip, err := backend.Tip(ctx)
			if err != nil {
				return err
			}
			if got, want := tip.Height, int32(5*i+5); got != want {
				return fmt.Errorf("it is at height %d, want %d", got, want)
			}
			return c.Ready(ctx)
		})

		content, err := os.ReadFile(cookie)
		if err != nil || cookies[string(content)] {
			t.Fatalf("start %d did not write a new cookie (error %v)", i+1, err)
		}
		cookies[string(content)] = true
		process.Terminate(t)
	}
}
