package access

import (
	"context"
	"crypto/x509"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func selfSignedFor(t *testing.T, hosts ...string) *x509.Certificate {
	t.Helper()
	dir := t.TempDir()
	c := certificate{
		certFile:     filepath.Join(dir, CertFile),
		keyFile:      filepath.Join(dir, KeyFile),
		hosts:        hosts,
		isSelfSigned: true,
	}
	cert, err := c.read()
	if err != nil {
		t.Fatalf("the member rejected the certificate it just generated: %v", err)
	}
	return cert.Leaf
}

func TestHostIsEitherRefusedOrCoveredByTheCertificate(t *testing.T) {
	for _, host := range []string{"member.example.org", "Member-1", "a_b.example", "203.0.113.7", "2001:db8::7"} {
		wantOK(t, "check "+host, CheckHost(host))
		wantOK(t, "verify "+host, selfSignedFor(t, host).VerifyHostname(host))
	}

	for _, host := range []string{"", "*.example", "example:9472", "[2001:db8::7]", "bücher.example", "a..b", "a."} {
		if CheckHost(host) == nil {
			t.Errorf("CheckHost(%q) succeeded, want an error", host)
		}
	}
}

func TestSelfSignedSubjectsDiffer(t *testing.T) {
	first := selfSignedFor(t).Subject.String()
	second := selfSignedFor(t).Subject.String()
	if first == second {
		t.Errorf("two members have the subject %q, so Node.js trusts only one of them at a time", first)
	}
}

func TestOversizedCertificateIsRefused(t *testing.T) {
	dir := t.TempDir()
	c := certificate{certFile: filepath.Join(dir, CertFile), keyFile: filepath.Join(dir, KeyFile)}
	must.Do(t, c.selfSign(noExpiry))
	must.Do(t, os.Truncate(c.certFile, 1<<20+1))

	if _, err := c.read(); err == nil || !strings.Contains(err.Error(), "larger than") {
		t.Errorf("read = %v, want an error about the size", err)
	}
}

func TestHungCertificateDoesNotBlockShutdown(t *testing.T) {
	hung := filepath.Join(kit.HungDrive(t), "api.pem")
	c := certificate{
		certFile: hung,
		keyFile:  hung,
		log:      slog.New(slog.DiscardHandler),
		reported: make(map[string]time.Time),
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()

	c.reload(ctx) // HungDrive fails the test if this blocks.
}
