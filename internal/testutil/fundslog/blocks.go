package fundslog

import (
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
)

// An Output belongs to the federation.
type Output struct {
	wire.OutPoint
	Value bitcoin.Sat
	*chainstate.Watch
}

// A Tx lists the federation's outputs that a transaction spends and creates. It must not be modified.
type Tx struct {
	ID      chainhash.Hash
	Spends  []wire.OutPoint
	Creates []Output

	// IsCoinbase may only be set on the first transaction of a block.
	IsCoinbase bool
}

// Deposit returns a third party's payment. Its txid is derived from name.
func Deposit(name string, to *chainstate.Watch, value bitcoin.Sat) *Tx {
	id := chainhash.HashH([]byte(name))
	return &Tx{ID: id, Creates: []Output{{OutPoint: wire.OutPoint{Hash: id}, Value: value, Watch: to}}}
}

// Theft returns a transaction that spends an output without the log's knowledge.
func Theft(output wire.OutPoint) *Tx {
	return &Tx{ID: chainhash.HashH([]byte(output.String())), Spends: []wire.OutPoint{output}}
}

// Signed returns the transaction of an attempt whose payees are third parties.
func Signed(a wallet.Attempt) *Tx {
	tx := &Tx{ID: a.Tx.TxHash()}
	for _, in := range a.Tx.TxIn {
		tx.Spends = append(tx.Spends, in.PreviousOutPoint)
	}
	for i, out := range a.Tx.TxOut {
		for _, change := range a.Change {
			if slices.Equal(out.PkScript, change.Script) {
				at := wire.OutPoint{Hash: tx.ID, Index: uint32(i)}
				tx.Creates = append(tx.Creates, Output{OutPoint: at, Value: bitcoin.Sat(out.Value), Watch: &change})
			}
		}
	}
	return tx
}

// A MinedTx is a transaction in a block.
type MinedTx struct {
	*Tx
	Height bitcoin.Height
}

// Blocks is a model of Bitcoin's best chain. It shares no code with the chain module, so tests can compare the two.
type Blocks struct {
	Tip, MaxHeight bitcoin.Height
	Txs            []MinedTx // oldest first
}

// Depth returns the number of confirmations of the block at height.
func (b *Blocks) Depth(height bitcoin.Height) int { return int(b.Tip-height) + 1 }

// Find returns the transaction with the given ID, if it's in a block.
func (b *Blocks) Find(id chainhash.Hash) (MinedTx, bool) {
	for _, tx := range b.Txs {
		if tx.ID == id {
			return tx, true
		}
	}
	return MinedTx{}, false
}

// Spender returns the transaction that spends an output, if one is in a block.
func (b *Blocks) Spender(output wire.OutPoint) (MinedTx, bool) {
	for _, tx := range b.Txs {
		if slices.Contains(tx.Spends, output) {
			return tx, true
		}
	}
	return MinedTx{}, false
}

// AreUnspent reports whether all the outputs are confirmed and unspent.
func (b *Blocks) AreUnspent(outputs ...wire.OutPoint) bool {
	return !slices.ContainsFunc(outputs, func(output wire.OutPoint) bool {
		_, exists := b.Find(output.Hash)
		_, isSpent := b.Spender(output)
		return !exists || isSpent
	})
}

// CanMine reports whether tx is valid in the next block.
func (b *Blocks) CanMine(tx *Tx) bool {
	_, isMined := b.Find(tx.ID)
	return !isMined && b.AreUnspent(tx.Spends...)
}

// Outputs returns all confirmed outputs, spent or not, oldest first.
func (b *Blocks) Outputs() []Output {
	var outputs []Output
	for _, tx := range b.Txs {
		outputs = append(outputs, tx.Creates...)
	}
	return outputs
}

// UTXOs returns the unspent outputs, oldest first.
func (b *Blocks) UTXOs() []Output {
	return slices.DeleteFunc(b.Outputs(), func(o Output) bool { return !b.AreUnspent(o.OutPoint) })
}

// IsDeep reports whether a confirmed output has the 6 confirmations that a deposit needs (spec wallet-3).
func (b *Blocks) IsDeep(o Output) bool {
	tx, _ := b.Find(o.Hash)
	return b.Depth(tx.Height) >= 6
}

// Removable returns the heights of the blocks that have transactions and were never 100 deep, newest first.
func (b *Blocks) Removable() []bitcoin.Height {
	var heights []bitcoin.Height
	for _, tx := range slices.Backward(b.Txs) {
		if tx.Height+99 > b.MaxHeight {
			heights = append(heights, tx.Height)
		}
	}
	return slices.Compact(heights)
}
