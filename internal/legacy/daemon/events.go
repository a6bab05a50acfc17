package daemon

import (
	"log/slog"
	"sync"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/store"
	"github.com/frostfed/frostfed/protocols"
)

// Event is news for the operator: exactly one of its pointers or Decision is set.
type Event struct {
	At        time.Time
	Decision  federation.Decision
	Fault     *protocols.Fault
	Submitted *Submitted
	Started   *Started

	kept *store.Event
	// Newest names the newest event in the database when this one was published, which may be this one.
	Newest store.Cursor
}

// Kept reports whether the database has the event, for clients that were away.
func (e Event) Kept() bool { return e.kept != nil }

// Started says that the daemon started. Each start is kept, so that there is always an event to go on from.
type Started struct{ Version string }

// Submitted says what the chain backend answered to a transaction.
type Submitted struct {
	Request federation.RequestID
	TxID    chainhash.Hash
	Err     error
}

// lasting reports whether an event matters to a client that was away. Others say how far something is, repeat
// themselves, or can be caused by another member as often as it likes.
func (d *Daemon) lasting(e Event) bool {
	switch decision := e.Decision.(type) {
	case federation.RequestJudged:
		return decision.Member == d.cfg.Core.Self
	case federation.RequestProposed:
		return decision.Proposer == d.cfg.Core.Self
	case federation.KeyReady:
		return decision.Fresh
	case federation.KeyFailed, federation.PayoutListAdded, federation.RequestSigned, federation.RequestConfirmed,
		federation.RequestUndone, federation.CoinReceived, federation.CoinLost, federation.EvidenceFound, federation.LogOlder, federation.LogBroken,
		federation.EpochActive, federation.EpochUndone, federation.EpochUnknown, federation.EpochClosed:
		return true
	}
	return e.Started != nil
}

// keep returns what the database is to keep of an event: one entry, or none.
func (d *Daemon) keep(e *Event) []*store.Event {
	if d.cfg.Encode == nil || !d.lasting(*e) {
		return nil
	}
	e.kept = &store.Event{Body: d.cfg.Encode(d, *e)}
	return []*store.Event{e.kept}
}

// begin notes that the daemon started, before anything else happens.
func (d *Daemon) begin() error {
	e := Event{At: time.Now(), Started: &Started{Version: d.cfg.Core.Version}}
	if err := d.cfg.Store.Write(nil, d.keep(&e)...); err != nil {
		return err
	}
	d.hub.publish(e)
	return nil
}

// subscriberBuffer is how many events a slow subscriber may lag behind before it
// loses some; it is told how many.
const subscriberBuffer = 1024

// Subscription receives events until it is closed.
type Subscription struct {
	C    <-chan Event
	hub  *hub
	c    chan Event
	lost int
}

// hub hands events to all subscribers without ever waiting for one.
type hub struct {
	mu     sync.Mutex
	subs   map[*Subscription]struct{}
	newest store.Cursor
	begun  store.Cursor // see Subscription.Begun
}

// Subscribe begins to receive events. Call Close when done.
func (d *Daemon) Subscribe() *Subscription {
	c := make(chan Event, subscriberBuffer)
	s := &Subscription{C: c, c: c, hub: &d.hub}
	d.hub.mu.Lock()
	defer d.hub.mu.Unlock()
	if d.hub.subs == nil {
		d.hub.subs = make(map[*Subscription]struct{})
	}
	d.hub.subs[s] = struct{}{}
	return s
}

// Newest names the newest event in the database. It is zero if events are not kept.
func (s *Subscription) Newest() store.Cursor {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	return s.hub.newest
}

// Begun names the event of the daemon's start. It is zero if events are not kept.
func (s *Subscription) Begun() store.Cursor {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	return s.hub.begun
}

// Lost returns how many events did not fit that the database does not have either, and resets the count.
func (s *Subscription) Lost() int {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	n := s.lost
	s.lost = 0
	return n
}

// Close ends the subscription.
func (s *Subscription) Close() {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	delete(s.hub.subs, s)
}

func (h *hub) publish(e Event) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if e.kept != nil {
		h.newest, e.kept.Body = e.kept.Cursor, nil // subscribers that lag hold no copies
	}
	if e.Started != nil {
		h.begun = h.newest
	}
	e.Newest = h.newest
	for s := range h.subs {
		select {
		case s.c <- e:
		default:
			if !e.Kept() {
				s.lost++
			}
		}
	}
}

// maxFaultKinds bounds what is remembered of faults: (member, kind) pairs.
const maxFaultKinds = 1024

// faultLog logs the first fault of each kind from each member, and counts the
// rest: a peer must not be able to fill the log.
type faultLog struct {
	log  *slog.Logger
	mu   sync.Mutex
	seen map[faultKey]int
}

type faultKey struct {
	culprit protocols.NodeID
	kind    string
}

func newFaultLog(log *slog.Logger) faultLog { return faultLog{log: log, seen: make(map[faultKey]int)} }

// note reports whether the fault is of a new kind for its culprit.
func (l *faultLog) note(f protocols.Fault) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	key := faultKey{f.Culprit, f.Kind}
	if _, known := l.seen[key]; !known && len(l.seen) >= maxFaultKinds {
		return false
	}
	l.seen[key]++
	if l.seen[key] > 1 {
		return false
	}
	l.log.Warn("protocol violation by a peer; further ones of this kind are only counted",
		"peer", peer.ID(f.Culprit).String(), "kind", f.Kind, "detail", f.Detail, "proof", len(f.Proof) > 0)
	return true
}

// FaultCount is how often a member committed a kind of fault since the start.
type FaultCount struct {
	Culprit protocols.NodeID
	Kind    string
	Count   int
}

// Faults lists the faults seen since the start, in no particular order.
func (d *Daemon) Faults() []FaultCount {
	d.faults.mu.Lock()
	defer d.faults.mu.Unlock()
	var out []FaultCount
	for key, n := range d.faults.seen {
		out = append(out, FaultCount{key.culprit, key.kind, n})
	}
	return out
}

type metrics struct {
	faults *prometheus.CounterVec

	evidence *prometheus.CounterVec
	unsent   prometheus.Counter
	lost     prometheus.Counter
	signed   prometheus.Gauge
	commit   prometheus.Histogram
	overlay  overlayMetrics
	pool     poolMetrics
}

func newMetrics(r prometheus.Registerer) *metrics {
	m := &metrics{
		faults: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "frostfed_faults_total", Help: "Protocol violations by members, of all layers."}, []string{"kind"}),
		evidence: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "frostfed_evidence_total",
			Help: "New proofs of misconduct by members, found by this member or received."}, []string{"kind"}),
		unsent: prometheus.NewCounter(prometheus.CounterOpts{Name: "frostfed_frames_unsent_total", Help: "Frames dropped because the other member is not connected or its queue is full. They are sent again."}),
		lost:   prometheus.NewCounter(prometheus.CounterOpts{Name: "frostfed_coins_lost_total", Help: "Coins that came to addresses of past epochs so late that nobody can spend them."}),
		signed: prometheus.NewGauge(prometheus.GaugeOpts{Name: "frostfed_signed_timestamp_seconds", Help: "Unix time at which the newest request was signed; 0: none since the start."}),
		commit: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "frostfed_commit_seconds", Help: "Time of one durable write to the database.",
			Buckets: prometheus.ExponentialBuckets(0.0001, 4, 8)}),
	}
	if r != nil {
		r.MustRegister(m.faults, m.evidence, m.unsent, m.lost, m.signed, m.commit, &m.overlay, &m.pool)
	}
	return m
}
