package api

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/frostfed/frostfed/internal/repeat"
)

const (
	// certCheckInterval is how often the files of a certificate are read again.
	certCheckInterval = 10 * time.Second
	// certWarning is how long before its expiry the log begins to warn of a certificate.
	certWarning = 14 * 24 * time.Hour
	// certReminder is how often the log repeats a problem that has not changed.
	certReminder = 24 * time.Hour
)

// selfSigning keeps two listeners from replacing their shared certificate at the same time.
var selfSigning sync.Mutex

// A Certificate is the TLS certificate of a listener. It follows its files, so a renewal needs no restart.
type Certificate struct {
	CertFile, KeyFile string   // in PEM
	Hosts             []string // names for which the certificate must be valid
	// SelfSigned makes the member write the files, for Hosts and IPs, when the certificate is missing or has expired.
	SelfSigned bool
	IPs        []net.IP
	Log        *slog.Logger
	Expiry     prometheus.Gauge // set to the Unix time at which the certificate in use expires

	current  atomic.Pointer[tls.Certificate]
	reported map[string]time.Time // by message: when the log last had it
}

// Load reads the files, and returns a configuration that always presents the current certificate. An expired
// certificate is no error, because the member must be able to start and sign without its TCP API.
func (c *Certificate) Load() (*tls.Config, error) {
	cert, err := c.read()
	if err != nil {
		return nil, err
	}
	c.use(cert)
	return &tls.Config{
		MinVersion:     tls.VersionTLS12,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.current.Load(), nil },
	}, nil
}

// Fingerprint returns the SHA-256 hash of the certificate in use, in hex.
func (c *Certificate) Fingerprint() string {
	return fmt.Sprintf("%x", sha256.Sum256(c.current.Load().Leaf.Raw))
}

// Watch takes over renewed files and logs problems, until ctx ends. Call it after Load.
func (c *Certificate) Watch(ctx context.Context) {
	c.checkExpiry(ctx)
	for repeat.Pause(ctx, certCheckInterval) {
		c.reload(ctx)
		c.checkExpiry(ctx)
	}
}

func (c *Certificate) reload(ctx context.Context) {
	cert, err := c.read()
	if err != nil { // for example between the writes of the certificate and of its key
		c.report(ctx, slog.LevelWarn, "cannot use the files of the TLS certificate; keeping the previous certificate",
			"err", err)
		return
	}
	if !slices.EqualFunc(cert.Certificate, c.current.Load().Certificate, bytes.Equal) {
		c.use(cert)
		c.Log.Info("using a new TLS certificate", "certificate", c.CertFile, "sha256", c.Fingerprint(),
			"expires", cert.Leaf.NotAfter)
	}
}

func (c *Certificate) checkExpiry(ctx context.Context) {
	expires := c.current.Load().Leaf.NotAfter
	switch left := time.Until(expires); {
	case left < 0:
		c.report(ctx, slog.LevelError, "the TLS certificate has expired", "expires", expires)
	case left < certWarning:
		c.report(ctx, slog.LevelWarn, "the TLS certificate expires soon", "expires", expires)
	}
}

func (c *Certificate) report(ctx context.Context, level slog.Level, message string, attrs ...any) {
	if time.Since(c.reported[message]) >= certReminder {
		c.reported[message] = time.Now()
		c.Log.Log(ctx, level, message, append(attrs, "certificate", c.CertFile)...)
	}
}

func (c *Certificate) use(cert *tls.Certificate) {
	c.current.Store(cert)
	c.reported = make(map[string]time.Time)
	c.Expiry.Set(float64(cert.Leaf.NotAfter.Unix()))
}

// read returns the certificate that the files hold now.
func (c *Certificate) read() (*tls.Certificate, error) {
	if c.SelfSigned {
		selfSigning.Lock()
		defer selfSigning.Unlock()
		if err := SelfSigned(c.CertFile, c.KeyFile, c.Hosts, c.IPs); err != nil {
			return nil, err
		}
	}
	config, err := LoadTLS(c.CertFile, c.KeyFile, c.Hosts)
	if err == nil && c.SelfSigned && time.Now().After(config.Certificates[0].Leaf.NotAfter) {
		if err := selfSign(c.CertFile, c.KeyFile, c.Hosts, c.IPs); err != nil {
			return nil, err
		}
		config, err = LoadTLS(c.CertFile, c.KeyFile, c.Hosts)
	}
	if err != nil {
		return nil, err
	}
	return &config.Certificates[0], nil
}
