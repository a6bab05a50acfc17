package p2p

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-libp2p/core/sec"
	basichost "github.com/libp2p/go-libp2p/p2p/host/basic"
	"github.com/libp2p/go-libp2p/p2p/host/eventbus"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/p2p/internal/discovery"
	"github.com/frostfed/frostfed/p2p/internal/peers"
	"github.com/frostfed/frostfed/p2p/internal/reach"
	"github.com/frostfed/frostfed/protocols"
)

// A Prober tests whether peers can be reached from outside the federation. It uses a fresh identity, doesn't listen and
// doesn't reveal which member is running it. Its methods are safe for concurrent use.
type Prober struct{ host host.Host }

// NewProber returns a Prober that dials over TCP, WebSocket and relays, and over QUIC if withQUIC is true. If proxy is
// set, the Prober dials only through the proxy.
func NewProber(agent string, withQUIC bool, proxy Proxy) (*Prober, error) {
	return newProber(Config{Agent: agent, Peering: Peering{QUIC: withQUIC, Proxy: proxy}})
}

func newProber(cfg Config) (_ *Prober, err error) {
	if err := checkProxy(cfg); err != nil {
		return nil, err
	}
	identity, _, err := crypto.GenerateEd25519Key(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate identity: %w", err)
	}

	own := new(ownHost)
	defer own.closeOnError(&err)
	opts := &basichost.HostOpts{EventBus: eventbus.NewBus(), UserAgent: cfg.Agent}
	gate := gater{local: true, anyKey: true} // the addresses come from the operator, so they are trusted
	sw, up, err := own.newSwarm(cfg, identity, opts.EventBus, gate, &network.NullResourceManager{})
	if err != nil {
		return nil, err
	}
	if err := own.start(sw, up, opts); err != nil {
		return nil, err
	}
	return &Prober{own}, nil
}

// Close closes all connections.
func (p *Prober) Close() error { return p.host.Close() }

// ResolveSeed returns the nodes that an entry of Config.Seeds refers to: the node at that address, or the nodes listed
// under a /dnsaddr name.
func ResolveSeed(ctx context.Context, text string) ([]peer.AddrInfo, error) {
	return discovery.Resolve(ctx, text)
}

// Reached describes a peer that a Prober has connected to.
type Reached struct {
	Addr string        // the connection's remote multiaddr
	Took time.Duration // time taken to connect and complete identify

	supported []protocol.ID // all libp2p protocols that it supports
}

// ErrPrivateDHT is the error from [Reached.CheckDHT] for a frostfed node when the public network is selected.
var ErrPrivateDHT = discovery.ErrPrivateDHT

// CheckDHT returns an error unless the peer serves the DHT selected by publicNetwork (see Config.PublicNetwork).
func (r Reached) CheckDHT(publicNetwork bool) error {
	if len(r.supported) == 0 { // libp2p keeps the connection if identify fails
		return errors.New("it didn't say whether it serves a DHT; the link may have stalled, so check again first")
	}
	return discovery.CheckDHT(r.supported, publicNetwork)
}

// WrongPeerError means that a different peer answered at an address.
type WrongPeerError struct {
	Want, Got protocols.NodeID
	Addr      string // empty if unknown
}

func (e *WrongPeerError) Error() string {
	return fmt.Sprintf("the peer at %s is %s, expected %s", e.Addr, peer.ID(e.Got), peer.ID(e.Want))
}

// Dial connects to a peer at any of addrs, which may end in /p2p/ID, and verifies that it has the private key for id.
// If the dial fails and a different peer answered at one of the addresses, the error is a *WrongPeerError.
func (p *Prober) Dial(ctx context.Context, id protocols.NodeID, addrs []string) (Reached, error) {
	to := peer.AddrInfo{ID: peer.ID(id)}
	for _, s := range addrs {
		a, err := ma.NewMultiaddr(s)
		if err != nil {
			return Reached{}, fmt.Errorf("%w: %q", ErrAddress, s)
		}
		if transport, last := peer.SplitAddr(a); last == to.ID {
			a = transport
		}
		if a != nil {
			to.Addrs = append(to.Addrs, a)
		}
	}
	if len(to.Addrs) == 0 {
		return Reached{}, fmt.Errorf("%w: no known address for the peer", ErrAddress)
	}

	p.host.Peerstore().ClearAddrs(to.ID) // forget the addresses of an earlier Dial
	begin := time.Now()
	if err := p.host.Connect(ctx, to); err != nil {
		return Reached{}, probeError(err)
	}

	out := Reached{Took: time.Since(begin)}
	if conns := p.host.Network().ConnsToPeer(to.ID); len(conns) > 0 {
		out.Addr = conns[0].RemoteMultiaddr().String()
	}
	supported, err := p.host.Peerstore().GetProtocols(to.ID)
	if err != nil {
		return out, fmt.Errorf("read protocols: %w", err)
	}
	out.supported = supported
	return out, nil
}

// probeError picks the most informative error from a failed dial.
func probeError(err error) error {
	var dial *swarm.DialError
	if !errors.As(err, &dial) {
		return errors.New(peers.Reason(err))
	}

	for _, failed := range dial.DialErrors {
		var other sec.ErrPeerIDMismatch
		if errors.As(failed.Cause, &other) {
			return &WrongPeerError{
				Want: protocols.NodeID(other.Expected),
				Got:  protocols.NodeID(other.Actual),
				Addr: failed.Address.String(),
			}
		}
	}

	if len(dial.DialErrors) > 0 {
		return shortError{reach.ExplainDial(dial)}
	}
	if errors.Is(dial.Cause, swarm.ErrNoGoodAddresses) {
		return fmt.Errorf("%w: the name does not resolve, or the address cannot be dialed", ErrAddress)
	}
	return errors.New(peers.Reason(dial.Cause))
}

// shortError displays an error as one short line, because a peer may have influenced its text.
type shortError struct{ error }

func (e shortError) Error() string { return peers.Reason(e.error) }
func (e shortError) Unwrap() error { return e.error }
