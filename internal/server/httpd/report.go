package httpd

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// logInterval is the least time between two log lines about the same limit of a listener.
const logInterval = 10 * time.Minute

// Metrics counts how often the listeners of a process reached their limits. It is a prometheus.Collector.
type Metrics struct{ *prometheus.CounterVec }

// NewMetrics returns counters that are not registered yet.
func NewMetrics() *Metrics {
	return &Metrics{prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "frostfed_http_limited_total",
		Help: "HTTP requests that were refused, and connections that were closed, because a limit was reached.",
	}, []string{"listener", "limit"})}
}

// report counts and logs that a client reached a limit.
func (l *listener) report(limit *Limit, client string) {
	if limit == errBrokenBody {
		return
	}
	if l.Metrics != nil {
		l.Metrics.WithLabelValues(l.Name, limit.Name).Inc()
	}

	l.mu.Lock()
	due := time.Since(l.lastLogged[limit.Name]) >= logInterval
	if due {
		l.lastLogged[limit.Name] = time.Now()
	}
	l.mu.Unlock()
	if due {
		l.Log.Warn("an HTTP client reached a limit", "listener", l.Name, "limit", limit.Name, "client", client)
	}
}

// refuse answers a request that reached a limit.
func (l *listener) refuse(w http.ResponseWriter, r *http.Request, limit *Limit) {
	l.report(limit, clientKey(ClientAddr(r)))
	if limit.Status == http.StatusTooManyRequests || limit.Status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "5")
	}
	if l.Refuse != nil {
		l.Refuse(w, r, limit)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(limit.Status)
	_ = json.NewEncoder(w).Encode(map[string]string{"error": limit.Message}) // the client may be gone
}

// errorLog receives the messages of net/http. A panic of a handler is an error. All else is logged at level debug,
// because any client can cause it, for example with a failed handshake.
type errorLog struct{ log *slog.Logger }

func (e errorLog) Write(p []byte) (int, error) {
	text := strings.TrimSpace(string(p))
	if strings.HasPrefix(text, "http: panic serving") || strings.HasPrefix(text, "http2: panic serving") {
		e.log.Error("an HTTP handler panicked", "err", text)
	} else {
		e.log.Debug("an HTTP connection failed", "err", text)
	}
	return len(p), nil
}
