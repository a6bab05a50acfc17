package p2p

import (
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/crypto/pb"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	madns "github.com/multiformats/go-multiaddr-dns"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/p2p/find"
	"github.com/frostfed/frostfed/p2p/internal/peers"
	"github.com/frostfed/frostfed/p2p/reach"
	"github.com/frostfed/frostfed/protocols"
)

// Errors of New that callers tell apart.
var (
	// ErrIdentity says that a key or peer ID is not Ed25519. Other key types are refused for members and for
	// inbound connections: large RSA keys are a denial of service (CVE-2023-39533).
	ErrIdentity = errors.New("identity is not an Ed25519 key")
	// ErrAddress says that an address of the configuration is not usable.
	ErrAddress = peers.ErrAddress
	// ErrReachability says that a Reachability is none of the three.
	ErrReachability = errors.New("unknown reachability")
)

// Config says who we are and whom to find. Only Identity and Members are needed.
type Config struct {
	Identity crypto.PrivKey // Ed25519
	Agent    string         // name and version shown to peers, e.g. "frostfed/0.1.0"

	// Host is the application's own libp2p host, which must have Identity. If it is nil, New makes a host. The package
	// documentation lists what the application must then provide itself.
	Host host.Host

	Listen   []string // multiaddrs; every one must bind
	Announce []string // multiaddrs published in addition to those listened on
	Seeds    []string // multiaddrs ending in /p2p/ID; any node of the federation, member or not

	Members     []peer.ID             // the roster; our own ID in it is ignored
	Neighbours  []peer.ID             // if not nil: connections with nobody else are made or taken
	MemberAddrs map[peer.ID][]string  // from member cards
	Capacity    int                   // most members there will ever be (SetMembers); limits follow from it. 0: those of Members
	Protocols   []protocols.Protocol  // nil means all channels of package protocols
	AddrBook    find.Store            // nil: nothing outlives the process
	Logger      *slog.Logger          // nil: silent
	Registerer  prometheus.Registerer // nil: no metrics

	// AllowLoopback lets the DHT carry loopback and link-local addresses. It is
	// for federations on one machine; elsewhere such addresses are noise that
	// makes members dial themselves.
	AllowLoopback bool
	// AllowPrivate lets addresses of private networks be published, and dialed
	// when strangers name them. It is for federations within one such network.
	AllowPrivate bool

	Federation [32]byte   // ID under which to be found; zero: not to be found
	Cards      find.Cards // signed addresses of members; nil: none are exchanged

	// Findable announces this node in the DHT under the fingerprint of its peer ID, for Host.Locate. It replaces
	// Federation.
	Findable bool
	// Lobby is for a node whose peers are unknown until they have proved themselves: see Host.Admit. Strangers
	// cannot use up what such a peer needs. The node does not serve the DHT and does not listen on QUIC addresses.
	Lobby bool
	// Seed is for a node whose purpose is to serve strangers. When it is full, it closes connections of the network
	// that holds the most, and does not refuse the newcomer. Do not set it together with Lobby.
	Seed bool

	// PublicNetwork makes the node a client of the public IPFS DHT in place of the private DHT, and lets it reserve
	// slots on strangers' relays. Strangers then learn its peer ID and addresses. Without Seeds, the node starts from
	// the bootstrap peers of IPFS.
	PublicNetwork bool

	Reachability Reachability
	QUIC         bool      // allow /quic-v1 addresses: TLS 1.3 in place of Noise, except through relays
	PortMapping  bool      // ask the router for a port by UPnP or NAT-PMP
	NoRelay      bool      // relay for nobody, even when public
	RelayFor     []peer.ID // peers to relay for under the limits of members, in addition to Members

	// Proxy carries all connections if it is set. The node is then private: it listens nowhere, makes no DNS look-up,
	// punches no holes, and publishes only addresses of its relays. New refuses settings that contradict this.
	Proxy Proxy
	// Certificate is needed to listen on /tls/ws addresses.
	Certificate Certificate

	roots     *x509.CertPool  // for dialing /tls/ws; nil: the system's
	resolver  *madns.Resolver // nil: the system's
	transport newTransport    // nil: TCP and WebSocket; another one for tests in virtual time

	timing timing           // zero means defaultTiming; tests shorten it
	clock  func() time.Time // nil means time.Now; tests set it wrong
}

// addresses are the multiaddrs of a Config, parsed.
type addresses struct {
	listen   []ma.Multiaddr
	announce []ma.Multiaddr
	known    map[peer.ID][]ma.Multiaddr // of members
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

// Reachability reports whether others can dial this node without a relay. A public
// node serves the DHT and relays for others; a private one keeps slots on relays.
type Reachability string

// The zero value means ReachAuto; with Config.AllowLoopback it means ReachPublic,
// since nothing on one machine is behind a NAT.
const (
	ReachAuto    Reachability = "auto"    // private until other nodes have dialed us back
	ReachPublic  Reachability = "public"  // the operator says so
	ReachPrivate Reachability = "private" // the operator says so; nobody is asked to dial us
)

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
	if out.listen, err = peers.Parse("listen", cfg.Listen); err != nil {
		return out, err
	}
	if cfg.Lobby { // QUIC handshakes cannot be closed from outside, so they cannot give up a place
		out.listen = slices.DeleteFunc(out.listen, func(a ma.Multiaddr) bool {
			_, err := a.ValueForProtocol(ma.P_QUIC_V1)
			return err == nil
		})
	}
	if out.announce, err = peers.Parse("announce", cfg.Announce); err != nil {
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

// timing is every duration of the package that a member can notice.
type timing struct {
	heartbeat time.Duration // between heartbeats while frames are sent
	idle      time.Duration // between heartbeats otherwise

	// Host.timeout adds a member's round trips to the next three durations.
	answer time.Duration // within which a heartbeat must be answered; the second try gets twice as long
	write  time.Duration // of one write, or of opening a stream
	body   time.Duration // from the header of a frame to its last byte

	roundTrip time.Duration // is assumed until a member has answered a heartbeat

	// These are the longest pauses during the absence of a member; see absence.go.
	redial       time.Duration // between dials, while there is a quorum
	search       time.Duration // between look-ups by a searcher, and by every member while there is no quorum
	backupSearch time.Duration // between look-ups by the other members

	// These are the least pauses between two attempts for any absent members, for each member that is up.
	searchSpacing time.Duration // between look-ups
	guessSpacing  time.Duration // between dials that guess at relays

	question time.Duration // until the last byte of a stranger's question
	yield    time.Duration // the member with the higher ID lets the other dial first
	forget   time.Duration // between two looks at which strangers have left

	find  find.Timing
	reach reach.Timing
}

// With round trips of 100 ms, a lost path is given up 10 s after the next heartbeat. That is at most 15 s after the
// first lost frame, and at most 25 s after the loss if the link is idle.
var defaultTiming = timing{
	heartbeat: 5 * time.Second,
	idle:      15 * time.Second,
	answer:    3 * time.Second,
	write:     5 * time.Second,
	body:      10 * time.Second,
	question:  3 * time.Second,
	yield:     time.Second,
	forget:    10 * time.Second,
	roundTrip: time.Second, // as in RFC 6298

	redial:       10 * time.Minute,
	search:       15 * time.Minute,
	backupSearch: 6 * time.Hour,

	searchSpacing: time.Second,
	guessSpacing:  time.Second / 4,

	find:  find.DefaultTiming,
	reach: reach.DefaultTiming,
}
