package frostfed

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/frostfed/frostfed/internal/server"
	"github.com/frostfed/frostfed/internal/server/access"
	"github.com/frostfed/frostfed/internal/server/metrics"
	"github.com/frostfed/frostfed/internal/server/web"
)

// APIConfig configures the listeners that a member opens in addition to the socket of [Config.ServeAPI]. The zero value
// opens no further listener. Relative paths are relative to Config.Dir. docs/library/api.md explains tokens and rights.
type APIConfig struct {
	// Listen is a TCP address for callers with a token, such as "127.0.0.1:9472". It uses TLS, unless it is a loopback
	// address and CertFile is empty. Tokens are created over the socket of ServeAPI.
	Listen string

	// Page is the TCP address of the member's page, with TLS as for Listen. Empty means a free port of 127.0.0.1.
	// Nothing listens there until the first session is created over the socket of ServeAPI.
	Page string

	// Hosts holds the DNS names by which callers reach Listen and Page. IP addresses and "localhost" always work.
	Hosts []string

	// CertFile and KeyFile hold the TLS certificate in PEM, and are read again every ten seconds. Without them the
	// member creates the self-signed certificate "api.crt" in Dir if it needs TLS.
	CertFile, KeyFile string

	// Metrics is a TCP address for /metrics, /livez and /readyz, without TLS or tokens. If it is set, the member
	// regularly tests whether the log makes progress; see docs/run/monitoring.md.
	Metrics string

	// Reload implements the call Reload. It returns the names of the changed settings that are now in force, and of
	// those that need a restart. If it is nil, the call fails.
	Reload func(ctx context.Context) (applied, needsRestart []string, err error)

	// Stop implements the call Stop. It runs in a goroutine of its own, and may call [Member.Close]. If it is nil, the
	// call fails.
	Stop func()
}

func (c Config) access() access.Config {
	return access.Config{
		Dir: c.Dir, Socket: c.ServeAPI, Listen: c.API.Listen, Page: c.API.Page,
		Metrics: c.API.Metrics, Hosts: c.API.Hosts, CertFile: c.API.CertFile, KeyFile: c.API.KeyFile,
		Reload: c.API.Reload, Stop: c.API.Stop, Stopped: ErrClosed, Log: c.Logger,
	}
}

// serve starts the API and its listeners. registry is nil without metrics. After an error the caller must call Close.
func (m *Member) serve(cfg Config, registry *prometheus.Registry) error {
	listeners := cfg.access()
	if registry != nil {
		listeners.Registerer = registry
	}
	m.access = access.New(listeners)
	m.api = server.New(m.inner, m.access.Interceptor())
	handlers := access.Handlers{
		API: m.api.Handler(), Member: m.Client(), Options: server.Encoding(), Page: web.Member(),
	}
	if registry != nil {
		m.metrics = metrics.Start(m.Client(), registry)
		handlers.Metrics = m.metrics.Handler()
	}
	return m.access.Start(handlers)
}

// URLs returns where this machine reaches [APIConfig.Listen] and [APIConfig.Metrics], which is useful with port 0. A
// URL is empty if its listener is off.
func (m *Member) URLs() (api, metrics string) { return m.access.URLs() }
