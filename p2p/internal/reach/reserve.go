package reach

import (
	"context"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/event"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/host/eventbus"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/client"

	"github.com/frostfed/frostfed/p2p/internal/peers"
)

const (
	// renewInterval is the time between renewals. Reservations last an hour on both our relays and stock libp2p ones.
	// The expiry time in the relay's response is ignored, because its clock may be wrong.
	renewInterval = 20 * time.Minute
	lifetime      = time.Hour

	probeInterval = 5 * time.Minute // time between probes of a working reservation
	retryInterval = time.Minute     // delay after a refusal or a failed probe
)

// A verdict is what this node knows about a reservation.
type verdict int

const (
	pending verdict = iota // the first request or probe is still running
	refused                // the relay didn't grant it
	failing                // the relay granted it, but the last probe failed
	working                // the last probe succeeded
)

// A reservation lets peers open circuits to this node through a relay. Each has its own goroutine, so that an
// unresponsive relay can't delay the others.
type reservation struct {
	relay   peer.ID
	conn    network.Conn // a relay drops the reservation when the connection closes
	stop    context.CancelFunc
	wake    signal        // asks for a probe right away
	decided chan struct{} // closed once verdict is no longer pending

	// These are guarded by Manager.mu.
	verdict verdict
	probed  time.Time // when the last probe ended, or when NoteIsolation asked for another
}

// state returns the verdict, or refused if r is nil or has ended. The caller must hold Manager.mu.
func (r *reservation) state() verdict {
	if r == nil || r.conn.IsClosed() {
		return refused
	}
	return r.verdict
}

// A signal wakes one goroutine. It has a buffer of one.
type signal chan struct{}

func (s signal) send() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// await waits for the signal or the deadline, and returns false if ctx is done first.
func (s signal) await(ctx context.Context, deadline time.Time) bool {
	timer := time.NewTimer(time.Until(deadline))
	defer timer.Stop()
	select {
	case <-s:
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// startReserving starts the goroutines that maintain this node's reservations.
func (m *Manager) startReserving(ctx context.Context) error {
	bus := m.cfg.Host.EventBus()
	sub, err := bus.Subscribe([]any{new(event.EvtPeerIdentificationCompleted), new(event.EvtPeerProtocolsUpdated)},
		eventbus.BufSize(64))
	if err != nil {
		return err
	}
	emitter, err := bus.Emitter(new(event.EvtAutoRelayAddrsUpdated), eventbus.Stateful)
	if err != nil {
		sub.Close()
		return err
	}

	updated := make(signal, 1)
	m.cfg.Go(func() {
		defer emitter.Close()
		m.keepAnnouncing(ctx, updated, emitter)
	})
	m.cfg.Go(func() {
		defer sub.Close()
		for {
			select {
			case <-sub.Out():
			case <-m.changed:
			case <-ctx.Done():
				return
			}

			m.updateReservations(ctx)
			updated.send()
		}
	})
	for _, s := range m.slots {
		m.cfg.Go(func() { m.keepFilled(ctx, s) })
	}
	return nil
}

// updateReservations ends the reservations that are no longer needed, makes the missing ones on seed nodes, and wakes
// the goroutines that may have work to do.
//
// Even a public node keeps a reservation on every seed node that offers relaying, because reachability depends on both
// ends: an IPv4-only server can't dial an IPv6-only one. There's no need to announce these, because members try those
// relays anyway; see [Manager.Circuits].
func (m *Manager) updateReservations(ctx context.Context) {
	// Two members that can both reach a third don't need a circuit through it, since it forwards their frames (see
	// package overlay).
	seeds := m.relaysAmong(slices.DeleteFunc(m.cfg.Relays(), m.cfg.IsMember))

	m.mu.Lock()
	defer m.mu.Unlock()
	for relay, r := range m.reservations {
		isNeeded := slices.Contains(seeds, relay) || m.isClaimed(relay)
		if !isNeeded || r.conn.IsClosed() || !m.OffersRelay(relay) {
			m.end(r)
		}
	}
	for _, seed := range seeds {
		m.reserve(ctx, seed)
	}
	for _, s := range m.slots {
		s.wake.send()
	}
}

// reserve returns the reservation on a relay, and starts one if necessary. It returns nil if the relay isn't directly
// connected. The caller must hold m.mu.
func (m *Manager) reserve(ctx context.Context, relay peer.ID) *reservation {
	if r := m.reservations[relay]; r != nil {
		return r
	}
	conn := m.Direct(relay)
	if conn == nil || conn.IsClosed() {
		return nil
	}

	ctx, stop := context.WithCancel(network.WithNoDial(ctx, "a reservation ends with its connection"))
	r := &reservation{relay: relay, conn: conn, stop: stop, wake: make(signal, 1), decided: make(chan struct{})}
	m.reservations[relay] = r
	m.cfg.Host.ConnManager().Protect(relay, slotTag)
	m.cfg.Go(func() { m.maintain(ctx, r) })
	return r
}

// end stops maintaining a reservation. The connection stays open, so circuits through the relay aren't interrupted, and
// peers can use the old address until the relay lets the reservation expire. The caller must hold m.mu.
func (m *Manager) end(r *reservation) {
	r.stop()
	r.verdict = refused
	delete(m.reservations, r.relay)
	m.cfg.Host.ConnManager().Unprotect(r.relay, slotTag)
}

// maintain makes a reservation, then renews and probes it until ctx is canceled.
func (m *Manager) maintain(ctx context.Context, r *reservation) {
	var granted time.Time // when the relay last granted the reservation
	result := pending
	for {
		// A relay may have forgotten the reservation, so a probe only counts as failed right after a renewal.
		isFirst := result == pending
		if result != working || time.Since(granted) >= renewInterval || m.probe(ctx, r.relay) != nil {
			result = m.request(ctx, r.relay)
			if result != refused {
				granted = time.Now()
			} else if time.Since(granted) < lifetime {
				result = failing // the relay may still honor the previous grant
			}
		}

		m.mu.Lock()
		if ctx.Err() == nil {
			r.verdict = result
			r.probed = time.Now()
		}
		m.mu.Unlock()
		if isFirst {
			close(r.decided)
		}
		m.changed.send()

		pause := probeInterval
		if result != working {
			pause = retryInterval
		}
		if !r.wake.await(ctx, time.Now().Add(pause)) {
			return
		}
	}
}

// request asks a relay for a reservation, and probes it.
func (m *Manager) request(ctx context.Context, relay peer.ID) verdict {
	reserveCtx, cancel := context.WithTimeout(ctx, m.cfg.Timing.Dial)
	defer cancel()
	_, reserveErr := client.Reserve(reserveCtx, stoppingHost{m.cfg.Own, reserveCtx}, peer.AddrInfo{ID: relay})
	if reserveCtx.Err() != nil {
		return refused
	}

	// Probe even after an error. libp2p reports one if the relay's clock is far behind, although the reservation works.
	err := m.probe(ctx, relay)
	switch {
	case err == nil:
		return working
	case reserveErr != nil || ctx.Err() != nil:
		return refused
	}
	m.cfg.BadRelays.WithLabelValues(unusable).Inc()
	m.cfg.Log.Debug("relay granted a reservation that doesn't work", "relay", relay, "err", peers.Reason(err))
	return failing
}

// Reservations returns the relays that have granted this node a reservation, divided by whether they passed their last
// probe. A relay can recognize a probe, so passing doesn't prove that it lets members through.
func (m *Manager) Reservations() (passed, failed []peer.ID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for relay, r := range m.reservations {
		switch r.state() {
		case working:
			passed = append(passed, relay)
		case failing:
			failed = append(failed, relay)
		case pending, refused:
		}
	}
	slices.Sort(passed)
	slices.Sort(failed)
	return passed, failed
}
