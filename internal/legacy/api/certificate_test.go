//nolint:forbidigo // time.Sleep only moves the clock of synctest
package api

import (
	"crypto/tls"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

func newCertificate(t *testing.T) (*Certificate, *logLines) {
	dir, log := t.TempDir(), new(logLines)
	c := &Certificate{
		CertFile: filepath.Join(dir, "crt"), KeyFile: filepath.Join(dir, "key"), Hosts: []string{"pool.example"},
		Log: slog.New(slog.NewTextHandler(log, nil)), Expiry: prometheus.NewGauge(prometheus.GaugeOpts{Name: "expiry"}),
	}
	if err := selfSign(c.CertFile, c.KeyFile, c.Hosts, nil); err != nil {
		t.Fatal(err)
	}
	return c, log
}

// watchCertificate returns a function that says when the certificate that clients get expires.
func watchCertificate(t *testing.T, c *Certificate) func() time.Time {
	config, err := c.Load()
	if err != nil {
		t.Fatal(err)
	}
	go c.Watch(t.Context())
	return func() time.Time {
		synctest.Wait()
		cert, _ := config.GetCertificate(&tls.ClientHelloInfo{})
		var m dto.Metric
		if err := c.Expiry.Write(&m); err != nil || int64(m.Gauge.GetValue()) != cert.Leaf.NotAfter.Unix() {
			t.Errorf("the metric is %v, %v; want %d", m.Gauge.GetValue(), err, cert.Leaf.NotAfter.Unix())
		}
		return cert.Leaf.NotAfter
	}
}

func TestRenewedCertificateIsUsedWithoutARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, log := newCertificate(t)
		expires := watchCertificate(t, c)
		first := expires()
		if err := os.WriteFile(c.KeyFile, []byte("half written"), 0o600); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if got, warnings := expires(), strings.Count(log.String(), "level=WARN"); !got.Equal(first) || warnings != 1 {
			t.Errorf("with a broken key: expiry %v and %d warnings, want %v and 1", got, warnings, first)
		}
		if err := selfSign(c.CertFile, c.KeyFile, c.Hosts, nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(certCheckInterval)
		if got := expires(); !got.After(first) {
			t.Errorf("after the renewal the certificate expires at %v, want later than %v", got, first)
		}
	})
}

func TestExpiringCertificateIsReportedOrReplaced(t *testing.T) {
	for selfSigned, want := range map[bool]string{false: "has expired", true: "using a new TLS certificate"} {
		synctest.Test(t, func(t *testing.T) {
			c, log := newCertificate(t)
			c.SelfSigned = selfSigned
			time.Sleep(certTime - time.Minute)
			expires := watchCertificate(t, c)
			time.Sleep(2 * time.Minute)
			if valid := expires().After(time.Now()); valid != selfSigned {
				t.Errorf("self-signed %v: after its expiry the certificate is valid: %v", selfSigned, valid)
			}
			if got := log.String(); strings.Count(got, "expires soon") != 1 || strings.Count(got, want) != 1 {
				t.Errorf("self-signed %v: the log has\n%swant one warning, and %q once", selfSigned, got, want)
			}
		})
	}
}
