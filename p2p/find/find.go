// Package find tells where peers are. Members know each other's addresses from the
// operator, from the last time, and from cards, which they sign and pass on. A peer that
// knows nothing but a seed asks a DHT of our own. Whatever is found is a hint: the handshake
// proves who is there.
//
//   - book.go: addresses of members, also across restarts
//   - cards.go: what members tell each other of addresses
//   - seeds.go: the nodes at which the DHT is entered
//   - dht.go: looks up a member
//   - diversity.go: servers that are known only by name
//   - answers.go, requests.go: bounds for what strangers say in it, and ask
//   - meeting.go: where the members of a federation are found by its ID
//   - fingerprint.go: where one peer is found by the fingerprint of its ID
//   - public.go: the public IPFS DHT, in place of our own
//   - records.go: what this node remembers there for others
package find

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

	"github.com/frostfed/frostfed/p2p/reach"
	"github.com/frostfed/frostfed/protocols"
)

// Config says whom to find, and what is known.
type Config struct {
	Self   peer.ID
	Log    *slog.Logger
	Go     func(func()) // runs a goroutine, which ends with the context of Serve
	Timing Timing

	Members  func() []peer.ID
	IsMember func(peer.ID) bool
	Guests   []peer.ID                  // others whose addresses are remembered as those of members are
	Known    map[peer.ID][]ma.Multiaddr // by the operator's word
	Seeds    []string                   // multiaddrs that end in /p2p/ID, or /dnsaddr/NAME
	Resolver *madns.Resolver            // of such names
	Store    Store                      // nil: nothing outlives the process

	Federation [32]byte // under which to be found; zero: not to be found
	Server     bool     // serve the DHT from the start, and not only once others can dial this node
	Findable   bool     // be found under the fingerprint of Self, in place of Federation
	Client     bool     // never serve the DHT; overrides Server
	Local      bool     // addresses that mean something else elsewhere are good
	Public     bool     // be a client of the public IPFS DHT, in place of the private DHT; overrides Server

	CanDial func(ma.Multiaddr) bool // whether this node has a transport for an address; needed with Public

	Cards Cards                                // nil: none are exchanged
	Tell  func(member peer.ID, items [][]byte) // sends items to a member, which gives them to Hear
	Found func(member peer.ID)                 // there are new addresses of it

	Metrics Metrics
}

// Metrics are counters of what happens here.
type Metrics struct {
	Limited   prometheus.Counter       // requests that our DHT refuses
	Lies      prometheus.Counter       // answers that are out of bounds
	Reentries prometheus.Counter       // into the DHT, while no server of it is known
	Lookups   *prometheus.HistogramVec // seconds, by outcome
	Adverts   *prometheus.CounterVec   // by outcome
	Cards     *prometheus.CounterVec   // by outcome
}

func outcome(ok bool) string {
	if ok {
		return "ok"
	}
	return "failed"
}

// Timing is every duration of this package that a member can notice.
type Timing struct {
	Gossip    time.Duration // from a reason to tell members of addresses until it is done
	Resolve   time.Duration // of the name of a seed
	Lookup    time.Duration // of one search in the DHT
	Query     time.Duration // to connect to a server of the DHT, or to be answered by it
	Settled   time.Duration // from the first answer of a search, and as long again as that took, until it is enough
	Searches  time.Duration // between two searches for a federation that find nobody
	Meeting   time.Duration // for which one answer of the meeting point serves all members
	Advertise time.Duration // of one round through the DHT
}

// DefaultTiming is for the internet.
var DefaultTiming = Timing{
	Gossip:    2 * time.Second,
	Resolve:   10 * time.Second,
	Lookup:    5 * time.Second,
	Query:     2 * time.Second,
	Settled:   time.Second,
	Searches:  100 * time.Millisecond,
	Meeting:   15 * time.Second,
	Advertise: 30 * time.Second,
}

// A Finder finds peers. Methods are safe for concurrent use; those with a context work
// after Serve.
type Finder struct {
	cfg     Config
	started time.Time
	book    book
	cards   cards
	seeds   []*seed

	host      host.Host
	ways      *reach.Ways
	dht       *dht.IpfsDHT
	messenger *kadpb.ProtocolMessenger
	records   *records
	entering  atomic.Bool   // Enter was called
	lookups   chan struct{} // bounds look-ups at once

	meeting chan struct{}              // held while searching, or reading what follows
	met     map[peer.ID][]ma.Multiaddr // members by the last answer from the meeting point
	at      time.Time                  // of that answer
}

// New returns what is known without asking anybody.
func New(cfg Config) (*Finder, error) {
	f := &Finder{cfg: cfg, started: time.Now(), cards: newCards(), lookups: make(chan struct{}, maxLookups), meeting: make(chan struct{}, 1)}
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

// Serve answers others in the DHT. It is called before the host listens.
func (f *Finder) Serve(ctx context.Context, h host.Host, ways *reach.Ways) error {
	f.host, f.ways = h, ways
	for _, s := range f.seeds {
		for _, i := range s.infos {
			h.ConnManager().Protect(i.ID, SeedTag) // it may dial us first
		}
	}
	if err := f.watchAddrs(ctx); err != nil {
		return fmt.Errorf("watch addresses: %w", err)
	}
	if err := f.startDHT(ctx); err != nil {
		return fmt.Errorf("start dht: %w", err)
	}
	return nil
}

// Enter makes this node known, and begins to look for others. It is called once the host
// listens: dialed before, one would see us at a port that nobody can use.
func (f *Finder) Enter(ctx context.Context) error {
	f.entering.Store(true)
	if f.cfg.Cards != nil {
		if err := f.startCards(ctx); err != nil {
			return fmt.Errorf("watch own addresses: %w", err)
		}
	}
	f.cfg.Go(func() { _ = f.dht.Bootstrap(ctx) })
	f.cfg.Go(func() { f.reenter(ctx) })
	for _, s := range f.seeds {
		f.cfg.Go(func() { f.keep(ctx, s) })
	}
	switch {
	case f.cfg.Findable:
		return f.advertise(ctx, f.keyOf(protocols.NodeID(f.cfg.Self).Fingerprint()))
	case f.cfg.Federation != [32]byte{} && f.cfg.Public:
		return f.advertise(ctx, memberKey(f.cfg.Federation, f.cfg.Self))
	case f.cfg.Federation != [32]byte{}:
		return f.advertise(ctx, meetingPoint(f.cfg.Federation))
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
