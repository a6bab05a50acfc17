package p2p

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/frostfed/frostfed/protocols"
)

// Reasons for Send or a writer to drop a frame.
const (
	dropUnknown = "unknown" // no such member or protocol
	dropSize    = "size"    // empty or above MaxFrame
	dropDown    = "down"    // the member is not up
	dropFull    = "full"    // the member reads more slowly than this node sends
	dropStream  = "stream"  // the stream broke
	dropClosing = "closing"
)

// metrics holds a host's Prometheus collectors. Every label has a fixed set of values, except for "member", which has
// one per member.
type metrics struct {
	reg         prometheus.Registerer
	all         []prometheus.Collector
	frames      *prometheus.CounterVec
	bytes       *prometheus.CounterVec
	drops       *prometheus.CounterVec
	faults      *prometheus.CounterVec
	refused     prometheus.Counter
	punches     *prometheus.CounterVec
	limited     *prometheus.CounterVec
	badAnswers  prometheus.Counter
	reentries   prometheus.Counter
	lookups     *prometheus.HistogramVec
	adverts     *prometheus.CounterVec
	addrRecords *prometheus.CounterVec
	relays      *prometheus.CounterVec
}

func newMetrics(h *Host) *metrics {
	opts := func(name, help string) prometheus.CounterOpts {
		return prometheus.CounterOpts{Namespace: "frostfed", Subsystem: "p2p", Name: name, Help: help}
	}
	counters := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(opts(name, help), labels)
	}

	m := &metrics{
		frames: counters("frames_total",
			"Frames sent to (out) and received from (in) members.", "direction", "protocol"),
		bytes: counters("bytes_total",
			"Frame payload bytes sent to (out) and received from (in) members.", "direction", "protocol"),
		drops: counters("drops_total",
			"Outgoing frames dropped: unknown (no such member or protocol), size (empty or too large), down "+
				"(member not connected, which is normal), full (slow member or a flood), stream (the stream "+
				"broke) or closing (shutting down).", "reason"),
		faults: counters("faults_total",
			"Protocol violations by members: frame_size (empty or oversized frame), gossip (malformed "+
				"gossip), heartbeat (malformed heartbeat response) or cloned (two processes share one identity).",
			"kind"),
		refused: prometheus.NewCounter(opts("refused_streams_total",
			"Streams that non-members opened on members-only protocols.")),
		punches: counters("hole_punches_total",
			"Attempts to make a relayed connection direct. The method is punch (both sides dial) or dial_back "+
				"(only this node dials), and the outcome is ok or failed.",
			"method", "outcome"),
		limited: counters("limited_total",
			"Refusals: dht (too many requests from one address), private_address (an untrusted peer supplied a "+
				"private address), circuits (too many connections through one relay), identity (not Ed25519).",
			"service"),
		badAnswers: prometheus.NewCounter(opts("dht_bad_answers_total",
			"DHT responses that exceeded a limit. The server is malicious or running different software.")),
		reentries: prometheus.NewCounter(opts("dht_reentries_total",
			"Attempts to join the DHT with an empty routing table. Increases while all seed nodes are down.")),
		adverts: counters("dht_adverts_total",
			"Attempts to advertise this node in the DHT, by outcome: ok or failed.", "outcome"),
		addrRecords: counters("address_records_total",
			"Address records received from members: new (stored), known (nothing new), bad (couldn't be "+
				"verified) or limited (over the sender's rate limit).", "outcome"),
		relays: counters("bad_relays_total",
			"Relay failures: silent (a dial or heartbeat timed out), slow (round trip over 1 s with another "+
				"relay available), garbled (the handshake failed), broken (a circuit closed, including when a "+
				"member restarts) or unusable (a reservation failed its test).", "reason"),
		lookups: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Namespace: "frostfed",
			Subsystem: "p2p",
			Name:      "dht_lookup_seconds",
			Help:      "Duration of DHT lookups for members, by outcome: ok or failed.",
			Buckets:   []float64{.01, .03, .1, .3, 1, 3, 10},
		}, []string{"outcome"}),
	}

	m.all = []prometheus.Collector{
		m.frames, m.bytes, m.drops, m.faults, m.refused, m.punches, m.limited, m.badAnswers, m.reentries, m.lookups,
		m.adverts, m.addrRecords, m.relays, linkCollector{h},
	}
	return m
}

// register adds the metrics to reg. It must be called after the host exists, because a scrape reads from the host.
func (m *metrics) register(reg prometheus.Registerer) error {
	m.reg = reg
	if reg == nil {
		return nil
	}
	for i, c := range m.all {
		if err := reg.Register(c); err != nil {
			m.all = m.all[:i]
			m.close()
			return fmt.Errorf("register metrics: %w", err)
		}
	}
	return nil
}

// close unregisters the metrics so that a host can be restarted in the same process.
func (m *metrics) close() {
	if m.reg == nil {
		return
	}
	for _, c := range m.all {
		m.reg.Unregister(c)
	}
}

func (m *metrics) sent(p protocols.Protocol, frames, bytes int) {
	m.frames.WithLabelValues("out", string(p)).Add(float64(frames))
	m.bytes.WithLabelValues("out", string(p)).Add(float64(bytes))
}

func (m *metrics) received(p protocols.Protocol, bytes int) {
	m.frames.WithLabelValues("in", string(p)).Inc()
	m.bytes.WithLabelValues("in", string(p)).Add(float64(bytes))
}

// linkCollector reports each member's state at scrape time.
type linkCollector struct{ h *Host }

var (
	upDesc = prometheus.NewDesc("frostfed_p2p_member_up",
		"1 if the member is connected and accepts this node.", []string{"member"}, nil)
	rttDesc = prometheus.NewDesc("frostfed_p2p_member_rtt_seconds",
		"Round-trip time of the last heartbeat.", []string{"member"}, nil)
	relayedDesc = prometheus.NewDesc("frostfed_p2p_member_relayed",
		"1 if the connection to the member goes through a relay.", []string{"member"}, nil)
	slotsDesc = prometheus.NewDesc("frostfed_p2p_relay_slots",
		"Number of relay reservations that passed their last test. A private node needs at least one.", nil, nil)
	publicDesc = prometheus.NewDesc("frostfed_p2p_public",
		"1 if other nodes can dial this node.", nil, nil)
	membersDesc = prometheus.NewDesc("frostfed_p2p_members_up",
		"Number of other members that are connected and accept this node.", nil, nil)
)

// Describe implements prometheus.Collector.
func (c linkCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- upDesc
	ch <- relayedDesc
	ch <- slotsDesc
	ch <- publicDesc
	ch <- rttDesc
	ch <- membersDesc
}

// Collect implements prometheus.Collector.
func (c linkCollector) Collect(ch chan<- prometheus.Metric) {
	members := 0.0
	for _, l := range c.h.members() {
		l.mu.Lock()
		up := l.up
		rtt := l.rtt.Seconds()
		l.mu.Unlock()

		ch <- prometheus.MustNewConstMetric(upDesc, prometheus.GaugeValue, boolToFloat(up), l.id.String())
		_, relay, _ := c.h.paths.Path(l.id)
		ch <- prometheus.MustNewConstMetric(relayedDesc, prometheus.GaugeValue, boolToFloat(relay != ""), l.id.String())
		if up {
			members++
			ch <- prometheus.MustNewConstMetric(rttDesc, prometheus.GaugeValue, rtt, l.id.String())
		}
	}

	ch <- prometheus.MustNewConstMetric(membersDesc, prometheus.GaugeValue, members)
	working, _ := c.h.paths.Reservations()
	ch <- prometheus.MustNewConstMetric(slotsDesc, prometheus.GaugeValue, float64(len(working)))
	ch <- prometheus.MustNewConstMetric(publicDesc, prometheus.GaugeValue, boolToFloat(c.h.paths.Public()))
}

func boolToFloat(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}

func (m *metrics) dropped(reason string, frames int) {
	if frames > 0 {
		m.drops.WithLabelValues(reason).Add(float64(frames))
	}
}
