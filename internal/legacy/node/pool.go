package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/daemon"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/internal/poolnode"
	"github.com/frostfed/frostfed/internal/repeat"
)

// poolNode asks the source of the configuration, and turns addresses into scripts.
type poolNode struct {
	source  poolnode.Source
	network bitcoin.Network
}

func newPoolNode(cfg PoolConfig, network bitcoin.Network) (daemon.PoolNode, error) {
	source, err := poolnode.New(poolnode.Config{Kind: cfg.Source, URL: cfg.URL, Command: cfg.Command, Folder: cfg.Folder, Network: network, Multiplier: uint64(cfg.Multiplier)}) // p2poolv2 drops the fraction too
	if err != nil {
		return nil, fmt.Errorf("%w: pool: %w", ErrConfig, err)
	}
	return poolNode{source, network}, nil
}

// Shares implements daemon.PoolNode.
func (n poolNode) Shares(ctx context.Context, block chainhash.Hash) (pool.Shares, error) {
	w, err := n.source.Window(ctx, block)
	if errors.Is(err, poolnode.ErrNotYet) {
		return pool.Shares{}, daemon.ErrNotYet
	}
	if err != nil {
		return pool.Shares{}, err
	}
	return w.Shares(n.network), nil
}

// CheckPool returns why the source of the configuration cannot tell who worked for a block; nil if it can, or will be able
// to, or says that the pool did not find the block.
func CheckPool(ctx context.Context, cfg Config, block chainhash.Hash) error {
	network, err := bitcoin.ParseNetwork(cfg.Network)
	if err != nil {
		return err
	}
	source, err := newPoolNode(cfg.Pool, network)
	if err != nil {
		return err
	}
	if _, err = source.Shares(ctx, block); errors.Is(err, daemon.ErrNotYet) || errors.Is(err, poolnode.ErrNoShare) {
		return nil
	}
	return err
}

// TryPool asks the source of the configuration about a block, again while it does not know yet, and returns the weights
// by address, and the addresses that nobody can pay.
func TryPool(ctx context.Context, cfg Config, block chainhash.Hash, timeout, again time.Duration) (_ map[string]uint64, unpayable []string, _ error) {
	network, err := bitcoin.ParseNetwork(cfg.Network)
	if err != nil {
		return nil, nil, err
	}
	source, err := newPoolNode(cfg.Pool, network)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		shares, err := source.Shares(ctx, block)
		if err == nil {
			weights := shares.Weights
			if shares.Owed != nil {
				weights = shares.Owed
			}
			out := make(map[string]uint64, len(weights))
			for script, w := range weights {
				if address, err := bitcoin.EncodeAddress(network, []byte(script)); err == nil {
					out[address] = w
				}
			}
			return out, shares.Unpayable, nil
		}
		if !errors.Is(err, daemon.ErrNotYet) || !repeat.Pause(ctx, again) {
			return nil, nil, err
		}
	}
}
