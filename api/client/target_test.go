package client

import (
	"encoding/pem"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
)

func TestNewRefusesAddressesThatWouldExposeTheToken(t *testing.T) {
	for address, want := range map[string]error{
		"/run/api.sock":              nil,
		"http://localhost:9472":      ErrPlainHTTP,
		"http://[::1]:9472/":         ErrPlainHTTP,
		"https://192.0.2.1:9472":     nil,
		"http://192.0.2.1:9472":      ErrPlainHTTP,
		"http://localhost.example":   ErrPlainHTTP,
		"api.sock":                   ErrAddress,
		"https://me:secret@example":  ErrAddress,
		"https://example/?t=secret":  ErrAddress,
		"https://example/#t=secret":  ErrAddress,
		"https://example/the/secret": ErrAddress,
	} {
		_, err := New(Target{Address: address, Token: "secret"})
		if !errors.Is(err, want) || (err != nil && strings.Contains(err.Error(), "secret")) {
			t.Errorf("New(%q) = %v, want %v without the address", address, err, want)
		}
	}
}

func TestTargetNamesExactlyOneMember(t *testing.T) {
	for _, target := range []Target{{}, {Dir: "fed", Address: "/run/api.sock"}} {
		if _, err := New(target); !errors.Is(err, errTarget) {
			t.Errorf("New(%+v) = %v, want %v", target, err, errTarget)
		}
	}
}

func TestTokenDoesNotFollowARedirect(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("another server got the header %q, want no request", r.Header.Get("Authorization"))
	}))
	defer other.Close()
	member := httptest.NewTLSServer(http.RedirectHandler(other.URL, http.StatusTemporaryRedirect))
	defer member.Close()
	file := filepath.Join(t.TempDir(), "api.crt")
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: member.Certificate().Raw})
	if err := os.WriteFile(file, cert, 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := New(Target{Address: member.URL, Token: "secret", CertFile: file})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.GetStatus(t.Context(), new(pb.GetStatusRequest)); err == nil {
		t.Error("a redirect counts as an answer, want an error")
	}
}
