package discovery

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/libp2p/go-libp2p/core/event"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/host/eventbus"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/p2p/internal/peers"
	"github.com/frostfed/frostfed/protocols"
)

// A Store persists lines of text for each peer across restarts. For a member, they contain the addresses it was last
// reached at, the subnet it last connected from and its latest address record. For a few DHT servers, they contain the
// server's address.
//
// Save is only called when the lines change, and never concurrently. Saving an empty list deletes the peer.
type Store interface {
	Load() (map[protocols.NodeID][]string, error)
	Save(id protocols.NodeID, lines []string) error
}

const (
	// maxLearned is the number of addresses kept per member and source. Without a limit, a member could make this node
	// dial and store thousands of addresses.
	maxLearned = 8

	// maxServers is the number of non-member DHT servers to remember, so that the node can join the DHT even if all the
	// seed nodes are gone.
	maxServers = 16

	inboundSubnetPrefix = "from:" // marks the Store line with the subnet a member connected from
)

// book is the address book, which we need because libp2p forgets a peer's addresses 15 minutes after it disconnects.
// Addresses from different sources are stored separately, so an update only replaces those from the same source.
// Addresses from DHT responses are never added.
type book struct {
	mu            sync.Mutex
	cardAddrs     map[peer.ID][]ma.Multiaddr // addresses from the last call to SetMembers
	learned       map[peer.ID][]ma.Multiaddr // from identify; at most maxLearned each, best first
	signed        map[peer.ID]addrRecord     // each member's latest address record
	gossiped      map[peer.ID][]ma.Multiaddr // sent by the member itself; may be private
	servers       map[peer.ID][]ma.Multiaddr // non-member DHT servers; at most maxServers
	inboundSubnet map[peer.ID]netip.Prefix   // source of the last inbound connection; reveals a member's NAT
	subnets       map[netip.Prefix]bool      // cache for IsKnownSubnet; nil when it must be rebuilt

	saveMu sync.Mutex // held during save so that calls to Store.Save never overlap
}

// openBook creates the address book and loads it from the Store.
func (f *Finder) openBook() error {
	f.book = book{
		learned:       make(map[peer.ID][]ma.Multiaddr),
		signed:        make(map[peer.ID]addrRecord),
		gossiped:      make(map[peer.ID][]ma.Multiaddr),
		servers:       make(map[peer.ID][]ma.Multiaddr),
		inboundSubnet: make(map[peer.ID]netip.Prefix),
	}
	if f.cfg.Store == nil {
		return nil
	}

	saved, err := f.cfg.Store.Load()
	if err != nil {
		return fmt.Errorf("load addresses: %w", err)
	}
	for id, lines := range saved {
		f.load(peer.ID(id), lines)
	}
	return nil
}

// remembers reports whether the book tracks a peer's addresses, which it does for members and for Config.Guests.
func (f *Finder) remembers(id peer.ID) bool {
	return f.cfg.IsMember(id) || slices.Contains(f.cfg.Guests, id)
}

// load restores a peer's entries in the book from the lines written by save.
func (f *Finder) load(id peer.ID, lines []string) {
	b := &f.book
	var list []string
	for _, line := range lines {
		if strings.HasPrefix(line, "/") {
			list = append(list, line)
		} else if from, ok := strings.CutPrefix(line, inboundSubnetPrefix); ok && f.remembers(id) {
			b.inboundSubnet[id], _ = netip.ParsePrefix(from) // a corrupt line yields the zero prefix
		} else if record, err := f.readRecord(line); err == nil && record.owner == id && f.cfg.IsMember(id) {
			b.signed[id] = record
		}
	}

	addrs, err := peers.Parse("saved", list[:min(len(list), maxLearned)])
	if err != nil {
		f.cfg.Log.Warn("ignoring malformed saved addresses", "peer", id, "err", err)
		return
	}

	switch {
	case f.remembers(id):
		b.learned[id] = addrs
	case len(b.servers) < maxServers && (f.cfg.Public || peers.IsEd25519(id)) && id != f.cfg.Self:
		b.servers[id] = addrs
	}
}

// watchAddrs records a peer's addresses whenever identify completes.
func (f *Finder) watchAddrs(ctx context.Context) error {
	sub, err := f.host.EventBus().Subscribe(new(event.EvtPeerIdentificationCompleted), eventbus.BufSize(64))
	if err != nil {
		return err
	}

	f.cfg.Go(func() {
		defer sub.Close()
		for {
			select {
			case e := <-sub.Out():
				f.handleIdentify(e.(event.EvtPeerIdentificationCompleted))
			case <-ctx.Done():
				return
			}
		}
	})
	return nil
}

// SetMembers replaces the addresses taken from the current members' cards.
func (f *Finder) SetMembers(cards map[peer.ID][]ma.Multiaddr) {
	f.book.mu.Lock()
	defer f.book.mu.Unlock()
	f.book.cardAddrs = cards
	f.book.subnets = nil
}

// Addrs returns the known addresses of a member, best first.
func (f *Finder) Addrs(id peer.ID) []ma.Multiaddr {
	b := &f.book
	b.mu.Lock()
	defer b.mu.Unlock()
	return mergeAddrs(b.learned[id], b.signed[id].addrs, b.gossiped[id], f.cfg.Known[id], b.cardAddrs[id],
		b.servers[id])
}

// mergeAddrs concatenates short lists and removes duplicates. Unlike ma.Unique, it preserves their order.
func mergeAddrs(lists ...[]ma.Multiaddr) []ma.Multiaddr {
	var merged []ma.Multiaddr
	for _, a := range slices.Concat(lists...) {
		if !ma.Contains(merged, a) {
			merged = append(merged, a)
		}
	}
	return merged
}

// Relays returns the distinct relays in a member's latest address record.
func (f *Finder) Relays(id peer.ID) []peer.ID {
	f.book.mu.Lock()
	defer f.book.mu.Unlock()

	var relays []peer.ID
	for _, a := range f.book.signed[id].addrs {
		if relay, _ := peers.RelayOf(a); relay != "" && !slices.Contains(relays, relay) {
			relays = append(relays, relay)
		}
	}
	return relays
}

// IsTrustedAddr reports whether a peer's private address may be dialed, which is the case if it came from the operator
// or the member itself.
func (f *Finder) IsTrustedAddr(id peer.ID, a ma.Multiaddr) bool {
	b := &f.book
	b.mu.Lock()
	defer b.mu.Unlock()

	given := slices.Concat(f.cfg.Known[id], b.cardAddrs[id])
	if slices.ContainsFunc(given, isDNSName) {
		return true // a may be the result of resolving that name
	}
	return ma.Contains(slices.Concat(given, b.learned[id], b.signed[id].addrs, b.gossiped[id]), a)
}

func isDNSName(a ma.Multiaddr) bool {
	if len(a) == 0 {
		return false
	}
	switch a[0].Code() {
	case ma.P_DNS, ma.P_DNS4, ma.P_DNS6, ma.P_DNSADDR:
		return true
	}
	return false
}

// IsKnownRelayAddr reports whether the operator or a member supplied a circuit address that goes through relay at a.
func (f *Finder) IsKnownRelayAddr(relay peer.ID, a ma.Multiaddr) bool {
	leadsThrough := func(circuit ma.Multiaddr) bool {
		via, _ := peers.RelayOf(circuit)
		return via == relay && len(circuit) > len(a) && circuit[:len(a)].Equal(a)
	}
	return slices.ContainsFunc(slices.Concat(f.cfg.Members(), f.cfg.Guests), func(id peer.ID) bool {
		return slices.ContainsFunc(f.Addrs(id), leadsThrough)
	})
}

// MayDial reports whether this node may use a to reach a peer. That's only false for a circuit through a third party,
// which would learn this node's address and who it's dialing, unless the operator has opted in to the public network.
// Members, seed nodes, servers of the private DHT and relays on a card or in a seed's address aren't third parties.
func (f *Finder) MayDial(id peer.ID, a ma.Multiaddr) bool {
	relay, isCircuit := peers.RelayOf(a)
	seeds := f.SeedNodes()
	if !isCircuit || f.cfg.Public || f.remembers(relay) || slices.Contains(seeds, relay) {
		return true
	}
	if served, err := f.host.Peerstore().FirstSupportedProtocol(relay, Protocol); err == nil && served != "" {
		return true
	}

	f.book.mu.Lock()
	defer f.book.mu.Unlock()
	chosen := f.book.cardAddrs[id]
	if slices.Contains(seeds, id) { // for other peers, Known includes the relays in an invitation
		chosen = slices.Concat(chosen, f.cfg.Known[id])
	}
	return slices.ContainsFunc(chosen, func(circuit ma.Multiaddr) bool {
		via, _ := peers.RelayOf(circuit)
		return via == relay
	})
}

// IsKnownSubnet reports whether a member or seed node is known at remote's IP address, based on the configuration, a
// card or an earlier connection. IPv6 addresses are compared by /56 prefix, because hosts change the remaining bits.
func (f *Finder) IsKnownSubnet(remote ma.Multiaddr) bool {
	b := &f.book
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.subnets == nil {
		b.subnets = b.collectSubnets(f.cfg.Known)
	}
	return b.subnets[peers.CustomerSubnet(remote)]
}

// collectSubnets returns the subnets of the configured addresses and the members in the book. b.mu must be held.
func (b *book) collectSubnets(configured map[peer.ID][]ma.Multiaddr) map[netip.Prefix]bool {
	subnets := make(map[netip.Prefix]bool)
	add := func(addrs []ma.Multiaddr) {
		for _, a := range addrs {
			subnets[peers.CustomerSubnet(a)] = true
		}
	}

	for _, known := range []map[peer.ID][]ma.Multiaddr{configured, b.cardAddrs, b.learned, b.gossiped} {
		for _, addrs := range known {
			add(addrs)
		}
	}
	for _, record := range b.signed {
		add(record.addrs)
	}
	for _, from := range b.inboundSubnet {
		subnets[from] = true
	}

	delete(subnets, netip.Prefix{}) // DNS names have no subnet
	return subnets
}

// servers returns the non-member DHT servers that this node has used before.
func (f *Finder) servers() []peer.AddrInfo {
	f.book.mu.Lock()
	defer f.book.mu.Unlock()

	var out []peer.AddrInfo
	for id, addrs := range f.book.servers {
		out = append(out, peer.AddrInfo{ID: id, Addrs: addrs})
	}
	return out
}

// handleIdentify records a peer's addresses after identify. The dialed address comes first, because it is known to
// work. The listen addresses that the peer reports follow.
func (f *Finder) handleIdentify(e event.EvtPeerIdentificationCompleted) {
	if _, ok := peers.RelayOf(e.Conn.RemoteMultiaddr()); ok {
		return
	}
	if !f.remembers(e.Peer) {
		f.rememberServer(e)
		return
	}

	addrs := ma.FilterAddrs(ma.Unique(slices.Clone(e.ListenAddrs)), func(a ma.Multiaddr) bool {
		via, circuit := peers.RelayOf(a)
		return !circuit || via != "" // a circuit address without a relay ID cannot be dialed
	})
	if e.Conn.Stat().Direction == network.DirOutbound {
		dialed := e.Conn.RemoteMultiaddr()
		addrs = slices.DeleteFunc(addrs, dialed.Equal)
		addrs = slices.Insert(addrs, 0, dialed)
	}
	addrs = addrs[:min(len(addrs), maxLearned)]

	b := &f.book
	b.mu.Lock()
	same := slices.EqualFunc(addrs, b.learned[e.Peer], ma.Multiaddr.Equal)
	from := peers.CustomerSubnet(e.Conn.RemoteMultiaddr())
	moved := e.Conn.Stat().Direction == network.DirInbound && from != b.inboundSubnet[e.Peer]
	if moved {
		b.inboundSubnet[e.Peer] = from
	}
	b.learned[e.Peer] = addrs
	b.subnets = nil
	b.mu.Unlock()

	if moved || (!same && len(addrs) > 0) {
		f.save(e.Peer)
	}
}

// rememberServer records a non-member DHT server that this node dialed. If the list is full, it can replace a
// disconnected server but never a connected one.
func (f *Finder) rememberServer(e event.EvtPeerIdentificationCompleted) {
	if e.Conn.Stat().Direction != network.DirOutbound || !slices.Contains(e.Protocols, f.protocol()) {
		return
	}
	addrs := []ma.Multiaddr{e.Conn.RemoteMultiaddr()}

	b := &f.book
	b.mu.Lock()
	var evicted peer.ID // the server being replaced, if any
	_, known := b.servers[e.Peer]
	if !known && len(b.servers) >= maxServers {
		for id := range b.servers {
			if !f.paths.Connected(id) {
				evicted = id
			}
		}
	}

	keep := known || len(b.servers) < maxServers || evicted != ""
	same := slices.EqualFunc(addrs, b.servers[e.Peer], ma.Multiaddr.Equal)
	if keep {
		delete(b.servers, evicted)
		b.servers[e.Peer] = addrs
	}
	b.mu.Unlock()

	if evicted != "" {
		f.save(evicted)
	}
	if keep && !same {
		f.save(e.Peer)
	}
}

// setGossiped records the addresses a member gossiped about itself.
func (b *book) setGossiped(id peer.ID, addrs []ma.Multiaddr) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.gossiped[id] = addrs[:min(len(addrs), maxLearned)]
	b.subnets = nil
}

// storeIfNewer stores record if it's newer than the one stored for its owner, and reports whether it did.
func (f *Finder) storeIfNewer(record addrRecord) bool {
	b := &f.book
	b.mu.Lock()
	isNewer := record.issued > b.signed[record.owner].issued
	if isNewer {
		b.signed[record.owner] = record
		b.subnets = nil
	}
	b.mu.Unlock()

	if isNewer {
		f.save(record.owner)
	}
	return isNewer
}

// save writes a peer's lines to the Store. The caller must not hold the book's lock.
func (f *Finder) save(id peer.ID) {
	if f.cfg.Store == nil {
		return
	}
	b := &f.book
	b.saveMu.Lock()
	defer b.saveMu.Unlock()

	b.mu.Lock()
	lines := xslices.Map(slices.Concat(b.learned[id], b.servers[id]), ma.Multiaddr.String)
	if from := b.inboundSubnet[id]; from.IsValid() {
		lines = append(lines, inboundSubnetPrefix+from.String())
	}
	if record, ok := b.signed[id]; ok {
		lines = append(lines, record.text)
	}
	b.mu.Unlock()

	if err := f.cfg.Store.Save(protocols.NodeID(id), lines); err != nil {
		f.cfg.Log.Warn("could not save addresses", "peer", id, "err", err)
	}
}
