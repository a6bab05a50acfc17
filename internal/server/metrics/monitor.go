// Package metrics serves a member's /metrics, /livez and /readyz.
//
// A Monitor polls the member's API on its own schedule and answers requests from the latest sample. However often it's
// scraped, a scrape never reaches the event loop or adds a log entry.
package metrics

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/server/httpd"
)

const (
	pollInterval  = 10 * time.Second
	retryInterval = 2 * time.Second  // replaces pollInterval while the member is not ready
	pollTimeout   = 20 * time.Second // covers all calls in one poll; GetStatus may wait for the log

	// Maximum time charged for a single request; see httpd.Paced.
	maxMetricsCost = 100 * time.Millisecond
	maxReadyCost   = 10 * time.Millisecond
)

// A Monitor collects metrics and readiness checks for one member.
type Monitor struct {
	member   *client.Client
	registry *prometheus.Registry
	last     atomic.Pointer[sample] // never nil
	events   *prometheus.CounterVec

	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// Start starts monitoring a member and registers its metrics, along with the process's. The caller must call Close.
func Start(member *client.Client, registry *prometheus.Registry) *Monitor {
	m := &Monitor{member: member, registry: registry}
	m.events = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "frostfed_events_total",
		Help: "Events since startup, by the API's Event.Type. Faults are member_faulty, evidence_saved and problem.",
	}, []string{"type"})
	for number := range pb.Event_Type_name {
		// Create the series up front. If one only appeared with its first event, increase() would miss that event.
		if t := pb.Event_Type(number); t > pb.Event_TYPE_STARTED {
			m.events.WithLabelValues(label(t, "TYPE_"))
		}
	}

	m.last.Store(&sample{err: errStarting})
	registry.MustRegister(collector{&m.last}, m.events, collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))

	ctx, cancel := context.WithCancel(context.Background())
	m.cancel = cancel
	m.wg.Go(func() { m.poll(ctx) })
	m.wg.Go(func() { m.countEvents(ctx) })
	return m
}

// Close stops monitoring the member. From then on, /readyz fails. It's safe to call more than once.
func (m *Monitor) Close() {
	m.cancel()
	m.wg.Wait()
	m.last.Store(&sample{err: errStopped})
}

func (m *Monitor) poll(ctx context.Context) {
	for {
		s := takeSample(ctx, m.member)
		m.last.Store(s)
		interval := pollInterval
		if len(s.failures()) > 0 {
			interval = retryInterval
		}
		if !repeat.Pause(ctx, interval) {
			return
		}
	}
}

// countEvents runs until ctx is done or the member stops. If the member stops, the next sample will report it.
func (m *Monitor) countEvents(ctx context.Context) {
	stream, err := m.member.StreamEvents(ctx, new(pb.StreamEventsRequest))
	if err != nil {
		return
	}
	defer stream.Close()
	for stream.Receive() {
		if t := stream.Msg().GetType(); t > pb.Event_TYPE_STARTED {
			m.events.WithLabelValues(label(t, "TYPE_")).Inc()
		}
	}
}

// Handler serves /metrics for Prometheus, plus /livez and /readyz. /livez only shows that the process is responding.
// /readyz returns the failed checks as a JSON array, with status 503 unless the array is empty.
func (m *Monitor) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", httpd.Paced(maxMetricsCost, promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{})))
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.Handle("GET /readyz", httpd.Paced(maxReadyCost, http.HandlerFunc(m.serveReady)))
	return mux
}

func (m *Monitor) serveReady(w http.ResponseWriter, _ *http.Request) {
	failures := m.last.Load().failures()
	w.Header().Set("Content-Type", "application/json")
	if len(failures) > 0 {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	_ = json.NewEncoder(w).Encode(failures) // the client may have disconnected
}
