package frostfedtest

import (
	"context"
	"fmt"
	"maps"
	"sync"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/pool"
)

// A poolNode knows the shares of the blocks that [Cluster.MineReward] has mined. All members ask the same node.
type poolNode struct {
	mu     sync.Mutex // held while a block is mined, so that no member asks about it too early
	blocks map[chainhash.Hash]pool.Shares
}

func (p *poolNode) shares(_ context.Context, block chainhash.Hash) (pool.Shares, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	shares, ok := p.blocks[block]
	if !ok {
		return shares, fmt.Errorf("the cluster's pool has not mined block %v", block)
	}
	return pool.Shares{Weights: maps.Clone(shares.Weights)}, nil
}

// MineReward mines a block whose whole coinbase pays the pool, and has the pool node divide it by the miners' weights.
// It returns once the members have read the block. They credit the miners a moment later, and pay them on the first
// payday after the coinbase is 100 deep. On regtest the subsidy halves every 150 blocks.
//
// Experimental: it belongs to package funds, and may change.
func (c *Cluster) MineReward(weights map[string]uint64) chainhash.Hash {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	defer cancel()
	address, err := funds.PoolOf(c.oldest()).Address(ctx)
	c.check("ask for the pool's address", err)
	script, err := bitcoin.ParseAddress(bitcoin.Regtest, address)
	c.check("parse the pool's address", err)

	c.pool.mu.Lock()
	hashes, err := c.chain.Mine(1, script)
	if err == nil {
		c.pool.blocks[hashes[0]] = pool.Shares{Weights: maps.Clone(weights)}
	}
	c.pool.mu.Unlock()
	c.check("mine a reward", err)
	c.Sync()
	return hashes[0]
}
