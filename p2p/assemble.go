package p2p

import (
	"context"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/connmgr"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/event"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/sec"
	"github.com/libp2p/go-libp2p/core/transport"
	basichost "github.com/libp2p/go-libp2p/p2p/host/basic"
	blankhost "github.com/libp2p/go-libp2p/p2p/host/blank"
	"github.com/libp2p/go-libp2p/p2p/host/eventbus"
	"github.com/libp2p/go-libp2p/p2p/host/observedaddrs"
	"github.com/libp2p/go-libp2p/p2p/host/peerstore/pstoremem"
	rcmgr "github.com/libp2p/go-libp2p/p2p/host/resource-manager"
	"github.com/libp2p/go-libp2p/p2p/muxer/yamux"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	"github.com/libp2p/go-libp2p/p2p/net/upgrader"
	"github.com/libp2p/go-libp2p/p2p/protocol/autonatv2"
	circuit "github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/client"
	"github.com/libp2p/go-libp2p/p2p/security/noise"
	libp2pquic "github.com/libp2p/go-libp2p/p2p/transport/quic"
	"github.com/libp2p/go-libp2p/p2p/transport/quicreuse"
	"github.com/libp2p/go-libp2p/p2p/transport/tcp"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
	"github.com/quic-go/quic-go"

	"github.com/frostfed/frostfed/p2p/internal/discovery"
	"github.com/frostfed/frostfed/p2p/internal/reach"
)

// This file assembles the host from libp2p's components. docs/development/adr/0015-libp2p-host-and-dht.md explains why
// it doesn't call libp2p.New.

// A newTransport creates a transport that secures its connections with the given upgrader.
type newTransport = func(transport.Upgrader, network.ResourceManager) (transport.Transport, error)

func newTCP(up transport.Upgrader, limits network.ResourceManager) (transport.Transport, error) {
	return tcp.NewTCPTransport(up, limits, nil)
}

// transports returns the host's transports, excluding QUIC and relays.
func (cfg Config) transports() []newTransport {
	switch {
	case cfg.Proxy.IsSet():
		return []newTransport{cfg.Proxy.newTransport}
	case cfg.Transport != nil:
		return []newTransport{cfg.Transport}
	}
	return []newTransport{newTCP, cfg.newWebSocket}
}

// ownHost bundles a libp2p host with the components that must be closed along with it. The host closes some of them
// itself, but closing them twice is harmless.
type ownHost struct {
	*basichost.BasicHost
	seen     func() []ma.Multiaddr // returns this node's public addresses, announced or observed by peers
	circuits *reach.CircuitUpgrader
	pinned   atomic.Value   // the []ma.Multiaddr from reach.Config.Pin
	closers  []func() error // called after the host is closed
}

// Close implements host.Host.
func (own *ownHost) Close() error {
	var errs []error
	if own.BasicHost != nil {
		errs = append(errs, own.BasicHost.Close())
	}
	for _, f := range own.closers {
		errs = append(errs, f())
	}
	return errors.Join(errs...)
}

// closeOnError closes a partially assembled host if *err is non-nil.
func (own *ownHost) closeOnError(err *error) {
	if *err != nil {
		own.Close()
	}
}

// start creates and starts the host on a swarm, and adds the circuit relay transport.
func (own *ownHost) start(sw *swarm.Swarm, up transport.Upgrader, opts *basichost.HostOpts) error {
	var err error
	own.BasicHost, err = basichost.NewHost(sw, opts)
	if err != nil {
		return fmt.Errorf("start libp2p: %w", err)
	}
	own.circuits = &reach.CircuitUpgrader{Upgrader: up}
	if err := circuit.AddTransport(circuitHost{own.BasicHost}, own.circuits); err != nil {
		return fmt.Errorf("start libp2p: %w", err)
	}
	own.BasicHost.Start()
	return nil
}

// newLibp2p assembles the libp2p host described by cfg.
func (h *Host) newLibp2p(cfg Config, addrs addresses) (_ *ownHost, err error) {
	own := new(ownHost)
	defer own.closeOnError(&err)

	conns, err := newConnManager(h.capacity, cfg.Seed)
	if err != nil {
		return nil, fmt.Errorf("set connection limits: %w", err)
	}
	own.closers = append(own.closers, conns.Close)
	limits, err := h.addQuotas(own, cfg, conns)
	if err != nil {
		return nil, fmt.Errorf("set resource limits: %w", err)
	}

	opts := &basichost.HostOpts{
		ConnManager:     conns,
		UserAgent:       cfg.Agent,
		ProtocolVersion: "frostfed/1",
		EnablePing:      true,
		// Members exchange their private addresses by gossip instead; see gossip.go.
		DisableNonPublicAddrPublishing: !cfg.AllowLoopback && !cfg.LAN,
		AddrsFactory: func(listened []ma.Multiaddr) []ma.Multiaddr {
			pinned, _ := own.pinned.Load().([]ma.Multiaddr) // empty until there's a reservation
			return ma.Unique(slices.Concat(listened, pinned, addrs.announce))
		},
	}
	if cfg.PortMapping {
		opts.NATManager = basichost.NewNATManager
	}

	var swarmOpts []swarm.Option
	var busOpts []eventbus.Option
	dialBacks := nonMembersDialBacks + peerDialBacks*(h.capacity+len(cfg.RelayFor))
	const concurrentPerPeer = 2
	natOpts := []autonatv2.AutoNATOption{
		autonatv2.WithServerRateLimit(dialBacks, peerDialBacks, dialBacks, concurrentPerPeer),
	}
	if reg := cfg.Registerer; reg != nil {
		rcmgr.MustRegisterWith(reg)
		opts.EnableMetrics = true
		opts.PrometheusRegisterer = reg
		busOpts = append(busOpts, eventbus.WithMetricsTracer(eventbus.NewMetricsTracer(eventbus.WithRegisterer(reg))))
		swarmOpts = append(swarmOpts, swarm.WithMetricsTracer(swarm.NewMetricsTracer(swarm.WithRegisterer(reg))))
		natOpts = append(natOpts, autonatv2.WithMetricsTracer(autonatv2.NewMetricsTracer(reg)))
	}

	opts.EventBus = eventbus.NewBus(busOpts...)
	sw, up, err := own.newSwarm(cfg, cfg.Identity, opts.EventBus, h.gate, limits, swarmOpts...)
	if err != nil {
		return nil, err
	}

	observed, err := observedaddrs.NewManager(opts.EventBus, sw)
	if err != nil {
		return nil, fmt.Errorf("watch own addresses: %w", err)
	}
	observed.Start(sw)
	// The observed address manager must outlive the host. Once closed, it stays subscribed but stops reading, which
	// would block the event bus.
	own.closers = append(own.closers, observed.Close)
	opts.ObservedAddrsManager = observed

	if h.mode != ReachPrivate {
		opts.AutoNATv2, err = own.newAutoNAT(cfg, h.gate, limits, onlyProvenPaths(sw), natOpts)
		if err != nil {
			return nil, err
		}
	}
	if err := own.start(sw, up, opts); err != nil {
		return nil, err
	}

	negotiate := sw.StreamHandler()
	sw.SetStreamHandler(func(s network.Stream) {
		if h.link(s.Conn().RemotePeer()) != nil {
			s = &retimedStream{Stream: s} // on a slow link, the protocol ID can take minutes to arrive
		}
		negotiate(s)
	})

	own.seen = func() []ma.Multiaddr {
		const minObservers = 1 // an address is worth trying even if only one peer has reported it
		known := slices.Concat(own.AllAddrs(), addrs.announce, observed.Addrs(minObservers))
		return slices.DeleteFunc(ma.Unique(known), func(m ma.Multiaddr) bool { return !manet.IsPublicAddr(m) })
	}
	return own, nil
}

// addQuotas creates the resource manager, including a lobby if cfg requires one. own.Close closes the manager even if
// addQuotas fails.
func (h *Host) addQuotas(own *ownHost, cfg Config, conns connmgr.ConnManager) (*quotas, error) {
	isMember := func(id peer.ID) bool {
		return conns.IsProtected(id, memberTag) || conns.IsProtected(id, discovery.SeedTag) || h.paths.HasSlot(id)
	}
	limits, err := newQuotas(h.capacity+len(cfg.RelayFor), h.protocols, cfg.Registerer != nil, isMember,
		h.finder.IsKnownSubnet)
	if err != nil {
		return nil, err
	}
	own.closers = append(own.closers, limits.Close)
	limits.noteRead = h.noteRead

	if cfg.Lobby {
		if err := limits.openLobby(); err != nil {
			return nil, err
		}
		h.lobby = limits.lobby
	} else if cfg.Seed {
		if err := limits.openSeedLobby(); err != nil {
			return nil, err
		}
	}
	return limits, nil
}

// onlyProvenPaths returns options that keep a swarm from dialing over UDP or IPv6 until sw has had a connection of that
// kind to a public address. Otherwise an AutoNAT client would conclude that it's unreachable when the fault is ours. By
// default libp2p waits for 100 dials, which a healthy member may never make.
func onlyProvenPaths(sw *swarm.Swarm) []swarm.Option {
	successCounter := func(code int) *swarm.BlackHoleSuccessCounter {
		counter := &swarm.BlackHoleSuccessCounter{N: 1, MinSuccesses: 1}
		sw.Notify(&network.NotifyBundle{ConnectedF: func(_ network.Network, c network.Conn) {
			_, err := c.RemoteMultiaddr().ValueForProtocol(code)
			if err == nil && manet.IsPublicAddr(c.RemoteMultiaddr()) {
				counter.RecordResult(true)
			}
		}})
		return counter
	}
	return []swarm.Option{
		swarm.WithUDPBlackHoleSuccessCounter(successCounter(ma.P_UDP)),
		swarm.WithIPv6BlackHoleSuccessCounter(successCounter(ma.P_IP6)),
		swarm.WithReadOnlyBlackHoleDetector(),
	}
}

// newAutoNAT creates the AutoNAT client and server. The server dials back using a second identity so that it can't
// reuse an existing connection.
func (own *ownHost) newAutoNAT(
	cfg Config, gate gater, limits network.ResourceManager, paths []swarm.Option, opts []autonatv2.AutoNATOption,
) (*autonatv2.AutoNAT, error) {
	identity, _, err := crypto.GenerateEd25519Key(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate dial-back key: %w", err)
	}

	bus := eventbus.NewBus()
	sw, _, err := own.newSwarm(cfg, identity, bus, gate, limits,
		append(paths, swarm.WithDialRanker(swarm.NoDelayDialRanker))...)
	if err != nil {
		return nil, err
	}
	nat, err := autonatv2.New(blankhost.NewBlankHost(sw, blankhost.WithEventBus(bus)), opts...)
	if err != nil {
		return nil, fmt.Errorf("start AutoNAT: %w", err)
	}
	return nat, nil
}

// newSwarm creates a swarm for the given identity. It runs Noise and yamux over the configured transports, and adds
// QUIC if Config.QUIC is set.
func (own *ownHost) newSwarm(
	cfg Config, identity crypto.PrivKey, bus event.Bus, gate gater, limits network.ResourceManager,
	opts ...swarm.Option,
) (*swarm.Swarm, transport.Upgrader, error) {
	id, err := peer.IDFromPrivateKey(identity)
	if err != nil {
		return nil, nil, fmt.Errorf("derive peer ID: %w", err)
	}

	peers, err := pstoremem.NewPeerstore()
	if err != nil {
		return nil, nil, fmt.Errorf("create peerstore: %w", err)
	}
	own.closers = append(own.closers, peers.Close)
	if err := errors.Join(peers.AddPrivKey(id, identity), peers.AddPubKey(id, identity.GetPublic())); err != nil {
		return nil, nil, fmt.Errorf("add identity: %w", err)
	}

	opts = append([]swarm.Option{
		// Disable libp2p's black hole detection. After 100 failed dials, it decides that UDP or IPv6 is broken and
		// blocks 99% of those dials. An outage or a single dead member is enough to trigger it.
		swarm.WithUDPBlackHoleSuccessCounter(nil),
		swarm.WithIPv6BlackHoleSuccessCounter(nil),
		swarm.WithDialRanker(rankDials),
		swarm.WithMultiaddrResolver(swarm.ResolverFromMaDNS{Resolver: cfg.nameResolver()}),
	}, opts...)
	sw, err := swarm.NewSwarm(id, peers, bus,
		append(opts, swarm.WithConnectionGater(gate), swarm.WithResourceManager(limits))...)
	if err != nil {
		return nil, nil, fmt.Errorf("start libp2p: %w", err)
	}
	own.closers = slices.Insert(own.closers, 0, sw.Close)

	// Copy the config, since the default transport is a global. Keep-alives monitor the connections to seed nodes and
	// relays. Both yamux and TCP (after 30 s) only send them on an idle connection, so heartbeats suppress both kinds
	// between members.
	mux := *yamux.DefaultTransport.Config()
	mux.KeepAliveInterval = defaultTiming.idle + 5*time.Second
	mux.MeasureRTTInterval = 10 * time.Minute // these pings only tune stream windows
	// Noise only delivers complete messages. At 1 kB/s, a message this size arrives before the heartbeat times out.
	// A slow circuit with over 128 KiB in flight both ways can still go silent, because window updates are queued too.
	// It's then reopened, and package acked retransmits the lost frames.
	mux.MaxMessageSize = 4 << 10
	muxers := []upgrader.StreamMuxer{{ID: yamux.ID, Muxer: muxer{(*yamux.Transport)(&mux)}}}

	security, err := noise.New(noise.ID, identity, muxers)
	if err != nil {
		return nil, nil, fmt.Errorf("set up noise: %w", err)
	}
	up, err := upgrader.New([]sec.SecureTransport{security}, muxers, nil, limits, gate)
	if err != nil {
		return nil, nil, fmt.Errorf("set up connections: %w", err)
	}
	if q, ok := limits.(*quotas); ok && q.lobby != nil {
		up = lobbyUpgrader{up, q.lobby}
	}

	for _, add := range cfg.transports() {
		t, err := add(up, limits)
		if err != nil {
			return nil, nil, err
		}
		if err := sw.AddTransport(t); err != nil {
			return nil, nil, fmt.Errorf("add transport: %w", err)
		}
	}
	if cfg.QUIC {
		if err := own.addQUIC(cfg, sw, identity, gate, limits); err != nil {
			return nil, nil, fmt.Errorf("add QUIC: %w", err)
		}
	}
	return sw, up, nil
}

// addQUIC adds the QUIC transport to sw. QUIC does its own encryption and multiplexing, so it doesn't need an upgrader.
func (own *ownHost) addQUIC(
	cfg Config, sw *swarm.Swarm, identity crypto.PrivKey, gate gater, limits network.ResourceManager,
) error {
	secret, err := identity.Raw()
	if err != nil {
		return err
	}

	// Derive the keys from the identity so that a restarted node can send stateless resets for its old connections.
	reset, err := hkdf.Key(sha256.New, secret, nil, "libp2p quic stateless reset key", len(quic.StatelessResetKey{}))
	if err != nil {
		return err
	}
	token, err := hkdf.Key(sha256.New, secret, nil, "libp2p quic token generator key", len(quic.TokenGeneratorKey{}))
	if err != nil {
		return err
	}

	opts := []quicreuse.Option{
		quicreuse.VerifySourceAddress(limits.VerifySourceAddress),
		// A connection counts against the limits before its handshake begins.
		quicreuse.ConnContext(func(ctx context.Context, client *quic.ClientInfo) (context.Context, error) {
			from, err := quicreuse.ToQuicMultiaddr(client.RemoteAddr, quic.Version1)
			if err != nil {
				return ctx, err
			}
			// QUIC connections share the listener's socket, so they don't use a file descriptor.
			scope, err := limits.OpenConnection(network.DirInbound, false, from)
			if err != nil {
				return ctx, err
			}
			ctx = network.WithConnManagementScope(ctx, scope)
			context.AfterFunc(ctx, scope.Done)
			return ctx, nil
		}),
	}
	if cfg.Registerer != nil {
		opts = append(opts, quicreuse.EnableMetrics(cfg.Registerer))
	}

	reuse, err := quicreuse.NewConnManager(quic.StatelessResetKey(reset), quic.TokenGeneratorKey(token), opts...)
	if err != nil {
		return err
	}
	own.closers = append(own.closers, reuse.Close)

	t, err := libp2pquic.NewTransport(identity, reuse, nil, gate, limits)
	if err != nil {
		return err
	}
	return sw.AddTransport(t)
}
