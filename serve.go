package frostfed

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/frostfed/frostfed/internal/server"
	"github.com/frostfed/frostfed/internal/server/access"
	"github.com/frostfed/frostfed/internal/server/metrics"
)

// APIConfig configures the listeners that a member opens in addition to the socket of [Config.ServeAPI]. The zero value
// opens none. [access.Settings] documents the fields, and docs/library/api.md explains tokens and rights.
type APIConfig = access.Settings

func (c Config) access() access.Config {
	return access.Config{Settings: c.API, Dir: c.Dir, Socket: c.ServeAPI, Stopped: ErrClosed, Log: c.Logger}
}

// serve starts the API and its listeners. registry is nil without metrics. After an error the caller must call Close.
func (m *Member) serve(cfg Config, registry *prometheus.Registry) error {
	listeners := cfg.access()
	if registry != nil {
		listeners.Registerer = registry
	}
	m.access = access.New(listeners)
	m.api = server.New(m.inner, m.funds, m.access.Interceptor())
	handlers := access.Handlers{API: m.api.Handler(), Member: m.Client(), Options: server.Encoding()}
	if registry != nil {
		m.metrics = metrics.Start(m.Client(), registry)
		handlers.Metrics = m.metrics.Handler()
	}
	return m.access.Start(handlers)
}

// URLs returns where this machine reaches APIConfig.Listen and APIConfig.Metrics, which is useful with port 0. A
// URL is empty if its listener is off.
func (m *Member) URLs() (api, metrics string) { return m.access.URLs() }
