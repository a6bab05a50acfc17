package keeper

import (
	"context"
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
)

// Send hands the transactions that are due to the node, and deletes the files that can no longer matter.
//
// It does nothing while the node is syncing, because old blocks say nothing about what is unspent or about fees. If the
// node refuses a transaction, Send goes on with the others and returns the refusal.
func (k *Keeper) Send(ctx context.Context) error {
	due, err := k.dueAndPrune(ctx)
	err = errors.Join(err, k.submit(ctx, due))
	k.mu.Lock()
	defer k.mu.Unlock()
	k.record(ctx, &k.status.Node, err)
	return err
}

func (k *Keeper) dueAndPrune(ctx context.Context) ([]*wire.MsgTx, error) {
	backend := k.config.Backend
	if err := backend.Ready(ctx); err != nil {
		return nil, err
	}
	genesis, err := backend.BlockHashAt(ctx, 0)
	if err != nil {
		return nil, err
	}
	tip, err := backend.Tip(ctx)
	if err != nil {
		return nil, err
	}
	rate, err := estimate(ctx, backend)
	if err != nil {
		return nil, err
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	if k.network.Valid() && genesis != *k.network.Params().GenesisHash {
		return nil, fmt.Errorf("the node is not on %v, which is the federation's network", k.network)
	}
	node, height := Node(ctx, backend), bitcoin.Height(tip.Height)
	due, err := k.logic.Due(node, height, max(rate, k.config.MinFeeRate))
	return due, errors.Join(err, k.logic.Prune(node, height))
}

func (k *Keeper) submit(ctx context.Context, txs []*wire.MsgTx) error {
	var first error
	failures := 0
	for _, tx := range txs {
		err := k.config.Backend.Submit(ctx, tx)
		rejected, _ := errors.AsType[*chain.RejectedError](err)
		switch {
		case err == nil:
			k.config.Log.Info("sent a transaction of a will", "txid", tx.TxHash())
		case rejected != nil && rejected.Kind == chain.RejectConflict:
			// The mempool has a better spend of the same output, such as a payday or a rung with a higher fee.
		case failures == 0:
			first, failures = fmt.Errorf("%v: %w", tx.TxHash(), err), 1
		default:
			failures++
		}
	}
	if failures > 0 {
		return fmt.Errorf("the node did not take %d of %d transactions; first %w", failures, len(txs), first)
	}
	return nil
}
