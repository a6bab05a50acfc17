package daemon

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/protocols/overlay"
)

// What was seen last is what is collected; a gauge that would lie is absent.
func TestOverlayMetrics(t *testing.T) {
	reg := prometheus.NewPedanticRegistry()
	var m overlayMetrics
	reg.MustRegister(&m)
	collected := func() map[string]float64 {
		t.Helper()
		families, err := reg.Gather()
		if err != nil {
			t.Fatal(err)
		}
		out := map[string]float64{}
		for _, f := range families {
			for _, metric := range f.Metric {
				name := strings.TrimPrefix(f.GetName(), "frostfed_overlay_")
				for _, l := range metric.Label {
					name += " " + l.GetValue()
				}
				out[name] = metric.GetGauge().GetValue() + metric.GetCounter().GetValue()
			}
		}
		return out
	}
	if got := collected(); len(got) != 0 {
		t.Errorf("before the first look: %v", got)
	}
	m.seen.Store(&federation.OverlayView{Members: 3, RoutesMin: 2, Stats: overlay.Stats{Routed: 5, Forwarded: 7, BadSignatures: 1, SentBytes: 900}})
	got := collected()
	for name, want := range map[string]float64{"members": 3, "routes_min": 2, "frames_total routed": 5, "frames_total forwarded": 7,
		"frames_total bad_signature": 1, "frames_total flooded": 0, "sent_bytes_total": 900} {
		if v, ok := got[name]; !ok || v != want {
			t.Errorf("%s is %v, want %v", name, v, want)
		}
	}
	m.seen.Store(&federation.OverlayView{RoutesMin: -1})
	if _, ok := collected()["routes_min"]; ok {
		t.Error("a number of routes although all have connections")
	}
}
