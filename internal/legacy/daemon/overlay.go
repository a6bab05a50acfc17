package daemon

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/protocols"
)

// overlayMetrics tells what goes over members. The loop looks now and then, because the
// core is its own; whoever collects gets what it saw last.
type overlayMetrics struct {
	seen atomic.Pointer[federation.OverlayView]
	next protocols.Time // of the loop
}

// overlayLook is how often the loop looks, in milliseconds.
const overlayLook = 5_000

var (
	overlayMembers = prometheus.NewDesc("frostfed_overlay_members", "Members that are reached only through others.", nil, nil)
	overlayRoutes  = prometheus.NewDesc("frostfed_overlay_routes_min", "Fewest routes without a common member to a member without a connection, as far as they are used. Below f+1 fewer bad members than allowed could cut it off. Absent while all are connected.", nil, nil)
	overlayFrames  = prometheus.NewDesc("frostfed_overlay_frames_total", "Frames that go through members. Own ones are routed or flooded; those of others are forwarded; delivered are for this member. Dropped ones: repeated is usual, over_budget and queue_full mean more traffic than is forwarded, bad_signature a bad neighbour, other_roster a change of members.", []string{"outcome"}, nil)
	overlayBytes   = prometheus.NewDesc("frostfed_overlay_sent_bytes_total", "Bytes sent to neighbours in frames that go through members, for this member and for others.", nil, nil)
)

func (m *overlayMetrics) look(now protocols.Time, core *federation.Core) {
	if now >= m.next {
		v := core.Overlay()
		m.next = now + overlayLook
		m.seen.Store(&v)
	}
}

// Describe implements prometheus.Collector.
func (m *overlayMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{overlayMembers, overlayRoutes, overlayFrames, overlayBytes} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (m *overlayMetrics) Collect(ch chan<- prometheus.Metric) {
	v := m.seen.Load()
	if v == nil {
		return
	}
	ch <- prometheus.MustNewConstMetric(overlayMembers, prometheus.GaugeValue, float64(v.Members))
	if v.RoutesMin >= 0 {
		ch <- prometheus.MustNewConstMetric(overlayRoutes, prometheus.GaugeValue, float64(v.RoutesMin))
	}
	for _, c := range []struct {
		outcome string
		frames  uint64
	}{
		{"routed", v.Stats.Routed}, {"flooded", v.Stats.Floods}, {"forwarded", v.Stats.Forwarded}, {"delivered", v.Stats.Delivered},
		{"repeated", v.Stats.Repeated}, {"over_budget", v.Stats.OverBudget}, {"queue_full", v.Stats.Dropped},
		{"other_roster", v.Stats.OtherContext}, {"bad_signature", v.Stats.BadSignatures},
	} {
		ch <- prometheus.MustNewConstMetric(overlayFrames, prometheus.CounterValue, float64(c.frames), c.outcome)
	}
	ch <- prometheus.MustNewConstMetric(overlayBytes, prometheus.CounterValue, float64(v.Stats.SentBytes))
}
