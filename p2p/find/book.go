package find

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

	"github.com/frostfed/frostfed/p2p/internal/peers"
	"github.com/frostfed/frostfed/protocols"
)

// A Store remembers lines of text per peer across restarts: of a member, where it
// was last reached, from where it came, and its newest card; of a few others, where they serve the DHT.
// Save is called only on change, one call at a time; no lines mean to forget it.
type Store interface {
	Load() (map[protocols.NodeID][]string, error)
	Save(id protocols.NodeID, lines []string) error
}

const (
	// maxLearned addresses are remembered per member and source. A member that
	// claims thousands would have us dial, and write to disk, as many.
	maxLearned = 8

	// maxServers of the DHT are remembered that are no members, for a start at
	// which all seeds are gone.
	maxServers = 16

	cameFrom = "from:" // begins the line in a Store that says from where a member came
)

// book knows where to dial members: what people configured, which never changes;
// where each was last reached; what its newest card says; and what it told us,
// and members only, of its private network. libp2p forgets the addresses of a peer
// 15 minutes after it is gone. What the DHT says does not come in here.
type book struct {
	mu      sync.Mutex
	roster  map[peer.ID][]ma.Multiaddr // by the cards of those who became members while we run
	learned map[peer.ID][]ma.Multiaddr // at most maxLearned each, best first
	carded  map[peer.ID]card
	told    map[peer.ID][]ma.Multiaddr
	served  map[peer.ID][]ma.Multiaddr // at most maxServers
	came    map[peer.ID]netip.Prefix   // from where a member dialed us last: of one behind a NAT nothing else says that
	homes   map[netip.Prefix]bool      // where members and seeds are, by all of the above; nil: not known yet

	saving sync.Mutex
}

func (f *Finder) openBook() error {
	f.book = book{learned: make(map[peer.ID][]ma.Multiaddr), carded: make(map[peer.ID]card),
		told: make(map[peer.ID][]ma.Multiaddr), served: make(map[peer.ID][]ma.Multiaddr), came: make(map[peer.ID]netip.Prefix)}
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

// remembers reports whether it notes where a peer is: a member or a guest.
func (f *Finder) remembers(id peer.ID) bool {
	return f.cfg.IsMember(id) || slices.Contains(f.cfg.Guests, id)
}

func (f *Finder) load(id peer.ID, lines []string) {
	b := &f.book
	var list []string
	for _, line := range lines {
		if strings.HasPrefix(line, "/") {
			list = append(list, line)
		} else if from, ok := strings.CutPrefix(line, cameFrom); ok && f.remembers(id) {
			b.came[id], _ = netip.ParsePrefix(from) // none if it is damaged
		} else if c, err := f.readCard(line); err == nil && c.of == id && f.cfg.IsMember(id) {
			b.carded[id] = c
		}
	}
	addrs, err := peers.Parse("saved", list[:min(len(list), maxLearned)])
	switch {
	case err != nil:
		f.cfg.Log.Warn("ignore saved addresses", "peer", id, "err", err)
	case f.remembers(id):
		b.learned[id] = addrs
	case len(b.served) < maxServers && (f.cfg.Public || peers.IsEd25519(id)) && id != f.cfg.Self:
		b.served[id] = addrs
	}
}

// watchAddrs remembers addresses that proved good.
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
				f.identified(e.(event.EvtPeerIdentificationCompleted))
			case <-ctx.Done():
				return
			}
		}
	})
	return nil
}

// SetMembers replaces what the cards of the roster say.
func (f *Finder) SetMembers(cards map[peer.ID][]ma.Multiaddr) {
	f.book.mu.Lock()
	defer f.book.mu.Unlock()
	f.book.roster, f.book.homes = cards, nil
}

// Addrs returns where to dial a member, best first.
func (f *Finder) Addrs(id peer.ID) []ma.Multiaddr {
	b := &f.book
	b.mu.Lock()
	defer b.mu.Unlock()
	return ma.Unique(slices.Concat(b.learned[id], b.carded[id].addrs, b.told[id], f.cfg.Known[id], b.roster[id], b.served[id]))
}

// Relays returns the relays in a member's newest card, each once.
func (f *Finder) Relays(id peer.ID) (relays []peer.ID) {
	f.book.mu.Lock()
	defer f.book.mu.Unlock()
	for _, a := range f.book.carded[id].addrs {
		if relay, _ := peers.RelayOf(a); relay != "" && !slices.Contains(relays, relay) {
			relays = append(relays, relay)
		}
	}
	return relays
}

// Vouched reports whether a private address of a peer may be dialed: the operator
// gave it, or the member itself is the source.
func (f *Finder) Vouched(id peer.ID, a ma.Multiaddr) bool {
	b := &f.book
	b.mu.Lock()
	defer b.mu.Unlock()
	named := func(a ma.Multiaddr) bool { // and was resolved since
		return len(a) > 0 && (a[0].Code() == ma.P_DNS || a[0].Code() == ma.P_DNS4 || a[0].Code() == ma.P_DNS6 || a[0].Code() == ma.P_DNSADDR)
	}
	given := slices.Concat(f.cfg.Known[id], b.roster[id])
	return slices.ContainsFunc(given, named) || ma.Contains(slices.Concat(given, b.learned[id], b.carded[id].addrs, b.told[id]), a)
}

// NamesRelay reports whether the operator or a member has given a circuit address that leads through a relay at a.
func (f *Finder) NamesRelay(relay peer.ID, a ma.Multiaddr) bool {
	leadsThrough := func(circuit ma.Multiaddr) bool {
		by, _ := peers.RelayOf(circuit)
		return by == relay && len(circuit) > len(a) && circuit[:len(a)].Equal(a)
	}
	return slices.ContainsFunc(slices.Concat(f.cfg.Members(), f.cfg.Guests), func(id peer.ID) bool {
		return slices.ContainsFunc(f.Addrs(id), leadsThrough)
	})
}

// Home reports whether a member or a seed was at this address before, or is said to be.
// Of IPv6 the /56 counts, since machines change the rest.
func (f *Finder) Home(remote ma.Multiaddr) bool {
	b := &f.book
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.homes == nil {
		b.homes = make(map[netip.Prefix]bool)
		add := func(addrs []ma.Multiaddr) {
			for _, a := range addrs {
				b.homes[peers.Customer(a)] = true
			}
		}
		for _, known := range []map[peer.ID][]ma.Multiaddr{f.cfg.Known, b.roster, b.learned, b.told} {
			for _, addrs := range known {
				add(addrs)
			}
		}
		for _, c := range b.carded {
			add(c.addrs)
		}
		for _, from := range b.came {
			b.homes[from] = true
		}
		delete(b.homes, netip.Prefix{}) // of names
	}
	return b.homes[peers.Customer(remote)]
}

// servers are the nodes, other than members, at which the DHT was entered before.
func (f *Finder) servers() (out []peer.AddrInfo) {
	f.book.mu.Lock()
	defer f.book.mu.Unlock()
	for id, addrs := range f.book.served {
		out = append(out, peer.AddrInfo{ID: id, Addrs: addrs})
	}
	return out
}

// identified remembers the address we dialed, which is known to work, and then
// those that the member says it listens on.
func (f *Finder) identified(e event.EvtPeerIdentificationCompleted) {
	if _, ok := peers.RelayOf(e.Conn.RemoteMultiaddr()); ok {
		return
	}
	if !f.remembers(e.Peer) {
		f.server(e)
		return
	}
	addrs := ma.FilterAddrs(ma.Unique(slices.Clone(e.ListenAddrs)), func(a ma.Multiaddr) bool {
		by, circuit := peers.RelayOf(a)
		return !circuit || by != "" // "some relay" is no address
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
	from := peers.Customer(e.Conn.RemoteMultiaddr())
	moved := e.Conn.Stat().Direction == network.DirInbound && from != b.came[e.Peer]
	if moved {
		b.came[e.Peer] = from
	}
	b.learned[e.Peer], b.homes = addrs, nil
	b.mu.Unlock()
	if moved || !same && len(addrs) > 0 {
		f.save(e.Peer)
	}
}

// server remembers a stranger that we dialed and that serves the DHT. It takes the
// place of one that is gone, never of one that is connected.
func (f *Finder) server(e event.EvtPeerIdentificationCompleted) {
	if e.Conn.Stat().Direction != network.DirOutbound || !slices.Contains(e.Protocols, f.protocol()) {
		return
	}
	addrs := []ma.Multiaddr{e.Conn.RemoteMultiaddr()}
	b := &f.book
	b.mu.Lock()
	var gone peer.ID
	_, known := b.served[e.Peer]
	if !known && len(b.served) >= maxServers {
		for id := range b.served {
			if !f.ways.Connected(id) {
				gone = id
			}
		}
	}
	keep := known || len(b.served) < maxServers || gone != ""
	same := slices.EqualFunc(addrs, b.served[e.Peer], ma.Multiaddr.Equal)
	if keep {
		delete(b.served, gone)
		b.served[e.Peer] = addrs
	}
	b.mu.Unlock()
	if gone != "" {
		f.save(gone)
	}
	if keep && !same {
		f.save(e.Peer)
	}
}

// tell notes what a member says of its own addresses.
func (b *book) tell(id peer.ID, addrs []ma.Multiaddr) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.told[id], b.homes = addrs[:min(len(addrs), maxLearned)], nil
}

// newer takes over a card unless one as new is known, and returns whether it did.
func (f *Finder) newer(c card) bool {
	b := &f.book
	b.mu.Lock()
	took := c.issued > b.carded[c.of].issued
	if took {
		b.carded[c.of], b.homes = c, nil
	}
	b.mu.Unlock()
	if took {
		f.save(c.of)
	}
	return took
}

func (f *Finder) save(id peer.ID) {
	if f.cfg.Store == nil {
		return
	}
	b := &f.book
	b.saving.Lock()
	defer b.saving.Unlock()
	b.mu.Lock()
	lines := protocols.Map(slices.Concat(b.learned[id], b.served[id]), ma.Multiaddr.String)
	if from := b.came[id]; from.IsValid() {
		lines = append(lines, cameFrom+from.String())
	}
	if c, ok := b.carded[id]; ok {
		lines = append(lines, c.text)
	}
	b.mu.Unlock()
	if err := f.cfg.Store.Save(protocols.NodeID(id), lines); err != nil {
		f.cfg.Log.Warn("save addresses", "peer", id, "err", err)
	}
}
