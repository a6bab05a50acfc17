package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"golang.org/x/sync/errgroup"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/httpd"
	"github.com/frostfed/frostfed/internal/legacy/api"
	"github.com/frostfed/frostfed/internal/legacy/archive"
	"github.com/frostfed/frostfed/internal/legacy/node"
)

// services of a running member, for its operator.
type services struct {
	node    *node.Node
	dir     node.Dir
	api     node.APIConfig
	metrics string // address; empty: none
	pool    string // the same, for the operator's pool nodes
	public  string // the same, for miners and everybody else
	address string // file for the pool's address; empty: none
	log     *slog.Logger
	stop    func()                                                       // ends the process, or the member of a demo
	reload  func(context.Context) (applied, restart []string, err error) // of api.Deps
}

// serve starts the API, and what else callers are to reach. It ends with ctx, and the group
// fails if a part of it does. The operator's socket opens last, so that all the rest
// is there when it answers.
func serve(ctx context.Context, group *errgroup.Group, s services) error {
	metrics := newHTTPMetrics(s.node.Registry)
	deps := api.Deps{Daemon: s.node.Daemon, Host: s.node.Host, Charter: s.node.Charter, Network: s.node.Network, Epochs: archive.Dir(s.dir.Epochs()),
		Tokens: s.dir.Tokens(), Log: s.log, Metrics: metrics.limits,
		Version: buildVersion().Version, Started: s.node.Started, CopyState: s.node.CopyState, Events: s.node.Events, EventsBack: s.node.EventsBack, Answers: func() []*v1.JoinAnswer { return joinAnswers(s.node) }, Reload: s.reload, Stop: s.stop}
	var service *api.API
	var err error
	var opening sync.Mutex
	var page string
	deps.Page = func() (string, error) { // nothing listens until somebody wants the page
		opening.Lock()
		defer opening.Unlock()
		if page != "" {
			return page, nil
		}
		cfg := s.api
		if cfg.Page == "" {
			cfg.Page, cfg.CertFile = "127.0.0.1:0", ""
		}
		l, config, err := s.listenAPI(ctx, group, metrics, "page", cfg.Page, cfg)
		if err != nil {
			return "", err
		}
		group.Go(func() error { return service.ServePage(ctx, l, s.api.Hosts, config) })
		page = pageURL(l.Addr().(*net.TCPAddr), config != nil)
		return page, nil
	}
	service, err = api.New(deps)
	if err != nil {
		return err
	}
	if path := s.dir.ReadSocket(s.api); path != "" {
		l, err := api.Listen(path, 0o660)
		if err != nil {
			return hint.Add(err, "check read_socket under [api] in config.toml")
		}
		group.Go(func() error { return keepSocket(ctx, l, 0o660, service.ServeReader, s.log) })
	}
	if s.api.Listen != "" {
		l, config, err := s.listenAPI(ctx, group, metrics, "listen", s.api.Listen, s.api)
		if err != nil {
			return err
		}
		group.Go(func() error { return service.ServeRemote(ctx, l, s.api.Hosts, config) })
	}
	for _, pool := range []struct{ key, what, address string }{
		{"pool.listen", "the pool", s.pool},
		{"pool.public", "the pool to the public", s.public},
	} {
		if pool.address == "" {
			continue
		}
		l, err := listenOpen(pool.what, pool.address, s.log)
		if err != nil {
			return err
		}
		server := httpd.Server{Name: pool.key, Handler: api.PoolHandler(deps), Log: s.log, Metrics: metrics.limits}
		group.Go(func() error { return server.Serve(ctx, l) })
	}
	if s.address != "" {
		group.Go(func() error { api.KeepAddress(ctx, deps, s.address, s.log); return nil })
	}
	if s.metrics != "" {
		l, err := listenOpen("metrics", s.metrics, s.log)
		if err != nil {
			return err
		}
		ready := api.Readiness(s.node.Daemon)
		group.Go(func() error { return serveMetrics(ctx, l, s.node.Registry, ready, metrics, s.log) })
	}
	l, err := api.Listen(s.dir.Socket(), 0o600)
	if err != nil {
		return err
	}
	serveOperator := func(ctx context.Context, l net.Listener) error { return api.Serve(ctx, l, service.Operator()) }
	group.Go(func() error { return keepSocket(ctx, l, 0o600, serveOperator, s.log) })
	return nil
}

// pageURL returns where a browser of this machine finds a page, also if a container publishes its port there.
func pageURL(at *net.TCPAddr, tls bool) string {
	u := url.URL{Scheme: "http", Host: at.String(), Path: "/"}
	if tls {
		u.Scheme = "https"
	}
	if at.IP.IsUnspecified() {
		u.Host = net.JoinHostPort("127.0.0.1", strconv.Itoa(at.Port))
	}
	return u.String()
}

// listenAPI listens for callers with a token at the address that key names in the configuration: with TLS, unless
// only this machine reaches the address and there is no certificate.
func (s services) listenAPI(
	ctx context.Context, group *errgroup.Group, metrics httpMetrics, key, address string, cfg node.APIConfig,
) (net.Listener, *tls.Config, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, nil, hint.Add(fmt.Errorf("serve the API: %w", err), "give another address as %s under [api] in config.toml, or none", key)
	}
	at := l.Addr().(*net.TCPAddr)
	if at.IP.IsLoopback() && cfg.CertFile == "" {
		s.log.Info("serving the API to callers with a token", "address", "http://"+at.String())
		return l, nil, nil
	}
	cert := &api.Certificate{
		CertFile: cfg.CertFile, KeyFile: cfg.KeyFile, Hosts: cfg.Hosts,
		Log: s.log, Expiry: metrics.expiry.WithLabelValues("api." + key),
	}
	if cert.CertFile == "" {
		cert.CertFile, cert.KeyFile = s.dir.APICert()
		cert.SelfSigned, cert.IPs = true, reachedAt(at.IP)
	}
	config, err := cert.Load()
	if err != nil {
		return nil, nil, errors.Join(err, l.Close())
	}
	group.Go(func() error { cert.Watch(ctx); return nil })
	s.log.Info("serving the API to callers with a token", "address", "https://"+at.String(),
		"certificate", cert.CertFile, "sha256", cert.Fingerprint())
	return l, config, nil
}

// reachedAt returns the addresses by which callers reach a listener: those of this machine if it
// listens on all.
func reachedAt(ip net.IP) []net.IP {
	if !ip.IsUnspecified() {
		return []net.IP{ip}
	}
	var all []net.IP
	addrs, _ := net.InterfaceAddrs() // without them the certificate is good for names
	for _, a := range addrs {
		if n, ok := a.(*net.IPNet); ok {
			all = append(all, n.IP)
		}
	}
	return all
}

// httpMetrics are the metrics of the HTTP listeners of a process.
type httpMetrics struct {
	limits *httpd.Metrics
	expiry *prometheus.GaugeVec
}

func newHTTPMetrics(registry prometheus.Registerer) httpMetrics {
	m := httpMetrics{httpd.NewMetrics(), prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "frostfed_tls_expiry_timestamp_seconds",
		Help: "Unix time at which the TLS certificate of a listener expires.",
	}, []string{"listener"})}
	registry.MustRegister(m.limits, m.expiry)
	return m
}

// serveMetrics serves metrics and health until ctx ends.
func serveMetrics(
	ctx context.Context, l net.Listener, registry *prometheus.Registry, ready func(context.Context) []api.Unready,
	metrics httpMetrics, log *slog.Logger,
) error {
	registerMetrics(registry, ready)
	handler := api.MetricsHandler(registry, ready)
	return httpd.Server{Name: "metrics", Handler: handler, Log: log, Metrics: metrics.limits}.Serve(ctx, l)
}

// registerMetrics adds what the parts of a node do not register themselves.
func registerMetrics(registry *prometheus.Registry, ready func(context.Context) []api.Unready) {
	registry.MustRegister(api.ReadinessMetric(ready), collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
}

// listenOpen listens for whoever reaches the address.
func listenOpen(what, address string, log *slog.Logger) (net.Listener, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, hint.Add(fmt.Errorf("serve %s: %w", what, err), "give another address in config.toml, or none")
	}
	log.Info("serving "+what, "address", l.Addr().String())
	return l, nil
}

// joinAnswers are what members said to the application of this node, by member.
func joinAnswers(n *node.Node) []*v1.JoinAnswer {
	var out []*v1.JoinAnswer
	for id, p := range n.JoinProgress() {
		m := &v1.Member{PeerId: peer.ID(id).String()}
		if i := n.Charter.Index(id); i >= 0 {
			index := int32(i)
			m.Index, m.Name = &index, n.Charter.Cards[i].Name
		}
		out = append(out, &v1.JoinAnswer{Member: m, Standing: p.Standing.String(), Approvals: int32(p.Approvals), Needed: int32(p.Needed), Text: p.Text})
	}
	slices.SortFunc(out, func(a, b *v1.JoinAnswer) int { return strings.Compare(a.Member.PeerId, b.Member.PeerId) })
	return out
}
