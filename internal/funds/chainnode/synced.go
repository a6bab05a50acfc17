package chainnode

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
)

// A Cache keeps one backend's verified headers between calls to [Synced]. The zero value is empty.
type Cache struct {
	verified sync.Map // bitcoin.Network to chain.Backend
}

// Synced is like [New], for callers that need the node now instead of polling it. It verifies all headers, for as long
// as the node keeps answering, and returns an error unless the node is synced. cache may be nil.
func Synced(
	ctx context.Context, b chain.Backend, network bitcoin.Network, cache *Cache,
) (*Node, chainstate.NodeStatus, error) {
	if cache == nil {
		cache = new(Cache)
	}

	n := New(ctx, b, network)
	if verified, ok := cache.verified.Load(network); ok {
		n.verified = verified.(chain.Backend)
	} else if err := n.readHeaders(chain.Checkpoint(network.Params()).Height); err != nil {
		return nil, chainstate.NodeStatus{}, err
	}
	cache.verified.Store(network, n.verified)

	status, err := n.syncedStatus()
	return n, status, err
}

// readHeaders verifies the headers above the checkpoint. A long chain takes minutes, so each batch gets its own
// timeout.
func (n *Node) readHeaders(checkpoint int32) error {
	ctx, cancel := context.WithTimeout(n.memberCtx, timeout)
	defer cancel()
	if err := n.raw.Ready(ctx); err != nil {
		return err
	}
	tip, err := n.raw.Tip(ctx)
	if err != nil {
		return err
	}

	for height := checkpoint; height < tip.Height; {
		height += min(tip.Height-height, chain.MaxHeaders)
		_, err := n.BlockHash(bitcoin.Height(height))
		if errors.Is(err, chain.ErrNotFound) {
			return nil // a reorg shortened the chain, and the caller verifies the new tip
		}
		if errors.Is(err, context.DeadlineExceeded) && n.memberCtx.Err() == nil {
			detail := fmt.Sprintf("it stopped answering before header %d of %d: %v", height, tip.Height, err)
			return &chain.NotReadyError{Kind: chain.Unreachable, Detail: detail, Err: chain.ErrUnavailable}
		}
		if err != nil {
			return err
		}
	}
	return nil
}
