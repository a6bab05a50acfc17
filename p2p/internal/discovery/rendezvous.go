package discovery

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
)

// rendezvousTag domain-separates a federation's DHT key from other hashes of the federation ID.
const rendezvousTag = "frostfed/meeting/1"

// rendezvousKey returns the DHT key that a federation's members announce themselves under:
// CIDv1(raw, sha2-256(rendezvousTag || id)). Anyone who knows the federation ID can look it up.
func rendezvousKey(id [32]byte) cid.Cid { return hashKey(rendezvousTag + string(id[:])) }

// As in any Kademlia DHT, members announce and search at the 20 servers closest to the rendezvous key. Identities are
// free, so an attacker can take over those positions. To counter this, members also use up to maxExtraServers others:
// their seed nodes, plus random servers from their routing tables. Two nodes that each pick k of N servers at random
// have about k*k/N in common, or 4 if N is 1,000. To control all of those, an attacker has to run most of the DHT.
const (
	maxExtraServers = 64
	maxAnswers      = 256 // servers whose responses are counted in one search
)

// A sighting aggregates what DHT servers reported about one peer.
type sighting struct {
	id      peer.ID
	servers int            // number of servers that returned the peer
	addrs   map[string]int // number of servers that returned each address, keyed by its binary form
}

// countAnswer adds one server's response to sightings. Each peer and address is only counted once, or a malicious
// server could outvote the honest ones by repeating itself.
func countAnswer(sightings map[peer.ID]*sighting, providers []peer.AddrInfo) {
	counted := make(map[peer.ID]bool)
	for _, info := range providers {
		if counted[info.ID] {
			continue
		}
		counted[info.ID] = true

		seen := sightings[info.ID]
		if seen == nil {
			seen = &sighting{id: info.ID, addrs: make(map[string]int)}
			sightings[info.ID] = seen
		}
		seen.servers++
		for _, a := range mergeAddrs(info.Addrs) {
			seen.addrs[string(a.Bytes())]++
		}
	}
}

// randomAddrs is the number of addresses that sighting.best picks at random.
const randomAddrs = 2

// best returns the addresses reported by the most servers, so that a single malicious server can't hide a member. The
// last randomAddrs are picked at random from the rest, so that even a malicious majority can't hide the member in every
// search.
func (s *sighting) best() []ma.Multiaddr {
	addrs := slices.SortedFunc(maps.Keys(s.addrs), func(a, b string) int {
		return cmp.Or(s.addrs[b]-s.addrs[a], cmp.Compare(a, b))
	})
	if len(addrs) > maxAddrsPerPeer {
		rest := addrs[maxAddrsPerPeer-randomAddrs:]
		rand.Shuffle(len(rest), func(i, j int) { rest[i], rest[j] = rest[j], rest[i] })
	}

	var out []ma.Multiaddr
	for _, a := range addrs[:min(len(addrs), maxAddrsPerPeer)] {
		if m, err := ma.NewMultiaddrBytes([]byte(a)); err == nil { // always succeeds, since a was parsed earlier
			out = append(out, m)
		}
	}
	return out
}

// findProviders collects the provider records under a DHT key. It returns when the search completes, or soon after the
// first response; see search. Peers reported by the most servers come first.
func (f *Finder) findProviders(ctx context.Context, key cid.Cid) []*sighting {
	return f.search(ctx, key, f.cfg.Timing.Settled)
}

// findAllProviders is like findProviders, but a response doesn't cut the search short. In the public DHT, the honest
// servers are several hops away, so one malicious server that responds immediately would end every search before
// they're queried.
func (f *Finder) findAllProviders(ctx context.Context, key cid.Cid) []*sighting {
	return f.search(ctx, key, f.cfg.Timing.Lookup)
}

// search collects the provider records under a DHT key. It returns when the DHT query completes, but doesn't wait for
// slow servers: if the first record arrives after d, the others get another d plus grace.
func (f *Finder) search(ctx context.Context, key cid.Cid, grace time.Duration) []*sighting {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var mu sync.Mutex // guards sightings and answered
	sightings := make(map[peer.ID]*sighting)
	answered := make(map[peer.ID]bool)
	begin := time.Now()
	onAnswer := func(server peer.ID, providers []peer.AddrInfo) {
		mu.Lock()
		defer mu.Unlock()
		if len(providers) == 0 || answered[server] || len(answered) == maxAnswers {
			return
		}
		answered[server] = true
		if len(answered) == 1 {
			time.AfterFunc(time.Since(begin)+grace, cancel)
		}
		countAnswer(sightings, providers)
	}
	onAnswer(f.cfg.Self, f.records.sample(key.Hash()))

	// The hook sees every response. FindProvidersAsync only returns the first record for each peer, which may be bogus.
	ctx = context.WithValue(ctx, answerHookKey{}, onAnswer)
	var wg sync.WaitGroup
	wg.Go(func() {
		for range f.dht.FindProvidersAsync(ctx, key, 0) { // 0 means no limit
			// The loop only waits for the query to end.
		}
	})
	f.askKnownServers(func(server peer.ID) {
		// The hook collects the response, and a server that fails just doesn't contribute.
		_, _, _ = f.messenger.GetProviders(ctx, server, key.Hash())
	})
	wg.Wait()

	mu.Lock()
	defer mu.Unlock()
	return slices.SortedFunc(maps.Values(sightings), func(a, b *sighting) int {
		return cmp.Or(b.servers-a.servers, cmp.Compare(a.id, b.id))
	})
}

// askKnownServers calls ask for the connected seed nodes and for random servers from the routing table, a few at a
// time.
func (f *Finder) askKnownServers(ask func(peer.ID)) {
	var known []peer.ID
	if !f.cfg.Public { // among the many servers of the public DHT, two random choices would rarely overlap
		known = f.dht.RoutingTable().ListPeers()
	}
	rand.Shuffle(len(known), func(i, j int) { known[i], known[j] = known[j], known[i] })

	seeds := f.connectedSeeds() // these come first, because an attacker can fill the routing table
	others := slices.DeleteFunc(known, func(id peer.ID) bool { return slices.Contains(seeds, id) })
	known = slices.Concat(seeds, others)

	slots := make(chan struct{}, 2*maxLookups)
	var wg sync.WaitGroup
	for _, id := range known[:min(len(known), maxExtraServers)] {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			ask(id)
		})
	}
	wg.Wait()
}

// announce stores this node's provider record under a DHT key.
func (f *Finder) announce(ctx context.Context, key cid.Cid) error {
	var wg sync.WaitGroup
	wg.Go(func() {
		self := peer.AddrInfo{ID: f.cfg.Self, Addrs: f.dht.FilteredAddrs()}
		f.records.put(key.Hash(), self)
		f.askKnownServers(func(server peer.ID) {
			// These are only extra copies, so Provide alone determines whether the announcement failed.
			_ = f.messenger.PutProviderAddrs(ctx, server, key.Hash(), self)
		})
	})
	defer wg.Wait()

	return f.dht.Provide(ctx, key, true) // broadcast the record to the closest servers
}

// advertise announces this node under a DHT key: immediately, whenever its addresses change, and at least every
// advertisePeriod. libp2p's own loop would wait for minutes if it started without peers, and would leave stale
// addresses in place for hours.
func (f *Finder) advertise(ctx context.Context, key cid.Cid) error {
	changed, err := f.host.EventBus().Subscribe(new(event.EvtLocalAddressesUpdated))
	if err != nil {
		return err
	}

	f.cfg.Go(func() {
		defer changed.Close()
		failures := 0
		for {
			wait := f.paths.Delay(failures)
			if f.Servers() > 0 && f.CanAnnounce() {
				announceCtx, cancel := context.WithTimeout(ctx, f.cfg.Timing.Advertise)
				err := f.announce(announceCtx, key)
				cancel()
				if err == nil {
					// Repeat sooner after startup, because the routing table is still growing.
					period := min(advertisePeriod, time.Since(f.started)+f.cfg.Timing.Advertise)
					jitter := f.paths.Delay(manyFailures) / 2
					wait = period - jitter
					failures = 0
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
