package reach

import (
	"context"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/event"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
	"golang.org/x/time/rate"

	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/base/xslices"
)

// maxCircuitAddrs is how many addresses fit in an address record. Each slot gets an equal share, or a relay with many
// addresses would crowd out the others.
const maxCircuitAddrs = 8

// announceBurst is how many changes to the circuit addresses are announced right away. After that, the limit is one per
// Timing.MaxRedial. Each change costs an announcement in the DHT and a round of gossip, and a relay can cause one
// whenever it likes, by hanging up or by reporting a new address.
const announceBurst = 8

// keepAnnouncing passes the circuit addresses to libp2p after each signal, until ctx is canceled.
func (m *Manager) keepAnnouncing(ctx context.Context, updated signal, emitter event.Emitter) {
	limit := rate.NewLimiter(rate.Every(m.cfg.Timing.MaxRedial), announceBurst)
	var announced []ma.Multiaddr
	for {
		select {
		case <-updated:
		case <-ctx.Done():
			return
		}

		addrs, pinned := m.circuitAddrs()
		m.cfg.Pin(pinned)
		if slices.EqualFunc(addrs, announced, ma.Multiaddr.Equal) {
			continue
		}

		announced = addrs
		_ = emitter.Emit(event.EvtAutoRelayAddrsUpdated{RelayAddrs: addrs}) // fails only after Close
		if !repeat.Pause(ctx, limit.Reserve().Delay()) {
			return
		}
	}
}

// circuitAddrs returns the addresses at which peers can dial this node through its slots.
//
// libp2p stops announcing them when AutoNAT reports that this node is reachable, which may be a lie. pinned has one
// address for each non-member relay, and is announced regardless. Members' relays don't need to be, because other
// members try them anyway.
func (m *Manager) circuitAddrs() (all, pinned []ma.Multiaddr) {
	for _, relay := range m.relaysToAnnounce() {
		for i, a := range m.relayAddrs(relay) {
			a = a.Encapsulate(circuitThrough(relay))
			all = append(all, a)
			if i == 0 && !m.cfg.IsMember(relay) {
				pinned = append(pinned, a)
			}
		}
	}
	return all, pinned
}

// relaysToAnnounce returns the slots' relays that passed their last probe, or all of them if none did. Other members
// take each announced relay for a route to this node.
func (m *Manager) relaysToAnnounce() []peer.ID {
	all := m.Slots()
	_, failed := m.Reservations()
	passed := slices.DeleteFunc(slices.Clone(all), func(relay peer.ID) bool { return slices.Contains(failed, relay) })
	if len(passed) == 0 {
		return all
	}
	return passed
}

// relayAddrs returns a few of a relay's public addresses, best first. It prefers plain TCP, which every member can
// dial, and then the address that this node dialed, which is known to work.
func (m *Manager) relayAddrs(relay peer.ID) []ma.Multiaddr {
	addrs := m.cfg.Host.Peerstore().Addrs(relay)
	slices.SortFunc(addrs, ma.Multiaddr.Compare)
	if c := m.Direct(relay); c != nil && isDialed(c) {
		addrs = slices.Insert(addrs, 0, c.RemoteMultiaddr())
	}
	isPlainTCP := func(a ma.Multiaddr) bool { return len(a) == 2 && a[1].Code() == ma.P_TCP }
	slices.SortStableFunc(addrs, func(a, b ma.Multiaddr) int { return xslices.TrueFirst(isPlainTCP(a), isPlainTCP(b)) })

	share := maxCircuitAddrs / len(m.slots)
	var kept []ma.Multiaddr
	for _, a := range addrs {
		// A public relay's share only has room for one address of each IP version.
		isRedundant := func(b ma.Multiaddr) bool {
			return a.Equal(b) || (m.cfg.PublicRelays && a[0].Code() == b[0].Code())
		}
		if len(kept) < share && manet.IsPublicAddr(a) && !isCircuitAddr(a) && !slices.ContainsFunc(kept, isRedundant) {
			kept = append(kept, a)
		}
	}
	return kept
}

// Circuits returns a circuit address for the given member through each connected relay. Members share relays, so one of
// these guesses usually works and saves a DHT lookup. It returns nothing for a short time after startup, while hole
// punching isn't available yet.
func (m *Manager) Circuits(to peer.ID) []ma.Multiaddr {
	if !m.cfg.NoPunch && !m.canPunch() && time.Since(m.started) <= m.cfg.Timing.PunchReady {
		return nil
	}

	var out []ma.Multiaddr
	for _, relay := range m.relaysAmong(m.cfg.Relays()) { // don't guess at public relays
		if relay != to {
			out = append(out, circuitThrough(relay))
		}
	}
	return out
}

func circuitThrough(relay peer.ID) ma.Multiaddr {
	return ma.StringCast("/p2p/" + relay.String() + "/p2p-circuit")
}
