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

// Ways a relay can fail. A relay can't read or forge the traffic it carries, but it can drop, delay or corrupt it, or
// accept a circuit that leads nowhere. We can't tell whether the relay or the member behind it is at fault, so the
// relay is only avoided for that member, for a limited time, and while there's an alternative.
const (
	silent  = "silent"  // a dial or a heartbeat through the relay timed out
	slow    = "slow"    // heartbeats through it take longer than Timing.Slow
	garbled = "garbled" // the handshake through the relay failed
	broken  = "broken"  // a circuit closed, possibly for a harmless reason
)

// unusable means that a relay granted a reservation, but the probe through it failed.
const unusable = "unusable"

// faultThreshold is the number of broken circuits or slow heartbeats after which a relay is avoided. Circuits also
// close for harmless reasons, such as a member restarting.
const faultThreshold = 3

// A circuit leads to a member through a relay.
type circuit struct{ relay, member peer.ID }

// faults counts one relay's failures for one member. The count expires Timing.Avoid after the last failure.
type faults struct {
	count int
	last  time.Time
}

// blame records a relay failure. Unless the reason is broken, the relay is avoided immediately.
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
		m.changed.send()
		m.cfg.Log.Warn("relay failed; preferring other relays",
			"relay", c.relay, "member", c.member, "reason", reason, "for", m.cfg.Timing.Avoid)
	}
}

// avoided returns the relay and member pairs currently being avoided.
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

// failedRelays returns the relays that are avoided for any member.
func (m *Manager) failedRelays() map[peer.ID]bool {
	out := make(map[peer.ID]bool)
	for c := range m.avoided() {
		out[c.relay] = true
	}
	return out
}

// dialRounds groups a member's addresses into successive dials. The first round has the direct addresses and one
// relay's circuits. Each later round has the circuits of another relay, starting with connected relays. Avoided relays
// go last rather than being skipped, because the member may not have a reservation anywhere else.
//
// If we passed libp2p all the addresses together, it wouldn't try a second relay while the first one hangs, or tell us
// which relay hung.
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

	// The first round also includes direct addresses, whose errors don't tell us anything about the relay.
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
		// The relay refused cleanly, usually because the member doesn't have a reservation there.
	default:
		m.blame(circuit{relay, member}, garbled)
	}
}

// GiveUp closes the connections to an unresponsive member.
func (m *Manager) GiveUp(member peer.ID) {
	if _, relay, _ := m.Path(member); relay != "" {
		m.blame(circuit{relay, member}, silent)
	}
	m.cfg.Host.Network().ClosePeer(member)
}

// handleDisconnect is called when a connection closes. The loss counts against the relay if the connection was a
// circuit, it was our last connection to a member, and the relay is still connected.
func (m *Manager) handleDisconnect(c network.Conn) {
	m.changed.send() // a reservation may have ended
	id := c.RemotePeer()
	if m.Connected(id) {
		return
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
	isAlternative := func(relay peer.ID) bool {
		return relay != c.relay && relay != c.member && !bad[circuit{relay, c.member}]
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
