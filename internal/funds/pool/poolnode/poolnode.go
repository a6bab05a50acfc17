// Package poolnode asks a member's own pool node how to split a block reward, either by running a program or over HTTP.
// Both use the format described at [Parse].
//
// The pool reports its own weights. We don't reimplement any pool's consensus rules, because our copy would silently
// produce wrong amounts if the pool changed them. The member checks every response against the block's coinbase.
package poolnode

import (
	"context"
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/pool"
)

// ErrNotYet means that the pool node doesn't have the answer yet, but will later.
var ErrNotYet = errors.New("the pool node does not know this block's weights yet")

// A Source returns the shares for a block that pays the federation. It can be used as funds.PoolConfig.Shares. The
// context must have a deadline.
type Source func(ctx context.Context, block chainhash.Hash) (pool.Shares, error)

// Probe tests the source without waiting for the pool to find a block. It asks about a block that can't exist, and
// returns nil if the pool node replies that it doesn't know that block.
func (s Source) Probe(ctx context.Context) error {
	_, err := s(ctx, chainhash.Hash{})
	switch {
	case errors.Is(err, ErrNotYet):
		return nil
	case err != nil:
		return err
	}
	return hint.New("the pool node returned weights for a nonexistent block",
		"make it return the weights it saved for the requested block")
}

// An Answer is a pool node's response for one block.
type Answer struct {
	pool.Shares

	// Block is zero if the response doesn't specify a block.
	Block chainhash.Hash
}

// sharesOf parses a response, rejecting it if it's for a different block.
func sharesOf(ctx context.Context, block chainhash.Hash, data []byte) (pool.Shares, error) {
	answer, err := Parse(ctx, data)
	if err == nil && answer.Block != block && answer.Block != (chainhash.Hash{}) {
		err = fmt.Errorf("got weights for a different block (%v)", answer.Block)
		return pool.Shares{}, hint.Add(err, "return the weights for block %v", block)
	}
	return answer.Shares, err
}

func timedOut(ctx context.Context) error {
	err := fmt.Errorf("the pool node did not respond in time: %w", ctx.Err())
	return hint.Add(err, "check that it's running and not overloaded")
}
