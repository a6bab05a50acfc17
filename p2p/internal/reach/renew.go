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

// Public relays close each circuit after two minutes or 128 KiB. To keep the link up, members open the next circuit
// while the old one still works. They follow these rules, which don't require any messages:
//
//   - The side that dialed a circuit renews it. The other side steps in if the dialer is late.
//   - Each side sends on the newest circuit it knows of.
//   - The side with the lower peer ID closes older circuits once they're quiet. The two may disagree about which
//     circuit is newest, so if both closed circuits, there might be none left.

// handleConnect is called for each new connection. It must not block.
func (m *Manager) handleConnect(ctx context.Context, c network.Conn) {
	m.supersede(c)
	if usage := meterOf(c); usage != nil {
		m.cfg.Go(func() { m.maintainCircuit(ctx, c, usage) })
	}
}

// supersede marks every circuit to the new connection's peer as replaced, except for the newest.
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

// renewalAge returns the age at which this side renews a circuit. The dialer picks a random age between 50% and 70% of
// the relay's time limit, so that circuits opened together aren't renewed together. The other side steps in at 80%.
func (m *meter) renewalAge() time.Duration {
	switch {
	case m.maxTime == 0:
		return math.MaxInt64
	case m.dialed:
		return m.maxTime/2 + rand.N(m.maxTime/5)
	}
	return m.maxTime / 5 * 4
}

// maintainCircuit renews a circuit when it's due, and closes it once it's been replaced.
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
		case c.IsClosed(): // replaced by a newer circuit; see meteredConn.IsClosed
			if c.LocalPeer() < member {
				m.closeWhenQuiet(ctx, c, usage)
			}
		case isDue:
			if err := m.renew(ctx, c); err != nil && ctx.Err() == nil {
				m.cfg.Log.Debug("failed to renew circuit", "member", member, "err", peers.Reason(err))
			}
			attempts++
		}

		if isDue {
			timer.Reset(m.Delay(attempts))
		}
	}
}

// renew opens another circuit to old's peer, through any relay where that peer may have a reservation.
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

// closeWhenQuiet closes a replaced circuit once there's no data in flight on it. Closing it any earlier would discard
// that data.
func (m *Manager) closeWhenQuiet(ctx context.Context, c network.Conn, usage *meter) {
	const minQuiet = 100 * time.Millisecond
	handshake := c.Stat().Opened.Sub(usage.began) // more than a round trip
	ticker := time.NewTicker(max(minQuiet, min(handshake, m.cfg.Timing.Settle)))
	defer ticker.Stop()

	// IsClosed is true as long as the successor is open. If the successor breaks, this circuit is needed again.
	before := int64(-1) // never matches a real count, so the first pass always waits
	for c.IsClosed() {
		transferred := usage.sent.Load() + usage.received.Load()
		if transferred == before {
			_ = c.Close() // only fails if it's already closed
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

// Replaced reports whether streams should move off c because it's relayed and a better connection exists.
func (m *Manager) Replaced(c network.Conn) bool {
	_, isCircuit := relayed(c)
	return isCircuit && (c.IsClosed() || m.Direct(c.RemotePeer()) != nil)
}

// AwaitCapacity reserves size bytes of a circuit's byte limit for an upcoming write. If the write would make the relay
// cut the circuit, it waits up to Timing.Dial for the next one. If it returns false, the caller must move its stream to
// the new circuit and call AwaitCapacity again.
func (m *Manager) AwaitCapacity(ctx context.Context, c network.Conn, size int) bool {
	const (
		overhead = 8 << 10 // bytes for the handshake, identify and heartbeats
		poll     = 10 * time.Millisecond
	)
	usage := meterOf(c)
	if usage == nil || usage.maxBytes == 0 {
		return true
	}

	cost := wireSize(size)
	reserved := usage.reserved.Add(cost)
	used := max(reserved, usage.sent.Load()+cost) + overhead
	usage.noteUsage(used)
	isFirstWrite := reserved == cost // if this doesn't fit, it won't fit on any other circuit either
	if used <= usage.maxBytes || isFirstWrite {
		return true
	}

	ctx, cancel := context.WithTimeout(ctx, m.cfg.Timing.Dial)
	defer cancel()
	err := repeat.Until(ctx, poll, func() (bool, error) { return m.Replaced(c), nil })
	return err != nil // stay on this connection if a better one didn't arrive in time
}

// wireSize estimates how many bytes a write uses on a circuit, including the Noise and yamux headers.
func wireSize(size int) int64 { return int64(size + size/64 + 64) }
