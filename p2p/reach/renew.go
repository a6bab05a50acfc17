package reach

import (
	"cmp"
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/p2p/internal/peers"
)

// A public relay ends each circuit after two minutes or 128 KiB. Members therefore open the next circuit while the old
// circuit still works, and the link between them stays up. The rules need no messages:
//
//   - The end that has dialed a circuit renews it. The other end renews it if the dialer is late.
//   - Each end sends on the newest circuit that it knows.
//   - The end with the lower peer ID closes the older circuits once they are quiet. The ends may disagree on which
//     circuit is the newest, so if both closed circuits, none might remain.

// handleConnect is called for each new connection. It must not block.
func (m *Manager) handleConnect(ctx context.Context, c network.Conn) {
	m.supersede(c)
	if usage := meterOf(c); usage != nil {
		m.cfg.Go(func() { m.maintainCircuit(ctx, c, usage) })
	}
}

// supersede marks all but the newest circuit to the peer of a new connection as replaced.
func (m *Manager) supersede(added network.Conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	circuits := slices.DeleteFunc(m.cfg.Host.Network().ConnsToPeer(added.RemotePeer()), func(c network.Conn) bool {
		return meterOf(c) == nil
	})
	slices.SortFunc(circuits, func(a, b network.Conn) int { return cmp.Compare(meterOf(a).serial, meterOf(b).serial) })

	for i, c := range circuits {
		usage := meterOf(c)
		if i > 0 {
			usage.isRenewal.Store(true)
		}
		if newest := circuits[len(circuits)-1]; c != newest {
			usage.successor.Store(&newest)
			usage.signal()
		}
	}
}

// renewalAge returns the age at which this end renews a circuit. The dialer picks a random age between 50% and 70% of
// the relay's time limit, so that circuits that began together are not renewed together. The other end steps in at 80%.
func (m *meter) renewalAge() time.Duration {
	switch {
	case m.maxTime == 0:
		return math.MaxInt64
	case m.dialed:
		return m.maxTime/2 + rand.N(m.maxTime/5)
	}
	return m.maxTime / 5 * 4
}

// maintainCircuit renews one circuit when that is due, and closes it when it has been replaced.
func (m *Manager) maintainCircuit(ctx context.Context, c network.Conn, usage *meter) {
	timer := time.NewTimer(usage.renewalAge() - time.Since(usage.began))
	defer timer.Stop()

	isDue := false
	attempts := 0
	for {
		select {
		case <-timer.C:
			isDue = true
		case <-usage.wake:
			awaitsDialer := usage.renewalDue.Load() && !usage.dialed && !isDue
			if awaitsDialer && !c.IsClosed() {
				timer.Reset(m.cfg.Timing.Dial / 2) // the dialer renews first; writers wait twice this long
				continue
			}
			isDue = isDue || usage.renewalDue.Load()
		case <-usage.ended:
			return
		case <-ctx.Done():
			return
		}

		member := c.RemotePeer()
		switch {
		case !m.cfg.IsMember(member) || m.Direct(member) != nil: // only a relayed member needs its circuit
		case c.IsClosed(): // a newer circuit has replaced it; see meteredConn.IsClosed
			if c.LocalPeer() < member {
				m.closeWhenQuiet(ctx, c, usage)
			}
		case isDue:
			if err := m.renew(ctx, c); err != nil && ctx.Err() == nil {
				m.cfg.Log.Debug("a circuit was not renewed", "member", member, "err", peers.Reason(err))
			}
			attempts++
		}

		if isDue {
			timer.Reset(m.Delay(attempts))
		}
	}
}

// renew opens another circuit to the peer of old, through any relay at which that peer may have a reservation.
func (m *Manager) renew(ctx context.Context, old network.Conn) error {
	member := old.RemotePeer()
	addrs := slices.Concat(m.cfg.Host.Peerstore().Addrs(member), m.Circuits(member))
	if isDialed(old) {
		addrs = append([]ma.Multiaddr{old.RemoteMultiaddr()}, addrs...)
	}

	err := network.ErrNoRemoteAddrs
	for _, round := range m.dialRounds(member, addrs) {
		i := slices.IndexFunc(round, isCircuitAddr)
		if i < 0 {
			continue
		}
		dialCtx, cancel := context.WithTimeout(ctx, m.cfg.Timing.Dial)
		err = m.cfg.Upgrader.listener.dial(dialCtx, round[i], member)
		cancel()
		if err == nil || old.IsClosed() {
			break
		}
	}
	return err
}

// closeWhenQuiet closes a replaced circuit once no bytes are in flight on it. Closing earlier would discard those
// bytes.
func (m *Manager) closeWhenQuiet(ctx context.Context, c network.Conn, usage *meter) {
	const minQuiet = 100 * time.Millisecond
	handshake := c.Stat().Opened.Sub(usage.began) // more than a round trip
	ticker := time.NewTicker(max(minQuiet, min(handshake, m.cfg.Timing.Settle)))
	defer ticker.Stop()

	// IsClosed is true as long as the successor is open. If the successor breaks, this circuit is needed again.
	before := int64(-1) // differs from every count, so the first pass always waits
	for c.IsClosed() {
		transferred := usage.sent.Load() + usage.received.Load()
		if transferred == before {
			_ = c.Close() // an error means that it has ended already
			return
		}
		before = transferred

		select {
		case <-ticker.C:
		case <-usage.ended:
			return
		case <-ctx.Done():
			return
		}
	}
}

// Replaced reports whether streams should leave a connection, because it is relayed and a better connection exists.
func (m *Manager) Replaced(c network.Conn) bool {
	_, isCircuit := relayed(c)
	return isCircuit && (c.IsClosed() || m.Direct(c.RemotePeer()) != nil)
}

// AwaitCapacity books size bytes that are about to be written against the byte limit of a circuit. If they would make
// the relay cut the circuit, it waits for the next circuit, for at most Timing.Dial. It returns false if the caller
// must move its stream to the next circuit and call AwaitCapacity again.
func (m *Manager) AwaitCapacity(ctx context.Context, c network.Conn, size int) bool {
	const (
		unbooked = 8 << 10 // bytes for the handshake, identify and heartbeats
		poll     = 10 * time.Millisecond
	)
	usage := meterOf(c)
	if usage == nil || usage.maxBytes == 0 {
		return true
	}

	cost := int64(size + size/64 + 64) // with the headers of Noise and yamux
	booked := usage.booked.Add(cost)
	used := max(booked, usage.sent.Load()+cost) + unbooked
	usage.noteUsage(used)
	isFirstWrite := booked == cost // if it does not fit, it would fit no other circuit either
	if used <= usage.maxBytes || isFirstWrite {
		return true
	}

	ctx, cancel := context.WithTimeout(ctx, m.cfg.Timing.Dial)
	defer cancel()
	err := repeat.Until(ctx, poll, func() (bool, error) { return m.Replaced(c), nil })
	return err != nil // if no better connection has come in time, the caller stays on this one
}
