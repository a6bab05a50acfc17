package reach

import (
	"context"
	"math/rand/v2"
	"net/netip"
	"slices"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/proto"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/p2p/internal/peers"
)

// A source supplies candidates for a slot. It's either one of these constants or the index of a configured seed, which
// supplies itself and its neighbors in the DHT. A DNS name counts as one seed, however many nodes it lists.
type source int

const (
	anyPeer   source = -1 // see Manager.candidates
	anyMember source = -2 // the directly connected members that offer relaying
)

// maxTries is how many of a source's candidates one search tries.
const maxTries = 8

// sourcesOf returns a slot's own sources. On the public network, the available sources are dealt out to the slots in
// turn, so as long as there are two, neither has them all. Otherwise there are none, because the operator has chosen
// every relay.
func (m *Manager) sourcesOf(s *slot) []source {
	if !m.cfg.PublicRelays {
		return nil
	}

	var all []source
	if len(m.memberRelays()) > 0 {
		all = append(all, anyMember) // first, because members allow each other much longer circuits
	}
	for _, seed := range m.cfg.Seeds() {
		all = append(all, source(seed))
	}

	var own []source
	groups := min(len(all), len(m.slots))
	for i, from := range all {
		if i%groups == s.index%groups {
			own = append(own, from)
		}
	}
	return own
}

// candidatesFrom returns the peers that a source suggests. Those from a seed may not be connected or offer relaying.
func (m *Manager) candidatesFrom(ctx context.Context, from source) []peer.AddrInfo {
	withoutAddrs := func(id peer.ID) peer.AddrInfo { return peer.AddrInfo{ID: id} }
	switch from {
	case anyPeer:
		return xslices.Map(m.candidates(), withoutAddrs)
	case anyMember:
		return xslices.Map(m.memberRelays(), withoutAddrs)
	}
	return m.cfg.Neighbors(ctx, int(from))
}

// shortlist picks the candidates that a slot will try. The choice is random, so answering first doesn't help a relay.
// It prefers relays that haven't failed recently, and then subnets that the other slots don't use, which makes it less
// likely that one operator or outage affects every reservation.
func (m *Manager) shortlist(s *slot, relays []peer.AddrInfo, need need) []peer.AddrInfo {
	avoided := m.failedRelays()

	m.mu.Lock()
	defer m.mu.Unlock()
	relays = slices.DeleteFunc(relays, func(r peer.AddrInfo) bool {
		return r.ID == m.cfg.Host.ID() || m.isClaimed(r.ID) || (avoided[r.ID] && need == needsAnother)
	})
	isInNewSubnet := func(r peer.AddrInfo) bool {
		subnet := m.subnetOf(r)
		return !slices.ContainsFunc(m.slots, func(o *slot) bool { return o != s && o.subnet == subnet })
	}

	rand.Shuffle(len(relays), func(i, j int) { relays[i], relays[j] = relays[j], relays[i] })
	slices.SortStableFunc(relays, func(x, y peer.AddrInfo) int {
		if order := xslices.TrueFirst(!avoided[x.ID], !avoided[y.ID]); order != 0 {
			return order
		}
		return xslices.TrueFirst(isInNewSubnet(x), isInNewSubnet(y))
	})
	return relays[:min(len(relays), maxTries)]
}

// subnetOf returns a relay's subnet (IPv4 /16, IPv6 /32). If it isn't connected, that's only what its source claims.
func (m *Manager) subnetOf(relay peer.AddrInfo) netip.Prefix {
	if c := m.Direct(relay.ID); c != nil {
		return peers.Subnet(c.RemoteMultiaddr(), 16, 32)
	}
	if len(relay.Addrs) > 0 {
		return peers.Subnet(relay.Addrs[0], 16, 32)
	}
	return netip.Prefix{}
}

// candidates returns the directly connected peers that offer the relay service and that this node may use.
func (m *Manager) candidates() []peer.ID {
	ids := m.cfg.Relays()
	if m.cfg.PublicRelays {
		for _, c := range m.cfg.Host.Network().Conns() {
			// Only use outbound connections, so that an attacker can't become a candidate by connecting to us.
			if c.Stat().Direction == network.DirOutbound {
				ids = append(ids, c.RemotePeer())
			}
		}
	}
	return m.relaysAmong(ids)
}

// memberRelays returns the directly connected members that offer relaying.
func (m *Manager) memberRelays() []peer.ID {
	return m.relaysAmong(slices.DeleteFunc(m.cfg.Relays(), func(id peer.ID) bool { return !m.cfg.IsMember(id) }))
}

// relaysAmong returns the peers in ids that are directly connected and offer relaying, without duplicates.
func (m *Manager) relaysAmong(ids []peer.ID) []peer.ID {
	var out []peer.ID
	for _, id := range ids {
		if m.Direct(id) != nil && !slices.Contains(out, id) && m.OffersRelay(id) {
			out = append(out, id)
		}
	}
	return out
}

// OffersRelay reports whether a peer has said that it runs the relay service.
func (m *Manager) OffersRelay(id peer.ID) bool {
	protos, err := m.cfg.Host.Peerstore().SupportsProtocols(id, proto.ProtoIDv2Hop)
	return err == nil && len(protos) > 0
}
