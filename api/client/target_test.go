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
	"github.com/frostfed/frostfed/test/testutil/must"
)

func TestNewRefusesAddressesThatWouldExposeTheToken(t *testing.T) {
	tests := map[string]error{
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
	}
	for address, want := range tests {
		_, err := New(Target{Address: address, Token: "secret"})
		if !errors.Is(err, want) {
			t.Errorf("New(%q) = %v, want %v", address, err, want)
		}
		if err != nil && strings.Contains(err.Error(), "secret") {
			t.Errorf("New(%q) = %v, want an error without the secret", address, err)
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
	must.Do(t, os.WriteFile(file, cert, 0o600))
	c, err := New(Target{Address: member.URL, Token: "secret", CertFile: file})
	must.Do(t, err)

	if _, err := c.GetStatus(t.Context(), new(pb.GetStatusRequest)); err == nil {
		t.Error("a redirect counts as an answer, want an error")
	}
}
