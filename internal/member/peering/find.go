package peering

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
)

// ErrNoSeed means that [Find] could not reach any of its seed nodes.
var ErrNoSeed = errors.New("no seed node can be reached")

const (
	findDials = 32          // at the same time
	findGrace = time.Second // for the other peers after the first answer, in addition to the time that it took
)

// A FoundPeer is a peer that claims in the DHT to belong to a federation.
type FoundPeer struct {
	ID      protocols.NodeID
	Addrs   []string
	Reached p2p.Reached
	Err     error // why it was not reached; nil if it has answered and proved its peer ID
}

// Find looks up a federation in the DHT under a fresh identity, until it finds peers or ctx ends. It then dials the
// peers. After the first response it waits only briefly for the other peers, because anybody can announce dead
// addresses. It takes the seed nodes, the proxy and the setting QUIC from network.
func Find(ctx context.Context, federation [32]byte, network Network) ([]FoundPeer, error) {
	identity, _, err := crypto.GenerateEd25519Key(rand.Reader)
	if err != nil {
		return nil, err
	}
	cfg := p2p.Config{
		Identity: identity, Agent: agent, Seeds: network.Seeds, QUIC: network.QUIC, Proxy: network.Proxy,
		Capacity: protocols.MaxMembers, Reachability: p2p.ReachPrivate,
	}
	for _, seed := range network.Seeds { // a seed node with a local address shows that such addresses work
		if addr, err := ma.NewMultiaddr(seed); err == nil {
			ip, _ := manet.ToIP(addr)
			cfg.AllowLoopback = cfg.AllowLoopback || ip.IsLoopback()
			cfg.AllowPrivate = cfg.AllowPrivate || ip.IsPrivate()
		}
	}
	host, err := p2p.New(ctx, cfg)
	if err != nil {
		return nil, err
	}
	defer func() { _ = host.Close() }() // the search has its result by then
	var found []FoundPeer
	for _, hint := range host.FindFederation(ctx, federation) {
		found = append(found, FoundPeer{ID: hint.ID, Addrs: hint.Addrs})
	}
	if len(found) == 0 {
		return nil, checkSeeds(host)
	}
	slices.SortFunc(found, func(a, b FoundPeer) int { return cmp.Compare(a.ID, b.ID) })
	return found, dialFound(ctx, found, network)
}

// dialFound fills in the fields Reached and Err.
func dialFound(ctx context.Context, found []FoundPeer, network Network) error {
	prober, err := p2p.NewProber(agent, network.QUIC, network.Proxy)
	if err != nil {
		return err
	}
	defer prober.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	start := time.Now()
	hurry := sync.OnceFunc(func() { time.AfterFunc(time.Since(start)+findGrace, cancel) })
	slots := make(chan struct{}, findDials)
	var dials sync.WaitGroup
	for i := range found {
		dials.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			p := &found[i]
			if p.Reached, p.Err = prober.Dial(ctx, p.ID, p.Addrs); p.Err == nil {
				hurry()
			}
		})
	}
	dials.Wait()
	return nil
}

// checkSeeds returns nil if a seed node is connected, and otherwise ErrNoSeed with the reason for each seed node.
func checkSeeds(host *p2p.Host) error {
	err := ErrNoSeed
	for _, seed := range host.Seeds() {
		if seed.Connected {
			return nil
		}
		err = fmt.Errorf("%w: %s: %s", err, seed.Addrs[0], seed.LastError)
	}
	return err
}
