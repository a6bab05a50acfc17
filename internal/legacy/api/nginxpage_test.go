//go:build unix

package api

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	v1 "github.com/frostfed/frostfed/api/v1"
)

func TestNginxServesTheMembersPage(t *testing.T) {
	// The browser must accept the certificate of the test, so a script of the same name starts it with one more flag.
	for _, name := range []string{"chromium-headless-shell", "chromium", "google-chrome"} {
		if program, err := exec.LookPath(name); err == nil {
			dir, script := t.TempDir(), fmt.Sprintf("#!/bin/sh\nexec %q --ignore-certificate-errors \"$@\"\n", program)
			if err := os.WriteFile(filepath.Join(dir, name), []byte(script), 0o700); err != nil {
				t.Fatal(err)
			}
			t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
		}
	}
	b := startBrowser(t)
	m := newMember(t, nil)
	port := m.startNginx()
	session := ok[v1.NewSessionResponse](t)(m.client.NewSession(t.Context(), ask(&v1.NewSessionRequest{})))
	b.Open("https://member.localhost:" + port + "/#t=" + session.Secret)
	b.Says("There is no key yet")
	m.fund(m.newKey("main"))
	b.Says("Ready to sign.", "Coin received") // the page knows the second only from an event
	ok[v1.RevokeTokenResponse](t)(m.client.RevokeToken(t.Context(), ask(&v1.RevokeTokenRequest{Name: session.Name})))
	b.Says("frostfed open")
}
