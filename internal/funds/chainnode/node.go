// Package chainnode connects the modules' reactors to a Bitcoin backend.
//
// Modules are pure, so they only see a Bitcoin node through the [chainstate.Node] interface, which doesn't take
// contexts. A [Node] adds what that interface leaves out: it puts a timeout on each call, verifies a full node's
// headers from a checkpoint, and checks each block against its hash.
package chainnode

import (
	"context"
	"errors"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
)

const (
	// timeout limits each call. It's long enough for a pruned node to ask three peers for a block.
	timeout = 30 * time.Second

	// feeTarget is the confirmation target for payments, in blocks.
	feeTarget = 3

	// lookupTries is how many times to try looking up an output. A lookup fails if a block arrives partway through.
	lookupTries = 3
)

// A Node implements [chainstate.Node]. It is safe for concurrent use.
type Node struct {
	// memberCtx cancels all calls when the member stops.
	memberCtx context.Context

	// verified only reports blocks with valid headers. raw is the same backend without that check.
	verified, raw chain.Backend
}

var _ chainstate.Node = (*Node)(nil)

// New returns a Node backed by b. It doesn't contact the backend yet, and never closes it. All calls are canceled when
// ctx is done.
//
// Pass the backend itself rather than a wrapper, because New checks for optional interfaces. Headers are verified if b
// is a [chain.HeaderSource]. The embedded chain enforces the same rules on its own.
func New(ctx context.Context, b chain.Backend, network bitcoin.Network) *Node {
	n := &Node{memberCtx: ctx, verified: b, raw: b}
	if source, ok := b.(chain.HeaderSource); ok {
		cfg := chain.VerifyConfig{Params: network.Params(), Checkpoint: chain.Checkpoint(network.Params())}
		if network != bitcoin.Regtest { // regtest nodes often use mock time
			cfg.Now = time.Now
		}
		n.verified = chain.Verify(source, cfg)
	}
	return n
}

// Subscribe returns a channel that receives a value shortly after the tip changes, and a function to unsubscribe. The
// caller responds to each value by calling [chainstate.Reactor.Wake]. The channel is nil if the backend must be polled.
func (n *Node) Subscribe() (changed <-chan struct{}, stop func()) {
	if notifier, ok := n.raw.(chain.Notifier); ok {
		return notifier.Subscribe()
	}
	return nil, func() {}
}

// Status implements [chainstate.Node]. It returns a *[chain.NotReadyError] if the node is unusable for any reason other
// than syncing or an old tip.
func (n *Node) Status() (chainstate.NodeStatus, error) {
	status, err := n.syncedStatus()
	notReady, ok := errors.AsType[*chain.NotReadyError](err)
	if !ok || (notReady.Kind != chain.Syncing && notReady.Kind != chain.OldTip) {
		return status, err
	}

	ctx, cancel := context.WithTimeout(n.memberCtx, timeout) // reading headers may have used up the first timeout
	defer cancel()
	// A node that's still starting has no tip. Ignore the error, since a height of 0 only makes it look behind.
	tip, _ := n.raw.Tip(ctx)
	return chainstate.NodeStatus{Height: bitcoin.Height(tip.Height), Progress: notReady.Detail}, nil
}

// syncedStatus is like Status, but returns an error unless the node is synced.
func (n *Node) syncedStatus() (chainstate.NodeStatus, error) {
	ctx, cancel := context.WithTimeout(n.memberCtx, timeout)
	defer cancel()

	err := n.verified.Ready(ctx)
	if err != nil {
		return chainstate.NodeStatus{}, err
	}

	var policy chain.RelayPolicy
	if relayer, ok := n.raw.(chain.Relayer); ok {
		policy, err = relayer.RelayPolicy(ctx, feeTarget)
		if err != nil {
			return chainstate.NodeStatus{}, err
		}
	}
	tip, err := n.verified.Tip(ctx)
	if err != nil {
		return chainstate.NodeStatus{}, err
	}
	return chainstate.NodeStatus{
		Height:     bitcoin.Height(tip.Height),
		Hash:       tip.Hash,
		Synced:     true,
		RelaysTRUC: policy.EnforcesTRUC,
		FeeRate:    policy.FeeRate,
	}, nil
}

// BlockHash implements [chainstate.Node].
func (n *Node) BlockHash(height bitcoin.Height) (chainhash.Hash, error) {
	ctx, cancel := context.WithTimeout(n.memberCtx, timeout)
	defer cancel()
	return n.verified.BlockHashAt(ctx, int32(height))
}

// Block implements [chainstate.Node]. A pruned node fetches the block from its peers if it no longer has it.
func (n *Node) Block(hash chainhash.Hash) (*wire.MsgBlock, error) {
	ctx, cancel := context.WithTimeout(n.memberCtx, timeout)
	defer cancel()
	block, err := n.raw.Block(ctx, hash)
	if err != nil {
		return nil, err
	}
	if err := chain.CheckBlock(hash, block); err != nil {
		return nil, err
	}
	return block, nil
}

// Unspent implements [chainstate.Node].
func (n *Node) Unspent(op wire.OutPoint) (chainstate.UTXO, bool, error) {
	ctx, cancel := context.WithTimeout(n.memberCtx, timeout)
	defer cancel()
	for range lookupTries {
		out, err := n.raw.Output(ctx, op)
		if errors.Is(err, chain.ErrNotFound) {
			return chainstate.UTXO{}, false, nil
		}
		if err != nil {
			return chainstate.UTXO{}, false, err
		}

		tip, err := n.verified.Tip(ctx)
		if err != nil {
			return chainstate.UTXO{}, false, err
		}
		if tip.Hash != out.AsOf {
			continue // confirmations are relative to a different tip, so we can't compute the height
		}
		if out.Confirmations < 1 || out.Confirmations > tip.Height {
			return chainstate.UTXO{}, false, errors.New("the node reported an impossible number of confirmations")
		}

		return chainstate.UTXO{
			Value:    bitcoin.Sat(out.Value),
			Script:   out.PkScript,
			Height:   bitcoin.Height(tip.Height - out.Confirmations + 1),
			Coinbase: out.Coinbase,
		}, true, nil
	}
	return chainstate.UTXO{}, false, errors.New("the node's tip keeps changing")
}

// Submit implements [chainstate.Node]. It returns a *[chain.RejectedError] if the node rejects tx.
func (n *Node) Submit(tx *wire.MsgTx) error {
	ctx, cancel := context.WithTimeout(n.memberCtx, timeout)
	defer cancel()
	return n.raw.Submit(ctx, tx)
}
