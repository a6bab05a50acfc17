package p2p

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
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

	"github.com/frostfed/frostfed/p2p/find"
	"github.com/frostfed/frostfed/p2p/internal/peers"
	"github.com/frostfed/frostfed/p2p/reach"
	"github.com/frostfed/frostfed/protocols"
)

// A Prober looks whether peers can be reached, as a stranger: it has an identity of
// its own, made anew, listens nowhere, and tells nobody for whom it asks. Its
// methods may be called from several goroutines.
type Prober struct{ host host.Host }

// NewProber makes one that dials over TCP, WebSocket and relays, and over QUIC if withQUIC is true. If proxy is set,
// the prober dials only through the proxy.
func NewProber(agent string, withQUIC bool, proxy Proxy) (*Prober, error) {
	return newProber(Config{Agent: agent, QUIC: withQUIC, Proxy: proxy})
}

func newProber(cfg Config) (_ *Prober, err error) {
	if err := checkProxy(cfg); err != nil {
		return nil, err
	}
	identity, _, err := crypto.GenerateEd25519Key(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("make an identity: %w", err)
	}
	a := new(assembled)
	defer a.closeUnless(&err)
	opts := &basichost.HostOpts{EventBus: eventbus.NewBus(), UserAgent: cfg.Agent}
	gate := gater{local: true, anyKey: true} // the operator names the addresses
	sw, up, err := a.newSwarm(cfg, identity, opts.EventBus, gate, &network.NullResourceManager{})
	if err != nil {
		return nil, err
	}
	if err := a.start(sw, up, opts); err != nil {
		return nil, err
	}
	return &Prober{a}, nil
}

// Close ends all connections.
func (p *Prober) Close() error { return p.host.Close() }

// ResolveSeed finds the nodes that a seed of a configuration stands for: the one that
// its address names, or those of a DNS name.
func ResolveSeed(ctx context.Context, text string) ([]peer.AddrInfo, error) {
	return find.Resolve(ctx, text)
}

// Reached is what a peer showed of itself.
type Reached struct {
	Addr      string               // of the connection, a multiaddr
	Took      time.Duration        // to connect and to be introduced
	Agent     string               // software name and version, by its own account
	Protocols []protocols.Protocol // channels it speaks, in order

	spoken []protocol.ID // all its protocols
}

// CheckDHT returns an error unless the peer serves the DHT that a host with this Config.PublicNetwork uses.
func (r Reached) CheckDHT(publicNetwork bool) error { return find.CheckDHT(r.spoken, publicNetwork) }

// WrongPeerError says that somebody else answers at the addresses of a peer.
type WrongPeerError struct {
	Want, Got protocols.NodeID
	Addr      string // empty if it is not known which
}

func (e *WrongPeerError) Error() string {
	return fmt.Sprintf("at %s answers %s instead of %s", e.Addr, peer.ID(e.Got), peer.ID(e.Want))
}

// Dial connects to a peer at any of addrs, which may end in /p2p/ and its ID, and
// verifies that it holds the key of id. The error is a *WrongPeerError if none
// does, and somebody holds another one.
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
		return Reached{}, fmt.Errorf("%w: none is known", ErrAddress)
	}
	p.host.Peerstore().ClearAddrs(to.ID) // of an earlier look
	begin := time.Now()
	if err := p.host.Connect(ctx, to); err != nil {
		return Reached{}, probeError(err)
	}
	out := Reached{Took: time.Since(begin)}
	if conns := p.host.Network().ConnsToPeer(to.ID); len(conns) > 0 {
		out.Addr = conns[0].RemoteMultiaddr().String()
	}
	if agent, err := p.host.Peerstore().Get(to.ID, "AgentVersion"); err == nil {
		text, _ := agent.(string)
		out.Agent = peers.Line(text)
	}
	spoken, err := p.host.Peerstore().GetProtocols(to.ID)
	if err != nil {
		return out, fmt.Errorf("read protocols: %w", err)
	}
	out.spoken = spoken
	for _, s := range spoken {
		if name, ok := strings.CutPrefix(string(s), Prefix); ok {
			out.Protocols = append(out.Protocols, protocols.Protocol(name))
		}
	}
	slices.Sort(out.Protocols)
	return out, nil
}

// probeError finds what says most among the errors of one dial.
func probeError(err error) error {
	var dial *swarm.DialError
	if !errors.As(err, &dial) {
		return errors.New(peers.Reason(err))
	}
	for _, failed := range dial.DialErrors {
		var other sec.ErrPeerIDMismatch
		if errors.As(failed.Cause, &other) {
			return &WrongPeerError{Want: protocols.NodeID(other.Expected), Got: protocols.NodeID(other.Actual), Addr: failed.Address.String()}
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

// shortError shows an error, in whose text a peer may have had a hand, as one short line.
type shortError struct{ error }

func (e shortError) Error() string { return peers.Reason(e.error) }
func (e shortError) Unwrap() error { return e.error }
