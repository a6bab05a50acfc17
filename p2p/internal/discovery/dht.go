package discovery

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	dht "github.com/libp2p/go-libp2p-kad-dht"
	kadpb "github.com/libp2p/go-libp2p-kad-dht/pb"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-libp2p/x/rate"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/p2p/internal/peers"
)

// Protocol is the protocol ID of frostfed's private DHT, which is separate from the IPFS DHT.
const Protocol = protocol.ID("/frostfed/kad/1.0.0")

// maxLookups limits concurrent lookups so that restarting a large federation doesn't cause a burst of them.
const maxLookups = 8

// refreshPeriod is how often the routing table is refreshed. libp2p's default of 10 minutes would double an idle
// member's traffic. Servers are also added to the table when they connect, and removed when a request fails.
const refreshPeriod = time.Hour

// Rate limit for DHT requests from one IP address (or IPv6 /56). A node makes a few dozen requests when it joins, and
// members behind the same NAT share an address. Members and non-members are counted separately.
const (
	RequestRate  = 20 // per second
	requestBurst = 400
)

// startDHT starts the DHT, which runs until Close.
func (f *Finder) startDHT() error {
	local := addrFilter{local: f.cfg.Local}
	mode := dht.ModeAuto // serve the DHT once this node is publicly reachable
	switch {
	case f.cfg.Client || f.cfg.Public:
		mode = dht.ModeClient
	case f.cfg.Server:
		mode = dht.ModeServer
	}

	// An application's host is already listening, so a request can arrive before the routing table exists.
	var requests *server
	started := make(chan struct{})
	defer close(started)
	serve := func(s network.Stream) {
		<-started
		if requests == nil {
			s.Reset()
			return
		}
		requests.serve(s)
	}
	node := dhtHost{Host: f.host, timeout: f.cfg.Timing.Query, serve: serve}

	filter := local
	if f.cfg.Public {
		filter.canDial = f.cfg.CanDial
	}
	newSender := func(node host.Host, protos []protocol.ID) kadpb.MessageSenderWithDisconnect {
		return &requestSender{
			host:       node,
			protos:     protos,
			filter:     filter,
			anyKey:     f.cfg.Public,
			timeout:    f.cfg.Timing.Query,
			badAnswers: f.cfg.Metrics.BadAnswers.Inc,
		}
	}

	var err error
	f.messenger, err = kadpb.NewProtocolMessenger(newSender(node, []protocol.ID{f.protocol()}))
	if err != nil {
		return err
	}
	f.records = newRecords(f.host, local, f.remembers)

	opts := []dht.Option{
		dht.ProtocolPrefix("/frostfed"), // with the IPFS prefix, the library would insist on storing values
		dht.V1ProtocolOverride(f.protocol()),
		dht.Mode(mode),
		dht.DisableValues(), // only provider records are needed
		dht.RoutingTableRefreshPeriod(refreshPeriod),
		dht.AddressFilter(local.apply),
		dht.BootstrapPeersFunc(f.bootstrapPeers),
		dht.WithCustomMessageSender(newSender),
	}
	if !f.cfg.Local {
		// Limit the routing table entries from any one network (an IPv4 /16, or an IPv6 autonomous system).
		const maxPerBucket, maxPerTable = 4, 16
		filter := hostnameDiversityFilter{dht.NewRTPeerDiversityFilter(f.host, maxPerBucket, maxPerTable)}
		opts = append(opts, dht.RoutingTablePeerDiversityFilter(filter))
	}
	f.dht, err = dht.New(node, opts...)
	if err != nil {
		return err
	}

	requests = &server{
		records: f.records,
		addrs:   f.host.Peerstore(),
		nearest: f.dht.RoutingTable().NearestPeers,
		allow:   f.newRequestLimiter(),
	}
	return nil
}

// newRequestLimiter returns a function that reports whether one more request on a connection is within RequestRate.
func (f *Finder) newRequestLimiter() func(network.Conn) bool {
	perAddress := rate.Limit{RPS: RequestRate, Burst: requestBurst}
	members := &rate.Limiter{SubnetRateLimiter: peers.Rate(perAddress)}
	nonMembers := &rate.Limiter{SubnetRateLimiter: peers.Rate(perAddress)}

	return func(c network.Conn) bool {
		limiter := nonMembers
		if f.remembers(c.RemotePeer()) {
			limiter = members
		}

		ip, _ := manet.ToIP(c.RemoteMultiaddr()) // without an IP address, ok is false and no limit applies
		if addr, ok := netip.AddrFromSlice(ip); ok && !limiter.Allow(addr.Unmap()) {
			f.cfg.Metrics.Limited.Inc()
			return false
		}
		return true
	}
}

// Serves reports whether a peer is in the DHT's routing table.
func (f *Finder) Serves(id peer.ID) bool { return f.dht.RoutingTable().Find(id) != "" }

// bootstrapPeers returns previously used servers, followed by the seed nodes. The DHT calls it every 2 minutes while
// its routing table is empty. That's too slow at startup, so keepBootstrapped retries sooner.
func (f *Finder) bootstrapPeers() []peer.AddrInfo {
	if !f.entered.Load() {
		return nil
	}

	out := f.servers()
	for _, s := range f.seeds {
		for _, i := range s.current() {
			out = append(out, f.paths.PreferTCP(i))
		}
	}
	return out
}

// keepBootstrapped runs until ctx is canceled. Whenever the routing table is empty, it dials previously used servers
// and bootstraps the DHT again, with backoff.
func (f *Finder) keepBootstrapped(ctx context.Context) {
	for failures := 0; ; failures++ {
		if f.dht.RoutingTable().Size() > 0 {
			failures = 0
		} else {
			var wg sync.WaitGroup
			for _, s := range f.servers() {
				if !f.paths.Connected(s.ID) {
					// A server that's still down will be retried in the next round.
					wg.Go(func() { _ = f.paths.Dial(ctx, s) })
				}
			}
			wg.Wait()

			// On its own, the DHT would wait 2 minutes before retrying a peer that was too slow the first time.
			_ = f.dht.Bootstrap(ctx) // after a failure the table stays empty, so the next round tries again
			f.cfg.Metrics.Reentries.Inc()
		}
		if !repeat.Pause(ctx, f.paths.Delay(failures)) {
			return
		}
	}
}

// Lookup searches the DHT for a member's addresses, both by peer ID and in the federation's provider records. It
// returns up to 16 addresses, best first. They come from untrusted servers, so they're only good for one dial and
// aren't added to the address book.
func (f *Finder) Lookup(ctx context.Context, id peer.ID) ([]ma.Multiaddr, error) {
	select {
	case f.lookups <- struct{}{}:
		defer func() { <-f.lookups }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	start := time.Now()
	ctx, cancel := context.WithTimeout(ctx, f.cfg.Timing.Lookup)
	defer cancel()

	var announced []ma.Multiaddr
	var wg sync.WaitGroup
	if f.cfg.Federation != [32]byte{} {
		wg.Go(func() { announced = f.lookupRendezvous(ctx, id) })
	}
	info, err := f.dht.FindPeer(ctx, id)
	wg.Wait()

	found := mergeAddrs(announced, info.Addrs)
	f.cfg.Metrics.Lookups.WithLabelValues(outcome(len(found) > 0)).Observe(time.Since(start).Seconds())
	if len(found) > 0 {
		return found[:min(len(found), 2*maxAddrsPerPeer)], nil // room for the results of both searches
	}
	return nil, err
}

// lookupRendezvous returns the addresses in a member's provider record. In the private DHT, a single search covers all
// members, and its results are cached for Timing.Rendezvous.
func (f *Finder) lookupRendezvous(ctx context.Context, id peer.ID) []ma.Multiaddr {
	if f.cfg.Public {
		return f.lookupMemberKey(ctx, id)
	}
	select {
	case f.rendezvousLock <- struct{}{}:
		defer func() { <-f.rendezvousLock }()
	case <-ctx.Done():
		return nil
	}

	if time.Since(f.rendezvousSearchedAt) > f.cfg.Timing.Rendezvous {
		f.rendezvousAddrs = make(map[peer.ID][]ma.Multiaddr)
		f.rendezvousSearchedAt = time.Now()
		for _, seen := range f.findProviders(ctx, rendezvousKey(f.cfg.Federation)) {
			if f.cfg.IsMember(seen.id) {
				f.rendezvousAddrs[seen.id] = seen.best()
			}
		}
	}
	return slices.Clone(f.rendezvousAddrs[id])
}
