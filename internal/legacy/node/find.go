package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"

	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
)

// FoundPeer is somebody whom the DHT names as a member of a federation.
type FoundPeer struct {
	ID      protocols.NodeID
	Addrs   []string
	Reached p2p.Reached
	Err     error // why it was not reached; nil if it was, and proved its ID
}

// ErrNoSeed says that no seed could be reached; the text says why for each.
var ErrNoSeed = errors.New("no seed can be reached")

const (
	findDials = 32          // at once
	findWait  = time.Second // for the others, once somebody has answered, and as long again as that took
)

// FindFederation looks for members of a federation, as a stranger with a new
// identity who knows seeds and the federation's ID. It looks until somebody is
// found or ctx ends, and then whether those that are named answer. Once one does, it
// does not wait long for the others: anybody can name peers at which nothing is.
func FindFederation(ctx context.Context, version string, id membership.FederationID, seeds []string, quic bool) ([]FoundPeer, error) {
	identity, _, err := crypto.GenerateEd25519Key(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("make identity: %w", err)
	}
	cfg := p2p.Config{Identity: identity, Agent: "frostfed/" + version, Seeds: seeds, Capacity: protocols.MaxMembers,
		Reachability: p2p.ReachPrivate, QUIC: quic}
	for _, s := range seeds { // a seed with a local address means that local addresses are usable here
		ip, ok := hostIP(s)
		cfg.AllowLoopback = cfg.AllowLoopback || ok && ip.Unmap().IsLoopback()
		cfg.AllowPrivate = cfg.AllowPrivate || ok && ip.Unmap().IsPrivate()
	}
	h, err := p2p.New(ctx, cfg)
	if err != nil {
		return nil, err
	}
	defer h.Close()
	hints := h.FindFederation(ctx, id)
	if len(hints) == 0 {
		return nil, noSeed(h)
	}
	prober, err := p2p.NewProber("frostfed/"+version, quic)
	if err != nil {
		return nil, err
	}
	defer prober.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	begin := time.Now()
	var answered sync.Once
	out := make([]FoundPeer, len(hints))
	slots := make(chan struct{}, findDials)
	var wg sync.WaitGroup
	for i, hint := range hints {
		wg.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			out[i] = FoundPeer{ID: hint.ID, Addrs: hint.Addrs}
			if out[i].Reached, out[i].Err = prober.Dial(ctx, hint.ID, hint.Addrs); out[i].Err == nil {
				answered.Do(func() { time.AfterFunc(time.Since(begin)+findWait, cancel) })
			}
		})
	}
	wg.Wait()
	slices.SortFunc(out, func(a, b FoundPeer) int { return slices.Compare([]byte(a.ID), []byte(b.ID)) })
	return out, nil
}

// noSeed returns ErrNoSeed if none is connected.
func noSeed(h *p2p.Host) error {
	err := ErrNoSeed
	for _, s := range h.Seeds() {
		if s.Connected {
			return nil
		}
		err = fmt.Errorf("%w: %s: %s", err, s.Addrs[0], s.LastError)
	}
	return err
}
