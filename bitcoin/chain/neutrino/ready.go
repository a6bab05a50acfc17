package neutrino

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/btcsuite/btcd/wire/v2"
	"github.com/lightninglabs/neutrino/headerfs"

	"github.com/frostfed/frostfed/bitcoin/chain"
)

// state is a snapshot of the client, from which Ready computes its result.
type state struct {
	heights []int32 // the chain height that each connected peer reports
	headers int32   // height of the header chain with the most work
	best    headerfs.BlockStamp
	banned  int // number of configured peers that neutrino has banned
}

func (c *Client) snapshot(ctx context.Context) (state, error) {
	return query(ctx, c, func() (state, error) {
		var s state
		peers, err := c.peers()
		if err != nil {
			return s, err
		}
		for _, peer := range peers {
			s.heights = append(s.heights, max(peer.LastBlock(), peer.StartingHeight()))
		}
		if len(peers) < c.cfg.MinPeers {
			s.banned = c.banned()
		}
		_, height, err := c.service.BlockHeaders.ChainTip()
		if err != nil {
			return s, fmt.Errorf("read headers: %w: %w", chain.ErrUnavailable, err)
		}
		s.headers = int32(height)
		best, err := c.service.BestBlock()
		if err != nil {
			return s, fmt.Errorf("read headers: %w: %w", chain.ErrUnavailable, err)
		}
		s.best = *best
		return s, nil
	})
}

// banned returns the number of configured peers that neutrino has banned. A ban lasts one day.
func (c *Client) banned() (n int) {
	for _, addr := range c.cfg.Peers {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			addr = net.JoinHostPort(addr, c.cfg.Params.DefaultPort)
		}
		if c.service.IsBanned(addr) {
			n++
		}
	}
	return n
}

// Ready implements chain.Backend. It reports the first of these problems that applies: too few peers, missing headers,
// missing filter headers, or a tip that is too old.
func (c *Client) Ready(ctx context.Context) error {
	s, err := c.snapshot(ctx)
	if err != nil {
		return &chain.NotReadyError{Kind: chain.Unreachable, Detail: err.Error(), Err: err}
	}
	return s.checkReady(c.cfg)
}

func (s *state) checkReady(cfg Config) error {
	notReady := func(kind chain.ReadyKind, format string, args ...any) error {
		return &chain.NotReadyError{Kind: kind, Detail: fmt.Sprintf(format, args...), Err: chain.ErrUnavailable}
	}
	if n := len(s.heights); n < cfg.MinPeers {
		detail := fmt.Sprintf("%d peers, %d needed, that serve compact filters on %s", n, cfg.MinPeers, cfg.Params.Name)
		if len(cfg.Peers) > 0 {
			detail += fmt.Sprintf("; %d configured", len(cfg.Peers))
		}
		if s.banned > 0 {
			detail += fmt.Sprintf(", %d banned for invalid data or missing services", s.banned)
		}
		return notReady(chain.Unreachable, "%s", detail)
	}
	// Use the lower median, so that with two or more peers a single peer cannot stall the client by overstating its
	// height.
	slices.Sort(s.heights)
	claimed := s.heights[(len(s.heights)-1)/2]
	age := cfg.Now().Sub(s.best.Timestamp)
	switch {
	case s.headers < claimed-1: // a lag of one block is normal while that block is announced
		return notReady(chain.Syncing, "header %d of %d", s.headers, claimed)
	case s.best.Height < s.headers-1:
		return notReady(chain.Syncing, "filter header %d of %d", s.best.Height, s.headers)
	case cfg.MaxTipAge > 0 && age > cfg.MaxTipAge:
		return notReady(chain.Stalled, "last block %d is %v old, and %d peers have no later block",
			s.best.Height, age.Round(time.Minute), len(s.heights))
	}
	return nil
}

// connected returns the current state, or an error if no peer is connected. The stored headers could still answer a
// query then, but the answer might be stale.
func (c *Client) connected(ctx context.Context) (state, error) {
	s, err := c.snapshot(ctx)
	if err == nil && len(s.heights) == 0 {
		err = fmt.Errorf("no peer is connected: %w", chain.ErrUnavailable)
	}
	return s, err
}

// Capabilities implements chain.Backend. A light client has none of the optional capabilities.
func (c *Client) Capabilities(ctx context.Context) (chain.Capabilities, error) {
	return chain.Capabilities{}, ctx.Err()
}

// header returns the header of the best chain at height.
func (c *Client) header(height int32) (*wire.BlockHeader, error) {
	header, err := c.service.BlockHeaders.FetchHeaderByHeight(uint32(height))
	if err != nil { // the header existed a moment ago, so a reorganisation is in progress
		return nil, fmt.Errorf("header at height %d: %w: %w", height, chain.ErrNotFound, err)
	}
	return header, nil
}
