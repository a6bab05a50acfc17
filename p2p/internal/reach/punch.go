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

// startPunching starts the hole-punching service. The one libp2p would create only tries once per connection, so we run
// our own instance in order to retry.
func (m *Manager) startPunching(ctx context.Context) error {
	if m.cfg.NoPunch {
		return nil
	}

	trace := holepunch.WithTracer(tracer(m.handlePunchEvent))
	if reg := m.cfg.Registerer; reg != nil {
		trace = holepunch.WithMetricsAndEventTracer(holepunch.NewMetricsTracer(holepunch.WithRegisterer(reg)),
			tracer(m.handlePunchEvent))
	}

	node := directedHost{stoppingHost{m.cfg.Own, ctx}, m}
	var err error
	m.holePuncher, err = holepunch.NewService(node, m.cfg.Own.IDService(), m.cfg.Seen, trace,
		holepunch.DirectDialTimeout(m.cfg.Timing.Upgrade))
	return err
}

type tracer func(*holepunch.Event)

// Trace implements holepunch.EventTracer.
func (t tracer) Trace(e *holepunch.Event) { t(e) }

// handlePunchEvent counts hole-punching attempts and records when they succeed.
func (m *Manager) handlePunchEvent(e *holepunch.Event) {
	count := func(method string, ok bool) {
		outcome := "failed"
		if ok {
			outcome = "ok"
		}
		m.cfg.Punches.WithLabelValues(method, outcome).Inc()
	}

	switch evt := e.Evt.(type) {
	case *holepunch.EndHolePunchEvt: // both sides dialed simultaneously
		count("punch", evt.Success)
		if !evt.Success {
			m.cfg.Log.Debug("hole punching failed", "member", e.Remote, "err", peers.Line(evt.Error))
			return
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		m.punched[e.Remote] = time.Now().Add(-evt.EllapsedTime)
	case *holepunch.DirectDialEvt: // a direct dial to a peer that connected through a relay
		count("dial_back", evt.Success)
	case *holepunch.ProtocolErrorEvt:
		m.cfg.Log.Debug("failed to coordinate hole punching", "member", e.Remote, "err", evt.Error)
	}
}

// canPunch reports whether this node offers hole punching yet. libp2p offers it once a peer has observed a public
// address of this node, about 0.3 s after the first identify.
func (m *Manager) canPunch() bool {
	return slices.Contains(m.cfg.Host.Mux().Protocols(), holepunch.Protocol)
}

// HolePunchState is the state that Improve keeps for one member. The zero value is ready to use.
type HolePunchState struct {
	relayedSince time.Time   // start of the delay before the next attempt
	relay        peer.ID     // the relay at the last heartbeat; empty if the link was not relayed
	slow         int         // consecutive heartbeats that were too slow through that relay
	attempts     int         // attempts to replace the circuit with a direct connection
	upgrading    atomic.Bool // an attempt is running
	circuit      *meter      // the circuit at the last heartbeat; nil if the link was not relayed
	transferred  int64       // bytes that circuit had carried by then
}

// busyBytes is the amount of traffic between heartbeats above which a heartbeat may have been queued behind the
// members' own frames. Its round trip then says little about the relay, and switching would only add retransmissions.
const busyBytes = 16 << 10

// MaxBusyRoundTrip is the round-trip time at which even a busy circuit counts as slow. Without it, a relay could avoid
// being replaced by forwarding just enough data to look busy.
const MaxBusyRoundTrip = 90 * time.Second

// wasBusy reports whether a circuit has carried more than busyBytes, or was renewed, since the last call.
func (state *HolePunchState) wasBusy(c network.Conn) bool {
	previous := state.circuit
	current := meterOf(c)
	state.circuit = current
	if current == nil {
		return false
	}

	before := state.transferred
	state.transferred = current.sent.Load() + current.received.Load()
	if current != previous {
		return current.isRenewal.Load() || state.transferred > busyBytes
	}
	return state.transferred-before > busyBytes
}

// noteHeartbeat counts consecutive slow heartbeats through the current relay, and reports whether it's time to leave
// it. Each relay's first heartbeat doesn't count, because it may have been sent on the previous path.
func (state *HolePunchState) noteHeartbeat(relay peer.ID, isSlow bool) (shouldLeave bool) {
	if isSlow && relay != "" && relay == state.relay {
		state.slow++
	} else {
		state.slow = 0
	}
	state.relay = relay

	if state.slow < faultThreshold {
		return false
	}
	state.slow = 0
	return true
}

// Improve maintains the connection to a member, and is called after each heartbeat. It switches away from slow relays,
// retries hole punching and closes circuits once a direct connection exists. libp2p on its own only tries hole punching
// once per relayed connection, and never closes redundant circuits.
//
// addrs are the member's addresses. rtt is the heartbeat's round-trip time or, if the response is overdue, the time
// since the last one.
func (m *Manager) Improve(
	ctx context.Context, member peer.ID, addrs []ma.Multiaddr, rtt time.Duration, state *HolePunchState,
) {
	if m.cfg.Own == nil {
		return
	}
	c, relay, _ := m.Path(member)

	wasBusy := state.wasBusy(c)
	isDelayedByLoad := wasBusy && rtt < MaxBusyRoundTrip
	isSlow := rtt > m.cfg.Timing.Slow && !isDelayedByLoad
	shouldLeave := state.noteHeartbeat(relay, isSlow)
	if shouldLeave && m.leaveSlow(circuit{relay, member}) {
		return
	}

	if c == nil {
		return
	}
	if relay == "" {
		m.closeCircuits(member, c)
	} else {
		m.upgradeIfDue(ctx, member, addrs, c, state)
	}
}

// closeCircuits closes the circuits to a member once its direct connection has existed for Timing.Settle.
func (m *Manager) closeCircuits(member peer.ID, direct network.Conn) {
	if time.Since(direct.Stat().Opened) < m.cfg.Timing.Settle {
		return // streams are still moving to the direct connection
	}
	for _, old := range m.cfg.Host.Network().ConnsToPeer(member) {
		if _, ok := relayed(old); ok {
			old.Close()
		}
	}
}

// upgradeIfDue tries to replace the circuit c with a direct connection, if the delay from Timing.Upgrades has elapsed
// and there isn't already an attempt running.
func (m *Manager) upgradeIfDue(
	ctx context.Context, member peer.ID, addrs []ma.Multiaddr, c network.Conn, state *HolePunchState,
) {
	usage := meterOf(c)
	isRenewal := usage != nil && usage.isRenewal.Load()
	if opened := c.Stat().Opened; opened.After(state.relayedSince) && !isRenewal {
		// Restart the schedule on a new circuit, since whatever prevented a direct connection may be gone.
		state.relayedSince = opened
		state.attempts = 0
	}

	wait := m.cfg.Timing.Upgrades[min(state.attempts, len(m.cfg.Timing.Upgrades)-1)]
	if time.Since(state.relayedSince) < wait {
		return
	}
	if !state.upgrading.CompareAndSwap(false, true) {
		return
	}

	state.relayedSince = time.Now()
	state.attempts++
	m.forgetBackoff(member)
	m.cfg.Host.Peerstore().AddAddrs(member, addrs, m.cfg.Timing.Dial)
	m.cfg.Go(func() {
		defer state.upgrading.Store(false)
		m.upgrade(ctx, member)
	})
}

// upgrade tries to connect directly to a relayed member. It dials first, in case the member has become reachable, and
// then tries hole punching. The protocol requires the side that accepted the circuit to initiate hole punching.
func (m *Manager) upgrade(ctx context.Context, member peer.ID) {
	ctx, cancel := context.WithTimeout(network.WithForceDirectDial(ctx, "upgrade"), m.cfg.Timing.Upgrade)
	defer cancel()

	_, err := m.cfg.Host.Network().DialPeer(ctx, member)
	c, _, _ := m.Path(member)
	hasAccepted := c != nil && !isDialed(c)
	if err != nil && hasAccepted && m.canPunch() {
		err = m.holePuncher.DirectConnect(member)
	}
	if err != nil {
		m.cfg.Log.Debug("failed to upgrade relayed connection", "member", member, "err", peers.Reason(err))
	}
}
