package chainstate

import (
	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/protocols/module"
)

// A Block is the part of a Bitcoin block that's relevant to the federation.
type Block struct {
	Height bitcoin.Height
	Hash   chainhash.Hash

	// Time is the block header's timestamp in Unix seconds. It's chosen by miners and can go backward.
	Time int64

	// Txs lists the transactions that spend or create a tracked output, in block order.
	Txs []Tx
}

// A Tx is the part of a transaction that's relevant to the federation.
type Tx struct {
	ID       chainhash.Hash
	Coinbase bool

	// Spends and Creates only include tracked outputs, sorted by outpoint. Each output appears as it was right after
	// this transaction, so an output in Creates is unspent even if a later transaction in the same block spends it.
	Spends, Creates []Output
}

// An Observer is a module that follows the tracked outputs. Its three methods cover every change to the UTXO set.
//
// By the time a method is called, the state already reflects the change. Methods may call [Module.WatchScript] and
// similar functions, which take effect from the next block. They must not modify their arguments. The Env belongs to
// the chain module, so observers may only use it for Emit and Committee.
type Observer interface {
	// Connected is called for each new tip, even if the block has no relevant transactions. A single log entry can
	// connect many blocks.
	Connected(env module.Env, b *Block)

	// Disconnected is called for each block removed by a reorg, newest first. The block includes any outputs that were
	// imported from it.
	Disconnected(env module.Env, b *Block)

	// Imported is called when the state starts tracking a UTXO from an earlier block (spec chain-4).
	Imported(env module.Env, output Output)
}

// AddObserver registers an observer. Observers are called in the order they were added, or in reverse for Disconnected.
// All members must add the same observers before the log starts.
func (m *Module) AddObserver(observer Observer) { m.observers = append(m.observers, observer) }
