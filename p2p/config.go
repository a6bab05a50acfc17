package p2p

import (
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/crypto/pb"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/transport"
	ma "github.com/multiformats/go-multiaddr"
	madns "github.com/multiformats/go-multiaddr-dns"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/p2p/internal/discovery"
	"github.com/frostfed/frostfed/p2p/internal/peers"
	"github.com/frostfed/frostfed/p2p/internal/reach"
)

// Errors returned, possibly wrapped, by New.
var (
	// ErrIdentity means that a key or peer ID isn't Ed25519. Other key types are rejected for members and inbound
	// connections, because large RSA keys can be used for denial of service (CVE-2023-39533).
	ErrIdentity = errors.New("identity is not an Ed25519 key")
	// ErrAddress means that a configured address can't be used.
	ErrAddress = peers.ErrAddress
	// ErrReachability means that Config.Reachability is not auto, public or private.
	ErrReachability = errors.New("unknown reachability")
)

// Config configures a Host. Only Identity and Members are required.
type Config struct {
	Identity crypto.PrivKey // this node's Ed25519 key
	Agent    string         // name and version shown to peers, e.g. "frostfed/0.2.0"

	// Host is the application's own libp2p host, which must use Identity as its key. If nil, New creates a host. See
	// the package documentation for the responsibilities that come with supplying your own.
	Host host.Host

	// Transport, if not nil, creates a transport that replaces TCP and WebSocket, such as an in-memory network for
	// tests. It is called once for each libp2p swarm, including those for dial-backs and probes, and must secure its
	// connections with the given upgrader. Proxy takes precedence over it, and it doesn't affect QUIC or a supplied
	// Host.
	Transport func(transport.Upgrader, network.ResourceManager) (transport.Transport, error)

	Peering

	Members     []peer.ID             // federation members; this node's own ID is ignored
	Neighbors   []peer.ID             // if not nil, connections to all other peers are refused
	MemberAddrs map[peer.ID][]string  // multiaddrs from the members' cards
	Capacity    int                   // maximum number of members for SetMembers; 0 means len(Members)
	AddrBook    AddrStore             // persists peer addresses; may be nil
	Logger      *slog.Logger          // nil disables logging
	Registerer  prometheus.Registerer // nil disables metrics

	// AllowLoopback allows loopback and link-local addresses in the DHT. It's meant for federations that run on a
	// single machine. Anywhere else, those addresses just make members dial themselves.
	AllowLoopback bool

	Federation  [32]byte    // ID to announce this node under in the DHT; zero disables this
	AddrRecords AddrRecords // signs and verifies address records; nil disables their exchange

	// Findable announces this node in the DHT under its peer ID's fingerprint instead of Federation, so that
	// Host.Locate can find it.
	Findable bool
	// Lobby is for founders, who don't know their peers until those peers authenticate (see Host.Admit). Each inbound
	// connection gets its own resource allowance, so unknown peers can't starve another founder. The node won't serve
	// the DHT or listen on QUIC addresses.
	Lobby bool
	// Seed is for seed nodes, which exist to serve non-members. When a seed node is full, it makes room for a new
	// connection by closing connections from the IP range that's using the most resources. Don't combine Seed with
	// Lobby.
	Seed bool

	RelayFor []peer.ID // non-members that may use this node's relay with the same limits as members

	roots    *x509.CertPool  // for dialing /tls/ws; nil means the system's roots
	resolver *madns.Resolver // nil means the system's resolver

	timing timing // zero means defaultTiming; tests shorten it
}

// Check reports mistakes in Peering and Host that would keep the node self from working on any machine. It doesn't read
// files, open sockets or need Identity, so it can be called before an irreversible step. [New] also calls it. The error
// wraps [ErrProxy], [ErrHost], [ErrReachability] or [ErrAddress].
func (cfg Config) Check(self peer.ID) error {
	if err := checkProxy(cfg); err != nil {
		return err
	}
	if err := checkBorrowed(cfg, self); err != nil {
		return err
	}
	if _, err := cfg.reachability(); err != nil {
		return err
	}
	return hint.Wrap(cfg.checkAddresses(self), func(err error) error { return fmt.Errorf("%w: %w", ErrAddress, err) })
}

// checkAddresses returns any problems with Listen, Announce and Seeds, combined using hint.Join.
func (cfg Config) checkAddresses(self peer.ID) error {
	var problems []error
	report := func(kind string, err error) {
		if err != nil {
			problems = append(problems, fmt.Errorf("%s %w", kind, err))
		}
	}

	hasCertificate := cfg.Certificate.CertFile != "" && cfg.Certificate.KeyFile != ""
	if !hasCertificate && cfg.Certificate != (Certificate{}) {
		report("listen", hint.New("certificate and key must be set together", "set both or neither"))
	}
	for _, text := range cfg.Listen {
		report("listen", CheckListen(text, cfg.QUIC))
		if NeedsCertificate(text) && !hasCertificate {
			report("listen", hint.Add(fmt.Errorf("%q needs a certificate", text), "set both files in Certificate"))
		}
	}

	for _, text := range cfg.Announce {
		report("announce", CheckAnnounce(text, cfg.QUIC))
		if info, err := peer.AddrInfoFromString(text); err == nil && info.ID != self {
			report("announce", hint.Add(fmt.Errorf("%q belongs to another node", text), "remove the trailing /p2p/ID"))
		}
	}

	for _, text := range cfg.Seeds {
		// A seed node may also be listed with transports that we don't support, as the IPFS bootstrap peers are.
		hasPort := strings.Contains(text, "/tcp/") || strings.Contains(text, "/udp/")
		if _, err := peer.AddrInfoFromString(text); err != nil || !hasPort {
			report("seed", CheckSeed(text, cfg.QUIC))
		}
	}
	return hint.Join(problems...)
}

// addresses holds the parsed multiaddrs of a Config.
type addresses struct {
	listen   []ma.Multiaddr
	announce []ma.Multiaddr
	known    map[peer.ID][]ma.Multiaddr // by member
}

func checkIdentity(cfg Config) error {
	if cfg.Identity == nil || cfg.Identity.Type() != pb.KeyType_Ed25519 {
		return ErrIdentity
	}
	for _, id := range cfg.Members {
		if !peers.IsEd25519(id) {
			return fmt.Errorf("member %s: %w", id, ErrIdentity)
		}
	}
	return nil
}

// Reachability specifies whether peers can dial this node without a relay. A public node serves the DHT and acts as a
// relay. A node keeps reservations on relays unless it's configured as public.
type Reachability string

// The zero value means ReachAuto. With Config.AllowLoopback, ReachAuto is treated as ReachPublic, since there's no NAT
// between nodes on the same machine.
const (
	ReachAuto    Reachability = "auto"    // private until AutoNAT confirms an address
	ReachPublic  Reachability = "public"  // always public
	ReachPrivate Reachability = "private" // always private; AutoNAT does not run
)

// reachability returns the node's effective mode, resolving ReachAuto if other settings imply the answer.
func (cfg Config) reachability() (Reachability, error) {
	switch cfg.Reachability {
	case "", ReachAuto:
		if cfg.Proxy.IsSet() {
			return ReachPrivate, nil
		}
		if cfg.AllowLoopback {
			return ReachPublic, nil
		}
		return ReachAuto, nil
	case ReachPublic, ReachPrivate:
		return cfg.Reachability, nil
	}
	return "", hint.Add(fmt.Errorf("%w: %q", ErrReachability, cfg.Reachability), "use auto, public or private")
}

func parseAddrs(cfg Config) (addresses, error) {
	out := addresses{known: make(map[peer.ID][]ma.Multiaddr)}
	var err error
	out.listen, err = peers.Parse("listen", cfg.Listen)
	if err != nil {
		return out, err
	}
	if cfg.Lobby { // the lobby cannot evict a connection during a QUIC handshake
		out.listen = slices.DeleteFunc(out.listen, func(a ma.Multiaddr) bool {
			_, err := a.ValueForProtocol(ma.P_QUIC_V1)
			return err == nil
		})
	}

	out.announce, err = peers.Parse("announce", cfg.Announce)
	if err != nil {
		return out, err
	}

	for id, list := range cfg.MemberAddrs {
		addrs, err := peers.Parse("member", list)
		if err != nil {
			return out, err
		}
		out.known[id] = append(out.known[id], addrs...)
	}
	return out, nil
}

// timing contains all the durations in this package that another member can observe.
type timing struct {
	heartbeat time.Duration // heartbeat interval while data is flowing
	idle      time.Duration // heartbeat interval otherwise

	// outbound.timeout extends these two based on the member's round-trip time.
	answer time.Duration // heartbeat timeout; see maxMisses
	write  time.Duration // timeout for opening a stream, and how often a blocked write is checked

	roundTrip time.Duration // assumed round-trip time until a member answers a heartbeat

	// Maximum intervals while a member is absent; see absence.go.
	redial       time.Duration // between dials, while there is a quorum
	search       time.Duration // between lookups by a searcher, or by any member if there's no quorum
	backupSearch time.Duration // between lookups by non-searchers

	// Minimum intervals between attempts, across all absent members. They're multiplied by the number of members that
	// are up.
	searchSpacing time.Duration // between lookups
	guessSpacing  time.Duration // between dials through guessed relays

	query   time.Duration // timeout for reading a non-member's query
	respond time.Duration // timeout for answering a query
	yield   time.Duration // how long the member with the higher ID waits for the other to dial
	forget  time.Duration // how often the addresses of disconnected non-members are purged

	discovery discovery.Timing
	reach     reach.Timing
}

// With a 100 ms round trip, a dead path is abandoned 10 s after the next heartbeat. That's at most 15 s after the first
// lost frame, or at most 25 s after the failure if the link is idle.
var defaultTiming = timing{
	heartbeat: 5 * time.Second,
	idle:      15 * time.Second,
	answer:    3 * time.Second,
	write:     5 * time.Second,
	respond:   10 * time.Second,
	query:     3 * time.Second,
	yield:     time.Second,
	forget:    10 * time.Second,
	roundTrip: time.Second, // as in RFC 6298

	redial:       10 * time.Minute,
	search:       15 * time.Minute,
	backupSearch: 6 * time.Hour,

	searchSpacing: time.Second,
	guessSpacing:  time.Second / 4,

	discovery: discovery.DefaultTiming,
	reach:     reach.DefaultTiming,
}
