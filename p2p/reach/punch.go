package reach

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/protocol/holepunch"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/p2p/internal/peers"
)

// startPunching offers to punch holes. The service of libp2p's own host punches once for
// each connection; this one can be told to.
func (w *Ways) startPunching() (err error) {
	if w.cfg.NoPunch {
		return nil
	}
	trace := holepunch.WithTracer(tracer(w.traced))
	if reg := w.cfg.Registerer; reg != nil {
		trace = holepunch.WithMetricsAndEventTracer(holepunch.NewMetricsTracer(holepunch.WithRegisterer(reg)), tracer(w.traced))
	}
	w.holes, err = holepunch.NewService(directedHost{w.cfg.Own}, w.cfg.Own.IDService(), w.cfg.Seen, trace,
		holepunch.DirectDialTimeout(w.cfg.Timing.Upgrade))
	return err
}

type tracer func(*holepunch.Event)

// Trace implements holepunch.EventTracer.
func (t tracer) Trace(e *holepunch.Event) { t(e) }

// traced counts attempts, and remembers which holes were punched.
func (w *Ways) traced(e *holepunch.Event) {
	count := func(method string, ok bool) {
		outcome := "failed"
		if ok {
			outcome = "ok"
		}
		w.cfg.Punches.WithLabelValues(method, outcome).Inc()
	}
	switch evt := e.Evt.(type) {
	case *holepunch.EndHolePunchEvt: // both ends dialed at once
		count("punch", evt.Success)
		if !evt.Success {
			w.cfg.Log.Debug("no hole was punched", "member", e.Remote, "err", peers.Line(evt.Error))
			return
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		w.punched[e.Remote] = time.Now().Add(-evt.EllapsedTime)
	case *holepunch.DirectDialEvt: // back to a peer that came through a relay
		count("dial_back", evt.Success)
	case *holepunch.ProtocolErrorEvt:
		w.cfg.Log.Debug("cannot agree on when to punch a hole", "member", e.Remote, "err", evt.Error)
	}
}

// canPunch reports whether we offer hole punching yet. libp2p does once a peer has told us
// an address that is public, some 0.3 s after the first identify.
func (w *Ways) canPunch() bool {
	return slices.Contains(w.cfg.Host.Mux().Protocols(), holepunch.Protocol)
}

// Upkeep is what Improve remembers of one member. The zero value is ready.
type Upkeep struct {
	relayedSince time.Time
	slow         int // heartbeats in a row that took too long through a relay
	attempts     int // to make the link direct
	upgrading    atomic.Bool
	circuit      *meter // at the last heartbeat; nil if the link was not relayed
	moved        int64  // bytes that circuit had carried by then
}

// busyBytes is the traffic between two heartbeats above which a heartbeat may have waited behind the members' own
// frames. Its round trip then says nothing about the relay, and leaving the relay would only add retransmissions.
const busyBytes = 16 << 10

// wasBusy reports whether a circuit has carried more than busyBytes, or was renewed, since the last call.
func (u *Upkeep) wasBusy(c network.Conn) bool {
	m, last, before := meterOf(c), u.circuit, u.moved
	if u.circuit = m; m == nil {
		return false
	}
	u.moved = m.sent.Load() + m.received.Load()
	if m != last {
		return m.follows.Load() || u.moved > busyBytes
	}
	return u.moved-before > busyBytes
}

// Improve looks after the way to a connected member, at each heartbeat: rtt is how long it
// took, and addrs are those of the member. libp2p tries to punch a hole once, when a relayed
// connection begins, and closes none that is no longer needed.
func (w *Ways) Improve(ctx context.Context, member peer.ID, addrs []ma.Multiaddr, rtt time.Duration, u *Upkeep) {
	if w.cfg.Own == nil {
		return
	}
	c, relay, _ := w.Path(member)
	if wasBusy := u.wasBusy(c); relay == "" || rtt <= w.cfg.Timing.Slow || wasBusy {
		u.slow = 0
	} else if u.slow++; u.slow >= enoughFaults {
		u.slow = 0
		if w.leaveSlow(circuit{relay, member}) {
			return
		}
	}
	switch {
	case c == nil:
	case relay == "":
		if time.Since(c.Stat().Opened) < w.cfg.Timing.Settle {
			return // streams are on their way to the better connection
		}
		for _, old := range w.cfg.Host.Network().ConnsToPeer(member) {
			if _, ok := relayed(old); ok {
				old.Close()
			}
		}
	default:
		m := meterOf(c)
		isRenewal := m != nil && m.follows.Load()
		if opened := c.Stat().Opened; opened.After(u.relayedSince) && !isRenewal {
			u.relayedSince, u.attempts = opened, 0 // what stood in the way may be gone
		}
		wait := w.cfg.Timing.Upgrades[min(u.attempts, len(w.cfg.Timing.Upgrades)-1)]
		if time.Since(u.relayedSince) < wait || u.upgrading.Swap(true) {
			return
		}
		u.relayedSince = time.Now()
		u.attempts++
		w.forgetBackoff(member)
		w.cfg.Host.Peerstore().AddAddrs(member, addrs, w.cfg.Timing.Dial)
		w.cfg.Go(func() {
			defer u.upgrading.Store(false)
			w.upgrade(ctx, member)
		})
	}
}

// upgrade tries to reach a member directly that is relayed: perhaps one of us can be
// dialed by now, else a hole can be punched. The protocol wants that of the end that did
// not make the relayed connection.
func (w *Ways) upgrade(ctx context.Context, member peer.ID) {
	ctx, cancel := context.WithTimeout(network.WithForceDirectDial(ctx, "upgrade"), w.cfg.Timing.Upgrade)
	defer cancel()
	_, err := w.cfg.Host.Network().DialPeer(ctx, member)
	if c, _, _ := w.Path(member); err != nil && c != nil && !isDialed(c) && w.canPunch() {
		err = w.holes.DirectConnect(member)
	}
	if err != nil {
		w.cfg.Log.Debug("a member stays relayed", "member", member, "err", peers.Reason(err))
	}
}
