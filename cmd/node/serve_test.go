package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/frostfed/frostfed/internal/httpd"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/test/kit"
)

func TestPublicCannotUseUpThePoolNodesPort(t *testing.T) {
	n, _ := startLoneMember(t)
	defer func() { _ = n.Close() }()
	dir, err := os.MkdirTemp("", "serve") // t.TempDir is too long for the path of a socket
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = os.RemoveAll(dir) }()
	ctx, stop := context.WithCancel(t.Context())
	var group errgroup.Group
	defer func() {
		stop()
		if err := group.Wait(); err != nil {
			t.Errorf("the listeners ended with %v, want no error", err)
		}
	}()
	s := services{node: n, dir: node.Dir(dir), log: slog.New(slog.DiscardHandler),
		pool: kit.FreeAddress(t), public: kit.FreeAddress(t), metrics: kit.FreeAddress(t)}
	if err := serve(ctx, &group, s); err != nil {
		t.Fatal(err)
	}
	dial := func(address string) net.Conn {
		c, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	get := func(c net.Conn, path string) string {
		_, _ = fmt.Fprintf(c, "%s %s HTTP/1.1\r\nHost: localhost\r\n\r\n", http.MethodGet, path) // an error shows below
		response, _ := io.ReadAll(c)
		return string(response)
	}

	// The pool node has the same address as the public, as behind a proxy, and its connection is the oldest.
	poolNode := dial(s.pool)
	for range 2 * httpd.MaxAnonymous {
		dial(s.public)
	}
	const noKey = "no key for a pool yet"
	if got := get(dial(s.public), "/pool/address"); !strings.Contains(got, noKey) {
		t.Errorf("a new connection to the public port read %q, want %q", got, noKey)
	}
	if got := get(poolNode, "/pool/address"); !strings.Contains(got, noKey) {
		t.Errorf("the pool node read %q, want %q", got, noKey)
	}
	const counted = `frostfed_http_limited_total{limit="connections",listener="pool.public"}`
	if got := get(dial(s.metrics), "/metrics"); !strings.Contains(got, counted) {
		t.Errorf("the metrics lack %s", counted)
	}
}

func TestSessionSecretOnlyGoesToHTTPS(t *testing.T) {
	for text, want := range map[string]bool{
		"https://member.example.org": true, "https://example.org:8443/member/": true,
		"http://member.example.org": false, "member.example.org": false, "https://example.org/#": false,
	} {
		if got := isPageURL(text); got != want {
			t.Errorf("isPageURL(%q) = %v, want %v", text, got, want)
		}
	}
}
