package rpc

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/btcsuite/btcd/chaincfg/v2"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func write(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestErrorsOmitSecrets(t *testing.T) {
	const pathKey, queryKey, password = "1111222233334444", "query-key", "hunter2"
	basic := base64.RawStdEncoding.EncodeToString([]byte("user:" + password))
	secrets := []string{pathKey, queryKey, password, basic, "\x1b"} // the last would control a terminal
	passwordFile := filepath.Join(t.TempDir(), "password")
	write(t, passwordFile, password)

	// Each server's response repeats all secrets of the request, followed by a long text.
	rpcError := func(code int) func(http.ResponseWriter, string) {
		return func(w http.ResponseWriter, echo string) {
			_ = json.NewEncoder(w).Encode(map[string]any{"error": map[string]any{"code": code, "message": echo}})
		}
	}
	raw := func(format string) func(http.ResponseWriter, string) {
		return func(w http.ResponseWriter, echo string) {
			if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
				_, _ = fmt.Fprintf(conn, format, echo)
				_ = conn.Close()
			}
		}
	}

	servers := map[string]func(http.ResponseWriter, string){
		"is down":             nil,
		"is not HTTP":         raw("%s\r\n\r\n"),
		"sends a bad header":  raw("HTTP/1.1 200 OK\r\n%s\r\n\r\n"),
		"sends a bad trailer": raw("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n%.200s\r\n\r\n"),
		"redirects":           raw("HTTP/1.1 307 %[1]q\r\nLocation: /%.40[1]s\r\n\r\n"),
		"redirects badly":     raw("HTTP/1.1 307 x\r\nLocation: http://[%.200s\r\n\r\n"),
		"shows a page":        raw("HTTP/1.1 404 x\r\n\r\nCannot POST %s"),
		"fails":               rpcError(codeInternal),
		"does not find":       rpcError(codeNotFound),
		"warms up":            rpcError(codeWarmup),
		"rejects":             rpcError(codeMisc),
		"would reject": func(w http.ResponseWriter, echo string) {
			_ = json.NewEncoder(w).Encode(map[string]any{"result": []any{map[string]any{"reject-reason": echo}}})
		},
		"echoes a number": func(w http.ResponseWriter, _ string) {
			_, _ = fmt.Fprintf(w, `{"result":{"blocks":%s}}`, pathKey)
		},
	}

	for name, answer := range servers {
		t.Run(name, func(t *testing.T) {
			t.Parallel() // most of the time is spent waiting between retries
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, sent, _ := r.BasicAuth()
				answer(w, fmt.Sprintf("%s %s %s \x1b[2J%s", r.RequestURI, sent, r.Header.Get("Authorization"),
					strings.Repeat("x", 5000)))
			}))
			defer server.Close()
			if answer == nil {
				server.Close()
			}

			c, err := New(Config{
				URL:          server.URL + "/" + pathKey + "?key=" + queryKey,
				Params:       &chaincfg.RegressionNetParams,
				User:         "user",
				PasswordFile: passwordFile,
			})
			if err != nil {
				t.Fatal(err)
			}

			ctx := t.Context()
			tx := wire.NewMsgTx(2)
			calls := map[string]func() error{
				"Ready":  func() error { return c.Ready(ctx) },
				"Submit": func() error { return c.Submit(ctx, tx) },
				"Test":   func() error { return c.Test(ctx, tx) },
				"Header": func() error {
					_, err := c.Header(ctx, chainhash.Hash{})
					return err
				},
			}

			for call, run := range calls {
				c.node = &identity{}
				err := run()
				if err == nil {
					t.Fatalf("%s succeeded, want an error", call)
				}
				for _, secret := range secrets {
					if strings.Contains(err.Error(), secret) {
						t.Errorf("error of %s contains %q: %q", call, secret, err)
					}
				}
				if size := len(err.Error()); size > 1000 {
					t.Errorf("error of %s has %d bytes, want at most 1000", call, size)
				}
			}
		})
	}
}

func TestNodeThatDeniesAccessIsNotUnreachable(t *testing.T) {
	for status, want := range map[int]chain.ReadyKind{
		http.StatusUnauthorized: chain.Unauthorized,
		http.StatusForbidden:    chain.Unauthorized,
		http.StatusBadGateway:   chain.Unreachable,
	} {
		c := fakeServer(t, Config{}, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })

		err := c.Ready(t.Context())

		if notReady, ok := errors.AsType[*chain.NotReadyError](err); !ok || notReady.Kind != want {
			t.Errorf("Ready after HTTP %d = %v, want %v", status, err, want)
		}
	}
}

func TestRotatedPasswordIsUsed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "password")
	var accepted atomic.Value
	c := fakeServer(t, Config{User: "user", PasswordFile: path}, func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != accepted.Load() {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		answerGenesis(w, r)
	})
	write(t, path, "initial\n")
	for _, password := range []string{"first", "second"} {
		accepted.Store(password)
		if _, err := c.BlockHashAt(t.Context(), 0); !errors.Is(err, errCredentials) {
			t.Errorf("call with the old password = %v, want %v", err, errCredentials)
		}
		write(t, path+".new", password+"\n")
		if err := os.Rename(path+".new", path); err != nil {
			t.Fatal(err)
		}
		if _, err := c.BlockHashAt(t.Context(), 0); err != nil {
			t.Errorf("call after the password file was replaced = %v, want nil", err)
		}
	}
}

func TestCallsTimeOutWhileCookieHangs(t *testing.T) {
	c := must.Get(New(Config{
		URL:        "http://127.0.0.1:1",
		Params:     &chaincfg.RegressionNetParams,
		CookieFile: filepath.Join(kit.HungDrive(t), "cookie"),
		Timeout:    10 * time.Millisecond,
	}))

	for range 2 {
		if _, err := c.Tip(t.Context()); !errors.Is(err, chain.ErrUnavailable) {
			t.Errorf("Tip = %v, want ErrUnavailable", err)
		}
	}
}

func TestCallsTimeOutWhileCertificateHangs(t *testing.T) {
	hung := filepath.Join(kit.HungDrive(t), "rpc.cert")
	cfg := Config{URL: "https://127.0.0.1:1", Params: &chaincfg.RegressionNetParams, Timeout: 10 * time.Millisecond}
	c := must.Get(New(cfg))
	c.cfg.CertFile = hung // The drive fails after startup.

	if _, err := c.Tip(t.Context()); !errors.Is(err, chain.ErrUnavailable) {
		t.Errorf("Tip = %v, want ErrUnavailable", err)
	}
}
