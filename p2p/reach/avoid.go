package reach

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/p2p/internal/peers"
)

// These are the ways in which a relay can fail. A relay cannot read or forge the traffic that it carries, but it can
// drop, delay and corrupt it, and it can accept a circuit that leads nowhere. This node cannot determine whether the
// relay or the member behind it is at fault. So it only avoids the relay for that member, for a limited time, and while
// another relay is available.
const (
	silent  = "silent"  // a dial or a heartbeat through the relay timed out
	slow    = "slow"    // heartbeats through it take longer than Timing.Slow
	garbled = "garbled" // the handshake through the relay failed
	broken  = "broken"  // a circuit ended, which can have harmless causes
)

// faultThreshold is the number of broken circuits or slow heartbeats after which a relay is avoided. Circuits also end
// for harmless reasons, such as the restart of a member.
const faultThreshold = 3

// A circuit leads to a member through a relay.
type circuit struct{ relay, member peer.ID }

// faults counts the failures of one relay for one member. They are forgotten Timing.Avoid after the last.
type faults struct {
	count int
	last  time.Time
}

// blame records a failure of a relay. For any reason but broken, the relay is avoided at once.
func (m *Manager) blame(c circuit, reason string) {
	m.cfg.BadRelays.WithLabelValues(reason).Inc()

	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.faults, func(_ circuit, f faults) bool { return time.Since(f.last) > m.cfg.Timing.Avoid })

	f := m.faults[c]
	wasAvoided := f.count >= faultThreshold
	f.last = time.Now()
	f.count++
	if reason != broken {
		f.count = faultThreshold
	}
	m.faults[c] = f

	if f.count >= faultThreshold && !wasAvoided {
		m.cfg.Log.Warn("relay failed; preferring other relays",
			"relay", c.relay, "member", c.member, "reason", reason, "for", m.cfg.Timing.Avoid)
	}
}

// avoided returns the pairs of relay and member that are currently avoided.
func (m *Manager) avoided() map[circuit]bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := make(map[circuit]bool)
	for c, f := range m.faults {
		if f.count >= faultThreshold && time.Since(f.last) < m.cfg.Timing.Avoid {
			out[c] = true
		}
	}
	return out
}

// dialRounds groups the addresses of a member into successive dials. The first round has the direct addresses and the
// circuits of one relay. Each later round has the circuits of one more relay, and connected relays come first. Given
// all addresses at once, libp2p would not try a second relay while the first hangs, and would not report which relay
// hung. Avoided relays come last. They are not left out, because the member may have no reservation on any other.
func (m *Manager) dialRounds(member peer.ID, addrs []ma.Multiaddr) [][]ma.Multiaddr {
	out := [][]ma.Multiaddr{nil}
	circuits := make(map[peer.ID][]ma.Multiaddr)
	for _, addr := range addrs {
		if relay, ok := peers.RelayOf(addr); ok {
			circuits[relay] = append(circuits[relay], addr)
		} else {
			out[0] = append(out[0], addr)
		}
	}

	relays := slices.SortedFunc(maps.Keys(circuits), func(x, y peer.ID) int {
		return xslices.TrueFirst(m.Connected(x), m.Connected(y))
	})
	bad := m.avoided()
	isGood := func(relay peer.ID) bool { return !bad[circuit{relay, member}] }
	slices.SortStableFunc(relays, func(x, y peer.ID) int { return xslices.TrueFirst(isGood(x), isGood(y)) })

	for i, relay := range relays {
		if i > 0 {
			out = append(out, nil)
		}
		out[i] = append(out[i], circuits[relay]...)
	}
	return out
}

func isCircuitAddr(a ma.Multiaddr) bool {
	_, ok := peers.RelayOf(a)
	return ok
}

// blameRelay records a failed dial to a member against the relay in addrs, if there is one.
func (m *Manager) blameRelay(member peer.ID, addrs []ma.Multiaddr, err error) {
	i := slices.IndexFunc(addrs, isCircuitAddr)
	if i < 0 {
		return
	}
	relay, _ := peers.RelayOf(addrs[i])
	if !m.Connected(relay) {
		return // the relay itself is down, which explains the failure
	}

	// The first round also has direct addresses, whose errors say nothing about the relay.
	var dial *dialError
	if errors.As(err, &dial) {
		for _, e := range dial.all.DialErrors {
			if isCircuitAddr(e.Address) {
				err = e.Cause
			}
		}
	}

	switch {
	case peers.IsTimeout(err):
		m.blame(circuit{relay, member}, silent)
	case isRelayRefusal(err):
		// The relay gave a proper refusal, usually because the member has no reservation there.
	default:
		m.blame(circuit{relay, member}, garbled)
	}
}

// GiveUp closes the connections to a member that does not answer.
func (m *Manager) GiveUp(member peer.ID) {
	if _, relay, _ := m.Path(member); relay != "" {
		m.blame(circuit{relay, member}, silent)
	}
	m.cfg.Host.Network().ClosePeer(member)
}

// handleDisconnect handles the end of a connection. If it was a circuit and the last connection to a member, and the
// relay is still connected, the loss counts against the relay.
func (m *Manager) handleDisconnect(c network.Conn) {
	id := c.RemotePeer()
	if m.Connected(id) {
		return
	}

	if m.cfg.Own != nil {
		m.cfg.Host.ConnManager().Unprotect(id, slotTag) // libp2p leaves the tag on a relay that it has lost
	}
	m.mu.Lock()
	delete(m.punched, id)
	m.mu.Unlock()

	if relay, ok := relayed(c); ok && m.cfg.IsMember(id) && m.Connected(relay) {
		m.blame(circuit{relay, id}, broken)
	}
}

// leaveSlow closes a slow relayed connection and blames its relay. If no other relay is available, it does nothing and
// returns false.
func (m *Manager) leaveSlow(c circuit) bool {
	bad := m.avoided()
	isAlternative := func(r peer.AddrInfo) bool {
		return r.ID != c.relay && r.ID != c.member && !bad[circuit{r.ID, c.member}]
	}
	if !slices.ContainsFunc(m.candidates(), isAlternative) {
		return false
	}

	m.blame(c, slow)
	m.cfg.Host.Network().ClosePeer(c.member)
	return true
}

// isRelayRefusal reports whether a circuit dial failed because the relay answered with an error status. libp2p doesn't
// export a type for this, so we match its text. A test checks the match against a real relay.
func isRelayRefusal(err error) bool {
	return strings.HasPrefix(err.Error(), "error opening relay circuit")
}
