package find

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

	"github.com/frostfed/frostfed/internal/repeat"
	"github.com/frostfed/frostfed/p2p/internal/peers"
	"github.com/frostfed/frostfed/protocols"
)

const (
	maxResolved = 16 // nodes that are taken from one DNS name

	// warnAfter failures in a row a seed is logged as unreachable, once per outage.
	warnAfter = 4
)

// SeedTag marks seeds for the connection manager, which closes no connections of peers
// that have a tag.
const SeedTag = "frostfed/seed"

// seedAddr is a seed of the configuration: addresses of one node, or a DNS name
// (/dnsaddr/NAME) whose TXT records name nodes, which may change.
type seedAddr struct {
	id    peer.ID // empty for a name
	text  []string
	infos []peer.AddrInfo // empty for a name
	name  ma.Multiaddr    // nil for a node
}

// parseSeeds joins addresses of one node.
func parseSeeds(list []string) (out []seedAddr, err error) {
	addrs, err := peers.Parse("seed", list)
	if err != nil {
		return nil, err
	}
	for i, a := range addrs {
		info, err := peer.AddrInfoFromP2pAddr(a)
		if err != nil {
			if a[0].Code() != ma.P_DNSADDR || len(a) != 1 {
				return nil, fmt.Errorf("%w: seed %q: neither ends in /p2p/ID nor is /dnsaddr/NAME", peers.ErrAddress, list[i])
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

// Resolve finds the nodes that a seed of a configuration stands for: the one that its
// address names, or those of a DNS name.
func Resolve(ctx context.Context, text string) ([]peer.AddrInfo, error) {
	parsed, err := parseSeeds([]string{text})
	if err != nil {
		return nil, err
	}
	s := seed{seedAddr: parsed[0]}
	if s.name != nil {
		if err := s.resolve(ctx, madns.DefaultResolver, ""); err != nil {
			return nil, errors.New(peers.Reason(err))
		}
	}
	return s.current(), nil
}

// A seed is where a node enters the DHT. A seed that is also a member is dialed by
// its keeper, not here.
type seed struct {
	seedAddr

	mu      sync.Mutex
	found   []peer.AddrInfo // by the name
	failure string          // of the last attempt, one line; empty while connected
}

// current are the nodes that the seed stands for now.
func (s *seed) current() []peer.AddrInfo {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Concat(s.infos, s.found)
}

func (s *seed) note(failure string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failure = failure
}

var errNoSeed = errors.New("the name has no record 'dnsaddr=/.../p2p/ID' of another node")

// resolve takes over what the name stands for now, but ourselves.
func (s *seed) resolve(ctx context.Context, with *madns.Resolver, self peer.ID) error {
	addrs, err := with.Resolve(ctx, s.name)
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
			if len(s.found[at].Addrs) < maxFound {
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

// SeedInfo is the state of the way to one seed.
type SeedInfo struct {
	ID        protocols.NodeID // of a DNS name, the node that is connected; else empty
	Addrs     []string         // as configured
	Connected bool
	LastError string // why it is not connected, or why it does not lead into the DHT although it is
}

// Seeds returns the state of every configured seed but ourselves, in order.
func (f *Finder) Seeds() []SeedInfo {
	out := make([]SeedInfo, len(f.seeds))
	for i, s := range f.seeds {
		s.mu.Lock()
		out[i] = SeedInfo{ID: protocols.NodeID(s.id), Addrs: s.text, LastError: s.failure}
		s.mu.Unlock()
		if node := f.connected(s); node != "" {
			out[i].ID, out[i].Connected = protocols.NodeID(node), true
			if err := f.checkSeed(node); err != nil {
				out[i].LastError = err.Error()
			}
		}
	}
	return out
}

// checkSeed returns an error if a connected seed has said that it does not serve the DHT that this node uses.
func (f *Finder) checkSeed(id peer.ID) error {
	spoken, _ := f.host.Peerstore().GetProtocols(id) // none until the seed is identified
	if !slices.Contains(spoken, identify.IDPush) || f.cfg.IsMember(id) {
		return nil
	}
	return CheckDHT(spoken, f.cfg.Public)
}

// Witness returns the first seed, which tells us our address. It is empty for a name.
func (f *Finder) Witness() peer.ID {
	if len(f.seeds) == 0 {
		return ""
	}
	return f.seeds[0].id
}

// SeedNodes returns the nodes that the seeds stand for now.
func (f *Finder) SeedNodes() (out []peer.ID) {
	for _, s := range f.seeds {
		for _, i := range s.current() {
			out = append(out, i.ID)
		}
	}
	return out
}

// connectedSeeds returns the nodes of seeds to which there is a connection.
func (f *Finder) connectedSeeds() []peer.ID {
	return slices.DeleteFunc(f.SeedNodes(), func(id peer.ID) bool { return !f.ways.Connected(id) })
}

// connected returns a node of the seed to which there is a connection, or "".
func (f *Finder) connected(s *seed) peer.ID {
	for _, i := range s.current() {
		if f.ways.Connected(i.ID) {
			return i.ID
		}
	}
	return ""
}

// keep stays connected to a seed; of a name, to one of its nodes.
func (f *Finder) keep(ctx context.Context, s *seed) {
	warned := false // that it serves another DHT
	for failures := 0; ; {
		if !f.cfg.IsMember(s.id) && f.connected(s) == "" {
			if err := f.dial(ctx, s); err != nil && ctx.Err() == nil {
				if !errors.Is(err, swarm.ErrDialBackoff) { // that only says that the DHT has just dialed it too
					s.note(peers.Reason(err))
				}
				if failures++; failures == warnAfter {
					f.cfg.Log.Warn("seed is unreachable", "seed", s.text[0], "err", peers.Reason(err))
				}
			}
		}
		if node := f.connected(s); node != "" {
			failures = 0
			s.note("")
			if err := f.checkSeed(node); err != nil && !warned {
				warned = true
				f.cfg.Log.Warn("seed does not lead into the DHT", "seed", s.text[0], "err", err)
			}
		}
		// Connected or not, look again later: seeds need not be back at once.
		if !repeat.Pause(ctx, f.ways.Delay(failures)) {
			return
		}
	}
}

func (f *Finder) dial(ctx context.Context, s *seed) error {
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
		if err = f.ways.Dial(ctx, i); err == nil {
			return nil
		}
		if s.name != nil { // it may stand for other nodes next time
			f.host.ConnManager().Unprotect(i.ID, SeedTag)
		}
	}
	return err
}
