package find

import (
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/event"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/repeat"
	"github.com/frostfed/frostfed/protocols"
)

// meetingTag keeps the key under which a federation is found apart from every
// other hash of its ID.
const meetingTag = "frostfed/meeting/1"

// meetingPoint is the key in the DHT under which members of a federation announce themselves:
// CIDv1(raw, sha2-256(meetingTag || id)). Anyone who holds the ID can look there.
func meetingPoint(id [32]byte) cid.Cid { return hashKey(meetingTag + string(id[:])) }

// Members announce themselves at, and search, the 20 servers that are nearest to the meeting
// point, as in any DHT, and also at so many others that a node happens to know, its
// seeds among them. Anyone can be nearest to a key: identities cost nothing.
// But among N servers two nodes that each pick k by chance have some k*k/N in common,
// 4 of 1000, and nobody can be in between without being most of the DHT.
const (
	maxAcquaintances = 64
	maxHeard         = 256 // servers, in one search
)

// A Hint is a peer that the DHT names as a member of a federation. Anyone can have
// itself named: it is a place to ask, and nothing more.
type Hint struct {
	ID      protocols.NodeID
	Addrs   []string // multiaddrs; may be empty
	Servers int      // of the DHT, that name it
}

const maxHints = 256

// Federation asks the DHT who says that it belongs to a federation, until somebody
// is named or ctx ends. It returns at most maxHints; those that most servers name come
// first.
func (f *Finder) Federation(ctx context.Context, id [32]byte) []Hint {
	var found []*rumor
	_ = repeat.Until(ctx, f.cfg.Timing.Searches, func() (bool, error) { // perhaps no seed is connected yet
		found = f.meet(ctx, meetingPoint(id))
		return len(found) > 0, nil
	})
	return protocols.Map(found[:min(len(found), maxHints)], func(r *rumor) Hint {
		return Hint{ID: protocols.NodeID(r.id), Servers: r.servers, Addrs: protocols.Map(r.best(), ma.Multiaddr.String)}
	})
}

// rumor is what servers of the DHT say of one peer.
type rumor struct {
	id      peer.ID
	servers int            // that name it
	addrs   map[string]int // in bytes, and how many servers name each
}

// drawnAddrs is the number of places that rumor.best fills by chance.
const drawnAddrs = 2

// best returns the addresses that most servers name, so that one that lies about a
// member does not hide it. The last places go to random other addresses, so that liars who outnumber the honest servers
// do not hide the member in every search.
func (r *rumor) best() (out []ma.Multiaddr) {
	addrs := slices.SortedFunc(maps.Keys(r.addrs), func(a, b string) int {
		return cmp.Or(r.addrs[b]-r.addrs[a], cmp.Compare(a, b))
	})
	if len(addrs) > maxFound {
		rest := addrs[maxFound-drawnAddrs:]
		rand.Shuffle(len(rest), func(i, j int) { rest[i], rest[j] = rest[j], rest[i] })
	}
	for _, a := range addrs[:min(len(addrs), maxFound)] {
		if m, err := ma.NewMultiaddrBytes([]byte(a)); err == nil { // they were read before
			out = append(out, m)
		}
	}
	return out
}

// meet asks for the word that was left under a key of the DHT, until the
// search is complete or the first answer is so old that those still to come are not
// worth waiting for. Members that most servers name come first.
func (f *Finder) meet(ctx context.Context, key cid.Cid) []*rumor {
	return f.search(ctx, key, f.cfg.Timing.Settled)
}

// meetPatiently is meet, but an answer does not shorten the search. In the public DHT the honest servers are several
// steps away, so one liar that answers at once would end every search before they are asked.
func (f *Finder) meetPatiently(ctx context.Context, key cid.Cid) []*rumor {
	return f.search(ctx, key, f.cfg.Timing.Lookup)
}

// search ends when it is complete, or after twice the time of the first answer plus settled.
func (f *Finder) search(ctx context.Context, key cid.Cid, settled time.Duration) []*rumor {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var mu sync.Mutex
	rumors, heard := make(map[peer.ID]*rumor), make(map[peer.ID]bool)
	begin := time.Now()
	hear := func(server peer.ID, named []peer.AddrInfo) {
		mu.Lock()
		defer mu.Unlock()
		if len(named) == 0 || heard[server] || len(heard) == maxHeard {
			return
		}
		if heard[server] = true; len(heard) == 1 {
			time.AfterFunc(time.Since(begin)+settled, cancel)
		}
		for _, i := range named {
			r := rumors[i.ID]
			if r == nil {
				r = &rumor{id: i.ID, addrs: make(map[string]int)}
				rumors[i.ID] = r
			}
			r.servers++
			for _, a := range i.Addrs {
				r.addrs[string(a.Bytes())]++
			}
		}
	}
	if own, err := f.records.GetProviders(ctx, key.Hash()); err == nil {
		hear(f.cfg.Self, own)
	}
	// The DHT's own answer would be the first word about each peer, true or not.
	ctx = context.WithValue(ctx, hearing{}, hear)
	var wg sync.WaitGroup
	wg.Go(func() {
		for range f.dht.FindProvidersAsync(ctx, key, 0) {
		}
	})
	f.acquaintances(func(server peer.ID) { _, _, _ = f.messenger.GetProviders(ctx, server, key.Hash()) })
	wg.Wait()
	mu.Lock()
	defer mu.Unlock()
	return slices.SortedFunc(maps.Values(rumors), func(a, b *rumor) int {
		return cmp.Or(b.servers-a.servers, cmp.Compare(a.id, b.id))
	})
}

// acquaintances calls ask for the connected seeds and some other servers that we know, a few at a time.
func (f *Finder) acquaintances(ask func(peer.ID)) {
	var known []peer.ID
	if !f.cfg.Public { // among the many servers of the public DHT, two random choices would rarely overlap
		known = f.dht.RoutingTable().ListPeers()
	}
	rand.Shuffle(len(known), func(i, j int) { known[i], known[j] = known[j], known[i] })
	seeds := f.connectedSeeds() // strangers can fill the routing table
	known = append(seeds, slices.DeleteFunc(known, func(id peer.ID) bool { return slices.Contains(seeds, id) })...)
	slots := make(chan struct{}, 2*maxLookups)
	var wg sync.WaitGroup
	for _, id := range known[:min(len(known), maxAcquaintances)] {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			ask(id)
		})
	}
	wg.Wait()
}

// leaveWord announces this node under a key of the DHT.
func (f *Finder) leaveWord(ctx context.Context, key cid.Cid) error {
	var wg sync.WaitGroup
	wg.Go(func() {
		self := peer.AddrInfo{ID: f.cfg.Self, Addrs: f.dht.FilteredAddrs()}
		f.acquaintances(func(server peer.ID) { _ = f.messenger.PutProviderAddrs(ctx, server, key.Hash(), self) })
	})
	defer wg.Wait()
	return f.dht.Provide(ctx, key, true)
}

// advertise announces this node under a key of the DHT, at once and again
// whenever our addresses change or advertisePeriod is over. libp2p's own loop
// would wait for minutes after a start without neighbours, and for hours with the
// addresses of the first moment.
func (f *Finder) advertise(ctx context.Context, key cid.Cid) error {
	changed, err := f.host.EventBus().Subscribe(new(event.EvtLocalAddressesUpdated))
	if err != nil {
		return err
	}
	f.cfg.Go(func() {
		defer changed.Close()
		for failures := 0; ; {
			wait := f.ways.Delay(failures)
			if f.Servers() > 0 && f.CanAnnounce() {
				tell, cancel := context.WithTimeout(ctx, f.cfg.Timing.Advertise)
				err := f.leaveWord(tell, key)
				cancel()
				if err == nil {
					// At first few servers are known, soon more.
					failures, wait = 0, min(advertisePeriod, time.Since(f.started)+f.cfg.Timing.Advertise)-f.ways.Delay(16)/2
				}
				f.cfg.Metrics.Adverts.WithLabelValues(outcome(err == nil)).Inc()
			}
			failures++
			timer := time.NewTimer(wait)
			select {
			case <-timer.C:
			case <-changed.Out():
				failures = 0
			case <-ctx.Done():
			}
			timer.Stop()
			if ctx.Err() != nil {
				return
			}
		}
	})
	return nil
}
