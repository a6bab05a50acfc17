package chaintest

import (
	"context"

	"github.com/btcsuite/btcd/chaincfg/v2"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
)

// A LongChain is a read-only regtest node with empty blocks. It's cheap enough to be as long as a public network.
type LongChain struct {
	headers []wire.BlockHeader // by height
	heights map[chainhash.Hash]int32
}

// keptBlocks is how many of its newest blocks a LongChain can serve. A new federation only reads about 100.
const keptBlocks = 200

// NewLongChain returns a chain whose tip is at the given height.
func NewLongChain(tip int32) *LongChain {
	genesis := chaincfg.RegressionNetParams.GenesisBlock.Header
	parent := genesis.BlockHash()
	c := &LongChain{headers: []wire.BlockHeader{genesis}, heights: map[chainhash.Hash]int32{parent: 0}}
	for height := int32(1); height <= tip; height++ {
		header := wire.BlockHeader{Version: 4, PrevBlock: parent, Timestamp: blockTime(height), Bits: genesis.Bits}
		if height > tip-keptBlocks {
			header.MerkleRoot = NextBlock(parent, height).Header.MerkleRoot
		}
		for parent = header.BlockHash(); !meetsTarget(parent); parent = header.BlockHash() {
			header.Nonce++
		}
		c.headers = append(c.headers, header)
		c.heights[parent] = height
	}
	return c
}

// Ready implements [chain.Backend].
func (*LongChain) Ready(context.Context) error { return nil }

// Tip implements [chain.Backend].
func (c *LongChain) Tip(context.Context) (chain.BlockID, error) {
	height := len(c.headers) - 1
	return chain.BlockID{Height: int32(height), Hash: c.headers[height].BlockHash()}, nil
}

// BlockHashAt implements [chain.Backend].
func (c *LongChain) BlockHashAt(_ context.Context, height int32) (chainhash.Hash, error) {
	if int(height) >= len(c.headers) {
		return chainhash.Hash{}, chain.ErrNotFound
	}
	return c.headers[height].BlockHash(), nil
}

// Header implements [chain.Backend].
func (c *LongChain) Header(_ context.Context, hash chainhash.Hash) (wire.BlockHeader, error) {
	height, ok := c.heights[hash]
	if !ok {
		return wire.BlockHeader{}, chain.ErrNotFound
	}
	return c.headers[height], nil
}

// Headers implements [chain.HeaderSource].
func (c *LongChain) Headers(_ context.Context, first int32, count int) ([]wire.BlockHeader, error) {
	if int(first)+count > len(c.headers) {
		return nil, chain.ErrNotFound
	}
	return c.headers[first:][:count], nil
}

// Block implements [chain.Backend].
func (c *LongChain) Block(_ context.Context, hash chainhash.Hash) (*wire.MsgBlock, error) {
	height := c.heights[hash]
	if height == 0 || int(height) < len(c.headers)-keptBlocks {
		return nil, chain.ErrNotFound
	}
	block := NextBlock(c.headers[height].PrevBlock, height)
	block.Header = c.headers[height]
	return block, nil
}

// Output implements [chain.Backend].
func (*LongChain) Output(context.Context, wire.OutPoint) (chain.Output, error) {
	return chain.Output{}, chain.ErrNotFound
}

// Submit implements [chain.Backend].
func (*LongChain) Submit(context.Context, *wire.MsgTx) error { return chain.ErrUnsupported }

// Test implements [chain.Backend].
func (*LongChain) Test(context.Context, *wire.MsgTx) error { return chain.ErrUnsupported }

// FeeRate implements [chain.Backend].
func (*LongChain) FeeRate(context.Context, int) (bitcoin.SatPerKWU, error) {
	return bitcoin.MinFeeRate, nil
}
