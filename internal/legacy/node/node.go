package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/api"
	"github.com/frostfed/frostfed/internal/legacy/archive"
	"github.com/frostfed/frostfed/internal/legacy/daemon"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/logging"
	"github.com/frostfed/frostfed/internal/store"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/overlay"
)

// Options of Start.
type Options struct {
	Dir     Dir
	Config  Config
	Charter *membership.Charter
	Keys    *Keys
	Chain   chain.Backend // nil: as the configuration says; else the caller's to close
	Log     *slog.Logger
	Version string
	Pool    daemon.PoolNode // nil: as the configuration says
	// Restored says that the operator put back an older database, or lost it.
	Restored bool
	// Seeds replaces the seeds of the configuration if not nil.
	Seeds []string
	// Network stands between the member and its host, if not nil: a test listens, or a demonstration lies.
	Network func(*p2p.Host) daemon.Network
}

// Node is a running member.
type Node struct {
	Daemon   *daemon.Daemon
	Host     *p2p.Host
	Charter  *membership.Charter
	Network  bitcoin.Network
	Registry *prometheus.Registry
	Started  time.Time

	store        *store.Store
	closeChain   func() error // nil if the backend is the caller's
	applicant    *applicant   // nil: it applies nowhere
	stopApplying func()
}

// ErrStranger says that the charter does not name this member.
var ErrStranger = errors.New("the charter does not name this member")

// Start runs a member until ctx ends or Close is called.
func Start(ctx context.Context, o Options) (*Node, error) {
	self, join, err := o.member()
	if err != nil {
		return nil, err
	}
	if err := o.Dir.checkFit(o.Config, o.Charter); err != nil {
		return nil, err
	}
	network, err := bitcoin.ParseNetwork(o.Charter.Network)
	if err != nil {
		return nil, err
	}
	var source ChainSource
	if o.Chain == nil {
		if source, err = newChainSource(o.Dir, o.Config.Chain, network, o.Log); err != nil {
			return nil, err
		}
		if o.Config.Chain.Light() {
			o.Log.Warn("this member has no Bitcoin node of its own: whoever controls the peers of its light client can show it another chain, " +
				"and it sees double spends only in blocks; set chain.backend = \"rpc\"")
		}
	}
	// The database lock comes before the network: libp2p would happily share its
	// port with a second process of the same identity.
	id := o.Charter.ID()
	db, err := store.Open(o.Dir.StatePath(), append(id[:], self...))
	if err != nil {
		return nil, err
	}
	n := &Node{Charter: o.Charter, Network: network, Registry: prometheus.NewRegistry(), Started: time.Now(), store: db}
	if err := n.start(ctx, o, self, source, join); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

func (n *Node) start(ctx context.Context, o Options, self protocols.NodeID, source ChainSource, join *JoinState) error {
	if o.Keys.Hosts != nil {
		if err := o.Keys.Hosts.Sweep(); err != nil {
			return err
		}
	}
	backend := o.Chain
	if backend == nil {
		var err error
		if backend, n.closeChain, err = source.Open(); err != nil {
			return err
		}
	}
	identity, err := crypto.UnmarshalEd25519PrivateKey(o.Keys.Identity)
	if err != nil {
		return fmt.Errorf("load identity: %w", err)
	}
	cfg := p2p.Config{
		Identity: identity, Agent: api.Agent(o.Version, o.Pool != nil || o.Config.Pool.Source != "none"), Listen: o.Config.Listen, Announce: o.Config.Announce, Seeds: o.Config.Seeds,
		Federation: o.Charter.ID(), Cards: cards{identity}, AllowPrivate: o.Config.LAN,
		Reachability: p2p.Reachability(o.Config.Reachability), QUIC: o.Config.QUIC, PortMapping: o.Config.PortMapping, NoRelay: !o.Config.Relay,
		MemberAddrs: make(map[peer.ID][]string), AddrBook: addrBook{n.store},
		Logger: logging.Limit(o.Log), Registerer: n.Registry,
	}
	if o.Seeds != nil {
		cfg.Seeds = o.Seeds
	}
	if o.Charter.Terms != nil {
		cfg.Capacity = protocols.MaxMembers + int(o.Charter.Terms.Joins)
	}
	for _, card := range o.Charter.Cards {
		id := peer.ID(card.NodeID())
		cfg.Members = append(cfg.Members, id)
		cfg.MemberAddrs[id] = card.Addrs
	}
	if cfg.Neighbours, err = neighbours(o.Charter, o.Config.Neighbours); err != nil {
		return err
	}
	cfg.AllowLoopback = slices.ContainsFunc(o.Config.Listen, loopback)
	if cfg.Listen, err = listenable(o.Config.Listen, o.Log); err != nil {
		return err
	}
	if n.Host, err = p2p.New(ctx, cfg); err != nil {
		return err
	}
	var network daemon.Network = n.Host
	if o.Network != nil {
		network = o.Network(n.Host)
	}
	core, err := o.core(self, join)
	if err != nil {
		return err
	}
	if o.Pool == nil && o.Config.Pool.Source != "none" {
		if o.Pool, err = newPoolNode(o.Config.Pool, n.Network); err != nil {
			return err
		}
	}
	daemonConfig := daemon.Config{
		Name: o.Config.Name, Core: core,
		Store: n.store, Network: network, Chain: backend, Poll: time.Duration(o.Config.Chain.PollSeconds) * time.Second,
		Log: o.Log, Registerer: n.Registry, Pool: o.Pool, Encode: api.EncodeEvent(o.Charter),
	}
	if o.Charter.Terms == nil {
		n.Daemon, err = daemon.Start(ctx, daemonConfig)
		return err
	}
	return n.startBonded(ctx, o, daemonConfig, join)
}

// startBonded starts a member of a federation whose members change, or somebody who
// wants to be one.
func (n *Node) startBonded(ctx context.Context, o Options, cfg daemon.Config, join *JoinState) error {
	epochs := archive.Dir(o.Dir.Epochs())
	if err := epochs.Create(o.Charter); err != nil {
		return err
	}
	if err := resume(ctx, epochs, n.store, &cfg); err != nil {
		return err
	}
	cfg.Archive = epochs
	cfg.Missed = func(ctx context.Context, members []protocols.NodeID) ([]epoch.Confirmed, error) {
		return n.missedEpochs(ctx, epochs, cfg.Chain, members)
	}
	if o.Keys.Hosts != nil {
		cfg.EraseHostKey = o.Keys.eraseHostKey
	}
	if join != nil && len(join.Application) > 0 {
		n.applicant = &applicant{n: n, application: join.Application, start: cfg.Core.Start, progress: make(map[protocols.NodeID]Progress)}
	}
	var err error
	if n.Daemon, err = daemon.Start(ctx, cfg); err != nil {
		return err
	}
	Publish(n.Host, epochs)
	n.Host.AnswerStrangers(p2p.JoinProtocol, n.answerJoin)
	if n.applicant != nil {
		ctx, cancel := context.WithCancel(ctx)
		done := make(chan struct{})
		n.stopApplying = func() { cancel(); <-done }
		go func() {
			defer close(done)
			n.applicant.run(ctx)
		}()
	}
	return nil
}

// member returns the owner of the keys: a member of the charter, an applicant, or a former
// applicant.
func (o Options) member() (self protocols.NodeID, join *JoinState, err error) {
	self = o.Keys.ID()
	if o.Charter.Index(self) >= 0 {
		return self, nil, nil
	}
	if o.Charter.Terms == nil {
		return "", nil, hint.Add(fmt.Errorf("%w: %q", ErrStranger, o.Charter.Name), "its card was made from another seed")
	}
	join, err = o.Dir.Join()
	if errors.Is(err, ErrNoJoin) && belongs(archive.Dir(o.Dir.Epochs()), self) {
		return self, nil, nil // it joined, and the file was lost
	}
	if errors.Is(err, ErrNoJoin) {
		return "", nil, hint.Add(fmt.Errorf("%w: %q, and it has not applied", ErrStranger, o.Charter.Name), "'frostfed join' does, once the deposit is paid")
	}
	return self, join, err
}

// core configures the member's core.
func (o Options) core(self protocols.NodeID, join *JoinState) (federation.Config, error) {
	cfg := federation.Config{Charter: o.Charter, Self: self, HostKey: o.Keys.HostKey, Policy: o.Config.Policy,
		Rand: rand.Reader, Version: o.Version, ScanFrom: bitcoin.Height(o.Config.Chain.ScanFrom),
		Restored: o.Restored, Overlay: overlayOf(o), NoExclusion: !o.Config.Keys.Exclusion, MinSpare: o.Config.Keys.MinSpare,
		Silence: protocols.Time(time.Duration(o.Config.Keys.SilenceMinutes) * time.Minute / time.Millisecond)}
	if o.Charter.Terms == nil {
		return cfg, nil
	}
	cfg.Bond, cfg.Admit = bitcoin.Sat(o.Config.Bond.ValueSat), o.Config.Bond.admit()
	if o.Config.Bond.Refund != "" {
		network, err := bitcoin.ParseNetwork(o.Charter.Network)
		if err != nil {
			return cfg, err
		}
		if cfg.Refund, err = bitcoin.ParseDefinedAddress(network, o.Config.Bond.Refund); err != nil {
			return cfg, fmt.Errorf("%w: bond.refund: %w", ErrConfig, err)
		}
	}
	if join != nil {
		start, err := join.start(archive.Dir(o.Dir.Epochs()))
		if err != nil {
			return cfg, err
		}
		cfg.Start, cfg.StartHeight = start, bitcoin.Height(join.Height)
	}
	return cfg, nil
}

// memberAddrs is where a member may be found, by its card in the charter.
func (n *Node) memberAddrs(id protocols.NodeID) []multiaddr.Multiaddr {
	i := n.Charter.Index(id)
	if i < 0 {
		return nil
	}
	return parseAddrs(n.Charter.Cards[i].Addrs)
}

// overlayOf lets the core reach members over others, unless the operator does not want it.
func overlayOf(o Options) *federation.Overlay {
	if !o.Config.Overlay {
		return nil
	}
	return &federation.Overlay{Secret: o.Keys.OverlaySecret,
		Sign: func(preimage []byte) [64]byte { return overlay.Sign(o.Keys.Identity, preimage) }}
}

// neighbours finds the members of the configuration; nil are all. A member that joined later is in no
// charter, and named by its peer ID.
func neighbours(charter *membership.Charter, names []string) ([]peer.ID, error) {
	var ids []peer.ID
	var problems []error
	for _, name := range names {
		i := slices.IndexFunc(charter.Cards, func(c *membership.Card) bool { return c.Name == name })
		if id, err := peer.Decode(name); i < 0 && err == nil {
			ids = append(ids, id)
			continue
		}
		if i < 0 {
			err := fmt.Errorf("%w: neighbours: no member is called %q", ErrConfig, name)
			problems = append(problems, hint.Add(err, "'frostfed charter show' lists them"))
			continue
		}
		ids = append(ids, peer.ID(charter.Cards[i].NodeID()))
	}
	return ids, hint.Join(problems...)
}

// Close stops the member: the daemon, then the network, the chain backend, the
// database.
func (n *Node) Close() error {
	var errs []error
	if n.stopApplying != nil {
		n.stopApplying()
	}
	if n.Daemon != nil {
		errs = append(errs, n.Daemon.Stop())
	}
	if n.Host != nil {
		errs = append(errs, n.Host.Close())
	}
	if n.closeChain != nil {
		errs = append(errs, n.closeChain())
	}
	return errors.Join(append(errs, n.store.Close())...)
}

// addrBook keeps what find.Store is for in the database. No line of it has spaces.
type addrBook struct{ db *store.Store }

func (a addrBook) Load() (map[protocols.NodeID][]string, error) {
	stored, err := a.db.LoadPeers()
	out := make(map[protocols.NodeID][]string, len(stored))
	for id, addrs := range stored {
		out[id] = strings.Fields(string(addrs))
	}
	return out, err
}

func (a addrBook) Save(id protocols.NodeID, lines []string) error {
	return a.db.SavePeer(id, []byte(strings.Join(lines, " ")))
}

func hostIP(addr string) (netip.Addr, bool) {
	m, err := multiaddr.NewMultiaddr(addr)
	if err != nil {
		return netip.Addr{}, false
	}
	ip, err := manet.ToIP(m)
	if err != nil {
		return netip.Addr{}, false
	}
	return netip.AddrFromSlice(ip)
}

func unspecified(addr string) bool {
	ip, ok := hostIP(addr)
	return ok && ip.Unmap().IsUnspecified()
}

func loopback(addr string) bool {
	ip, ok := hostIP(addr)
	return ok && ip.Unmap().IsLoopback()
}

func logLevel(name string) (slog.Level, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(name)); err != nil {
		return level, hint.Add(fmt.Errorf("log_level: %q is unknown", name), "use debug, info, warn or error")
	}
	return level, nil
}

// Level is the configured log level.
func (c Config) Level() slog.Level {
	level, _ := logLevel(c.LogLevel) // Validate checked it
	return level
}
