package discovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	"github.com/libp2p/go-libp2p/p2p/protocol/identify"
	ma "github.com/multiformats/go-multiaddr"
	madns "github.com/multiformats/go-multiaddr-dns"

	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/p2p/internal/peers"
	"github.com/frostfed/frostfed/protocols"
)

const (
	maxResolved = 16 // maximum number of nodes used from one DNS name

	// warnAfter is the number of consecutive failures after which a seed node is logged as unreachable, once per
	// outage.
	warnAfter = 4
)

// SeedTag marks seed nodes in the connection manager, which never trims connections to tagged peers.
const SeedTag = "frostfed/seed"

// A seedAddr is a configured seed node. It's either one node's addresses, or a DNS name (/dnsaddr/NAME) whose TXT
// records list a changing set of nodes.
type seedAddr struct {
	id    peer.ID         // empty for a name
	text  []string        // the entries of Config.Seeds
	infos []peer.AddrInfo // empty for a name
	name  ma.Multiaddr    // nil for a node
}

// parseSeeds parses the entries in Config.Seeds, merging addresses that belong to the same node.
func parseSeeds(list []string) ([]seedAddr, error) {
	addrs, err := peers.Parse("seed", list)
	if err != nil {
		return nil, err
	}

	var out []seedAddr
	for i, a := range addrs {
		info, err := peer.AddrInfoFromP2pAddr(a)
		if err != nil {
			if a[0].Code() != ma.P_DNSADDR || len(a) != 1 {
				return nil, fmt.Errorf("%w: seed %q: must end in /p2p/ID or be /dnsaddr/NAME", peers.ErrAddress,
					list[i])
			}
			out = append(out, seedAddr{text: list[i : i+1], name: a})
			continue
		}

		if at := slices.IndexFunc(out, func(s seedAddr) bool { return s.id == info.ID }); at >= 0 {
			out[at].text = append(out[at].text, list[i])
			out[at].infos[0].Addrs = append(out[at].infos[0].Addrs, info.Addrs...)
			continue
		}
		out = append(out, seedAddr{id: info.ID, text: []string{list[i]}, infos: []peer.AddrInfo{*info}})
	}
	return out, nil
}

// Resolve returns the nodes that an entry of Config.Seeds refers to: the node at that address, or the nodes listed
// under a /dnsaddr name.
func Resolve(ctx context.Context, text string) ([]peer.AddrInfo, error) {
	parsed, err := parseSeeds([]string{text})
	if err != nil {
		return nil, err
	}

	s := seed{seedAddr: parsed[0]}
	if s.name != nil {
		if err := s.resolve(ctx, madns.DefaultResolver, ""); err != nil { // don't exclude any node
			return nil, errors.New(peers.Reason(err))
		}
	}
	return s.current(), nil
}

// A seed is the state of one configured seed node, which this node uses to join the DHT. If the seed node is also a
// member, it's dialed by package p2p instead.
type seed struct {
	seedAddr

	mu      sync.Mutex
	found   []peer.AddrInfo // the nodes the DNS name last resolved to
	failure string          // last dial error, on one line; empty while connected
}

// current returns the nodes that the entry currently refers to.
func (s *seed) current() []peer.AddrInfo {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Concat(s.infos, s.found)
}

func (s *seed) setFailure(failure string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failure = failure
}

func (s *seed) clearFailure() { s.setFailure("") }

var errNoSeed = errors.New("no 'dnsaddr=/.../p2p/ID' record found for any other node")

// resolve looks up the DNS name and stores the resulting nodes, except self.
func (s *seed) resolve(ctx context.Context, resolver *madns.Resolver, self peer.ID) error {
	addrs, err := resolver.Resolve(ctx, s.name)
	if err != nil {
		return fmt.Errorf("resolve %s: %w", s.text[0], err)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.found = nil
	for _, a := range addrs {
		i, err := peer.AddrInfoFromP2pAddr(a)
		if err != nil || i.ID == self {
			continue
		}
		if at := slices.IndexFunc(s.found, func(o peer.AddrInfo) bool { return o.ID == i.ID }); at >= 0 {
			if len(s.found[at].Addrs) < maxAddrsPerPeer {
				s.found[at].Addrs = append(s.found[at].Addrs, i.Addrs...)
			}
		} else if len(s.found) < maxResolved {
			s.found = append(s.found, *i)
		}
	}

	if len(s.found) == 0 {
		return errNoSeed
	}
	return nil
}

// SeedInfo is the state of the connection to one seed node. See p2p.SeedInfo for the fields.
type SeedInfo struct {
	ID          protocols.NodeID
	Addrs       []string
	Connected   bool
	LastError   string
	IsRelayOnly bool
}

// Seeds returns the state of every configured seed node other than this one, in the order they were configured.
func (f *Finder) Seeds() []SeedInfo {
	out := make([]SeedInfo, len(f.seeds))
	for i, s := range f.seeds {
		s.mu.Lock()
		out[i] = SeedInfo{ID: protocols.NodeID(s.id), Addrs: s.text, LastError: s.failure}
		s.mu.Unlock()

		if node, ok := f.connectedNode(s); ok {
			out[i].ID = protocols.NodeID(node)
			out[i].Connected = true
			if err := f.checkSeed(node); err != nil {
				out[i].LastError = err.Error()
				out[i].IsRelayOnly = f.isRelayOnly(err)
			}
		}
	}
	return out
}

// checkSeed returns an error if identify shows that a connected seed node does not serve the DHT that this node uses.
func (f *Finder) checkSeed(id peer.ID) error {
	supported, _ := f.host.Peerstore().GetProtocols(id) // empty until identify has completed
	if !slices.Contains(supported, identify.IDPush) || f.cfg.IsMember(id) {
		return nil
	}
	return CheckDHT(supported, f.cfg.Public)
}

// isRelayOnly reports whether err, from checkSeed, only means that a seed node is a relay and leaves the DHT to another
// seed.
func (f *Finder) isRelayOnly(err error) bool {
	mayServeDHT := func(s *seed) bool {
		node, isConnected := f.connectedNode(s)
		return !f.cfg.IsMember(s.id) && (!isConnected || f.checkSeed(node) == nil)
	}
	return errors.Is(err, ErrPrivateDHT) && slices.ContainsFunc(f.seeds, mayServeDHT)
}

// Observer returns the first seed node, from which this node learns its public address. The result is empty if there is
// no seed node, or if the first entry is a DNS name.
func (f *Finder) Observer() peer.ID {
	if len(f.seeds) == 0 {
		return ""
	}
	return f.seeds[0].id
}

// SeedNodes returns the peer IDs of all seed nodes, including the nodes that DNS names have resolved to.
func (f *Finder) SeedNodes() []peer.ID {
	var out []peer.ID
	for _, s := range f.seeds {
		for _, i := range s.current() {
			out = append(out, i.ID)
		}
	}
	return out
}

// connectedSeeds returns the seed nodes that are connected.
func (f *Finder) connectedSeeds() []peer.ID {
	return slices.DeleteFunc(f.SeedNodes(), func(id peer.ID) bool { return !f.paths.Connected(id) })
}

// connectedNode returns a connected node of the entry s, and reports whether there is one.
func (f *Finder) connectedNode(s *seed) (peer.ID, bool) {
	for _, i := range s.current() {
		if f.paths.Connected(i.ID) {
			return i.ID, true
		}
	}
	return "", false
}

// keepConnected maintains the connection to a seed node. For a DNS name, it maintains a connection to one of the listed
// nodes.
func (f *Finder) keepConnected(ctx context.Context, s *seed) {
	warned := false // whether the warning about a wrong DHT has been logged
	failures := 0
	for {
		for f.cfg.IsMember(s.id) { // package p2p dials it
			s.clearFailure()
			if !repeat.Pause(ctx, f.paths.Delay(manyFailures)) {
				return
			}
		}

		if err := f.connectSeed(ctx, s); err != nil && ctx.Err() == nil {
			if !errors.Is(err, swarm.ErrDialBackoff) { // a backoff only means that the DHT just dialed it too
				s.setFailure(peers.Reason(err))
			}
			failures++
			if failures == warnAfter {
				f.cfg.Log.Warn("seed node is unreachable", "seed", s.text[0], "err", peers.Reason(err))
			}
		}

		if node, ok := f.connectedNode(s); ok {
			failures = 0
			s.clearFailure()
			if err := f.checkSeed(node); err != nil && !warned && !f.isRelayOnly(err) {
				warned = true
				f.cfg.Log.Warn("seed node does not serve the DHT that this node uses", "seed", s.text[0], "err", err)
			}
		}

		// Check again later, whether or not the seed node is connected now.
		if !repeat.Pause(ctx, f.paths.Delay(failures)) {
			return
		}
	}
}

// connectSeed dials an entry's nodes until one responds, unless one is already connected. DNS names are resolved again
// each time.
func (f *Finder) connectSeed(ctx context.Context, s *seed) error {
	if _, ok := f.connectedNode(s); ok {
		return nil
	}

	if s.name != nil {
		ctx, cancel := context.WithTimeout(ctx, f.cfg.Timing.Resolve)
		defer cancel()
		if err := s.resolve(ctx, f.cfg.Resolver, f.cfg.Self); err != nil {
			return err
		}
	}

	var err error
	for _, i := range s.current() {
		f.host.ConnManager().Protect(i.ID, SeedTag)
		err = f.paths.Dial(ctx, i)
		if err == nil {
			return nil
		}
		if s.name != nil { // the name may resolve to other nodes next time
			f.host.ConnManager().Unprotect(i.ID, SeedTag)
		}
	}

	if errors.Is(err, swarm.ErrNoGoodAddresses) { // libp2p doesn't return DNS lookup errors
		return errors.New("the name does not resolve, or the address cannot be dialed")
	}
	return err
}
