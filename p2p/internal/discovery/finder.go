// Package discovery finds peer addresses. A member learns the other members' addresses from its configuration, from
// earlier connections and from the signed address records that members gossip. A node that only knows a seed node
// queries a Kademlia DHT. Addresses are only hints; the Noise handshake authenticates whichever peer answers. The
// formats are specified in docs/spec/transport.md.
//
//   - book.go stores members' addresses and persists them across restarts.
//   - gossip.go gossips addresses between members.
//   - seeds.go maintains the connections to seed nodes.
//   - dht.go runs the DHT and looks up members.
//   - diversity.go adapts the DHT's diversity filter to servers that are only known by hostname.
//   - answers.go limits DHT responses from untrusted peers, and serve.go handles their requests.
//   - rendezvous.go finds a federation's members by federation ID.
//   - fingerprint.go finds a peer by the fingerprint of its peer ID.
//   - public.go uses the public IPFS DHT instead of the private one.
//   - records.go stores provider records for other nodes.
package discovery

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	dht "github.com/libp2p/go-libp2p-kad-dht"
	kadpb "github.com/libp2p/go-libp2p-kad-dht/pb"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	madns "github.com/multiformats/go-multiaddr-dns"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/frostfed/frostfed/p2p/internal/reach"
	"github.com/frostfed/frostfed/protocols"
)

// Config configures a Finder.
type Config struct {
	Self   peer.ID
	Log    *slog.Logger
	Go     func(func()) // starts a goroutine, which exits when Serve's context is canceled
	Timing Timing

	Members  func() []peer.ID
	IsMember func(peer.ID) bool
	Guests   []peer.ID                  // non-members whose addresses are also remembered
	Known    map[peer.ID][]ma.Multiaddr // addresses configured by the operator
	Seeds    []string                   // multiaddrs that end in /p2p/ID, or /dnsaddr/NAME
	Resolver *madns.Resolver            // resolves /dnsaddr names
	Store    Store                      // persists addresses; may be nil

	Federation [32]byte // ID to announce this node under; zero disables this
	Server     bool     // serve the DHT from the start, without waiting for AutoNAT
	Findable   bool     // announce under the fingerprint of Self instead of Federation
	Client     bool     // never serve the DHT; overrides Server
	Local      bool     // accept and publish private and loopback addresses
	Public     bool     // use the public IPFS DHT as a client instead of the private one; overrides Server

	CanDial func(ma.Multiaddr) bool // whether we have a transport for an address; required with Public

	AddrRecords AddrRecords                          // nil disables the exchange of address records
	SendItems   func(member peer.ID, items [][]byte) // sends items to a member's HandleItem
	Found       func(member peer.ID)                 // called when a member has a new address record
	IsUp        func(member peer.ID) bool            // whether SendItems reaches a member

	Metrics Metrics
}

// Metrics holds the collectors that a Finder updates.
type Metrics struct {
	Limited     prometheus.Counter       // DHT requests refused by the rate limit
	BadAnswers  prometheus.Counter       // responses that exceeded a limit
	Reentries   prometheus.Counter       // attempts to join the DHT while the routing table is empty
	Lookups     *prometheus.HistogramVec // seconds, by outcome
	Adverts     *prometheus.CounterVec   // by outcome
	AddrRecords *prometheus.CounterVec   // by outcome
}

func outcome(ok bool) string {
	if ok {
		return "ok"
	}
	return "failed"
}

// Timing contains all the durations in this package that another member can observe.
type Timing struct {
	Gossip     time.Duration // delay for batching changes before gossiping them
	Resolve    time.Duration // timeout for resolving a seed node's DNS name
	Lookup     time.Duration // timeout for one DHT search
	Query      time.Duration // timeout for connecting to a DHT server, or for its response
	Settled    time.Duration // if the first response takes d, the search ends after 2d + Settled
	Searches   time.Duration // delay after a search that didn't find a peer
	Rendezvous time.Duration // how long the federation's provider records are cached
	Advertise  time.Duration // timeout for one DHT announcement
}

// DefaultTiming is suitable for nodes connected over the internet.
var DefaultTiming = Timing{
	Gossip:     2 * time.Second,
	Resolve:    10 * time.Second,
	Lookup:     5 * time.Second,
	Query:      2 * time.Second,
	Settled:    time.Second,
	Searches:   100 * time.Millisecond,
	Rendezvous: 15 * time.Second,
	Advertise:  30 * time.Second,
}

// manyFailures is a failure count high enough for reach.Manager.Delay to reach its cap.
const manyFailures = 16

// A Finder finds peer addresses. Its methods are safe for concurrent use. Methods that use the network must not be
// called before Serve.
type Finder struct {
	cfg         Config
	started     time.Time
	book        book
	gossipState gossipState
	seeds       []*seed

	// Serve sets these fields.
	host      host.Host
	paths     *reach.Manager
	dht       *dht.IpfsDHT
	messenger *kadpb.ProtocolMessenger
	records   *records

	entered atomic.Bool   // Enter was called
	lookups chan struct{} // a semaphore of size maxLookups

	rendezvousLock       chan struct{}              // guards the next two fields; held during a search
	rendezvousAddrs      map[peer.ID][]ma.Multiaddr // members' addresses from the last search of the rendezvous key
	rendezvousSearchedAt time.Time                  // time of that search
}

// New returns a Finder initialized with the configured and stored addresses. It doesn't use the network.
func New(cfg Config) (*Finder, error) {
	if cfg.Known == nil {
		cfg.Known = make(map[peer.ID][]ma.Multiaddr)
	}
	f := &Finder{
		cfg:            cfg,
		started:        time.Now(),
		gossipState:    newGossipState(),
		lookups:        make(chan struct{}, maxLookups),
		rendezvousLock: make(chan struct{}, 1),
	}

	seeds, err := parseSeeds(cfg.Seeds)
	if err != nil {
		return nil, err
	}
	for _, s := range seeds {
		for _, i := range s.infos {
			cfg.Known[i.ID] = append(cfg.Known[i.ID], i.Addrs...)
		}
		if s.id != cfg.Self {
			f.seeds = append(f.seeds, &seed{seedAddr: s})
		}
	}
	return f, f.openBook()
}

// Serve starts the DHT on h. It must be called before the host listens.
func (f *Finder) Serve(ctx context.Context, h host.Host, paths *reach.Manager) error {
	f.host = h
	f.paths = paths
	for _, s := range f.seeds {
		for _, i := range s.infos {
			h.ConnManager().Protect(i.ID, SeedTag) // the seed node may dial this node first
		}
	}

	if err := f.watchAddrs(ctx); err != nil {
		return fmt.Errorf("watch addresses: %w", err)
	}
	if err := f.startDHT(); err != nil {
		return fmt.Errorf("start DHT: %w", err)
	}
	return nil
}

// Enter dials the seed nodes, joins the DHT and announces this node. It must be called after the host starts listening,
// or peers would observe this node on an ephemeral port that can't be dialed.
func (f *Finder) Enter(ctx context.Context) error {
	f.entered.Store(true)
	if f.cfg.AddrRecords != nil {
		if err := f.startGossip(ctx); err != nil {
			return fmt.Errorf("watch own addresses: %w", err)
		}
	}

	f.cfg.Go(func() { _ = f.dht.Bootstrap(ctx) }) // keepBootstrapped retries after a failure
	f.cfg.Go(func() { f.keepBootstrapped(ctx) })
	for _, s := range f.seeds {
		f.cfg.Go(func() { f.keepConnected(ctx, s) })
	}

	switch {
	case f.cfg.Findable:
		return f.advertise(ctx, f.keyOf(protocols.NodeID(f.cfg.Self).Fingerprint()))
	case f.cfg.Federation != [32]byte{} && f.cfg.Public:
		return f.advertise(ctx, memberKey(f.cfg.Federation, f.cfg.Self))
	case f.cfg.Federation != [32]byte{}:
		return f.advertise(ctx, rendezvousKey(f.cfg.Federation))
	}
	return nil
}

// Close leaves the DHT. It is called before the host is closed.
func (f *Finder) Close() error {
	if f.dht == nil {
		return nil
	}
	return f.dht.Close()
}
