// Package chain defines how a federation member reads the Bitcoin blockchain and broadcasts transactions. It contains
// the [Backend] interface, the errors common to all backends, and checks for verifying their responses.
//
// The backends are in subpackages:
//
//   - rpc connects to Bitcoin Core or btcd.
//   - regtest runs a complete in-process chain, for tests and the demo.
//
// Both must pass the conformance tests in internal/funds/chaintest.
//
// This package is experimental: its API may change until it has been audited.
//
// # Trust
//
// Backend responses are untrusted input. [Verified] only accepts headers that descend from a checkpoint and follow the
// difficulty rules, and [CheckBlock] checks a block's contents against its hash. The node is still trusted to validate
// transactions, report the latest blocks and report which outputs are unspent, so a member that signs payouts should
// run its own node.
//
// The backends themselves detect accidental faults, such as a node that's on the wrong network or still syncing, or a
// response that doesn't match the request.
package chain

import (
	"context"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// A BlockID identifies a block by its height and hash. The genesis block has height 0.
type BlockID struct {
	Height int32
	Hash   chainhash.Hash
}

// Output is an unspent output in the best chain.
type Output struct {
	Value         int64  // satoshis
	PkScript      []byte // owned by the caller
	Confirmations int32  // 1 if the output is in the block AsOf
	Coinbase      bool   // coinbase outputs are immature for 100 blocks

	// AsOf is the hash of the node's tip when it responded. Don't combine results with different AsOf values in a
	// single decision.
	AsOf chainhash.Hash
}

// A Backend provides one node's view of a Bitcoin network. It is safe for concurrent use.
//
// There's no method for looking up a transaction by ID, because that requires a Bitcoin Core index that many nodes
// don't have.
//
// Every method honors its context and returns within a bounded time, even if the node is down. Errors are either a
// *[RejectedError] or *[NotReadyError], or match [ErrNotFound], [ErrUnavailable] or [ErrUnsupported]. If the node is on
// the wrong network, every method returns a *NotReadyError of kind [WrongNetwork].
type Backend interface {
	// Ready returns nil if the node is synced and on the expected network. Otherwise, it returns a *NotReadyError
	// describing the problem.
	Ready(ctx context.Context) error

	// Tip returns the last block of the best chain.
	Tip(ctx context.Context) (BlockID, error)

	// BlockHashAt returns the hash of the block at the given height in the best chain, or ErrNotFound if the chain
	// isn't that long.
	BlockHashAt(ctx context.Context, height int32) (chainhash.Hash, error)

	// Header returns the header with the given hash, or ErrNotFound if the node doesn't know it.
	Header(ctx context.Context, hash chainhash.Hash) (wire.BlockHeader, error)

	// Block returns the block with the given hash, or ErrNotFound if the node doesn't know it. The caller must not
	// modify the block.
	Block(ctx context.Context, hash chainhash.Hash) (*wire.MsgBlock, error)

	// Output returns a UTXO in the best chain. It returns ErrNotFound if the output doesn't exist, is unconfirmed or
	// was spent in a block. An output that's only spent in the mempool is still returned.
	Output(ctx context.Context, op wire.OutPoint) (Output, error)

	// Submit sends a transaction to the node for relay. It is idempotent: it also returns nil if the transaction is
	// already in the node's mempool or chain. If the node rejects the transaction, the error is a *RejectedError.
	Submit(ctx context.Context, tx *wire.MsgTx) error

	// Test returns what Submit would return, without relaying the transaction.
	Test(ctx context.Context, tx *wire.MsgTx) error

	// FeeRate estimates the fee rate for confirmation within target blocks (1 to 1008). It returns ErrNotFound if the
	// node doesn't have an estimate yet, and ErrUnsupported for btcd, which doesn't implement estimatesmartfee.
	FeeRate(ctx context.Context, target int) (bitcoin.SatPerKWU, error)
}

// RelayPolicy describes the current requirements of a node's mempool.
type RelayPolicy struct {
	// EnforcesTRUC is true if the node relays version 3 transactions and enforces their limits (BIP 431).
	EnforcesTRUC bool

	// FeeRate is the estimate for the confirmation target, raised to the mempool minimum if necessary. It's 0 if the
	// node has no estimate and its mempool accepts bitcoin.MinFeeRate.
	FeeRate bitcoin.SatPerKWU

	// HasNoPeers is true if the node reports that it has no peers to relay to. btcd doesn't report this.
	HasNoPeers bool
}

// Relayer is a Backend that reports its node's mempool policy.
type Relayer interface {
	// RelayPolicy returns the node's policy, with an estimate for confirmation within target blocks (1 to 25).
	RelayPolicy(ctx context.Context, target int) (RelayPolicy, error)
}

// A Notifier is a Backend that signals when its tip changes.
type Notifier interface {
	// Subscribe returns a channel that receives a value soon after the tip changes. Multiple changes may be coalesced
	// into one value, so a slow receiver never blocks the backend. Call stop to unsubscribe.
	Subscribe() (changed <-chan struct{}, stop func())
}
