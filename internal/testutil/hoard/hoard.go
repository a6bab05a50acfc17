// Package hoard lets random tests confirm any transaction that was ever signed (spec wallet-1). Left alone, a market
// only mines a payment's newest attempt.
package hoard

import (
	"math/rand/v2"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/sim/market"
)

// A Hoard is a miner that keeps every transaction it sees.
type Hoard struct {
	market *market.Market
	random *rand.Rand

	txs    []*wire.MsgTx
	isKept map[chainhash.Hash]bool

	// replaced lists the transactions that conflict with a later one. spenders has each output's latest spender.
	replaced []*wire.MsgTx
	spenders map[wire.OutPoint]*wire.MsgTx
}

// New returns a Hoard that keeps whatever is sent to the nodes, even if they reject it.
func New(m *market.Market, random *rand.Rand, nodes ...*market.Node) *Hoard {
	h := &Hoard{
		market:   m,
		random:   random,
		isKept:   make(map[chainhash.Hash]bool),
		spenders: make(map[wire.OutPoint]*wire.MsgTx),
	}
	for _, node := range nodes {
		node.OnSubmit = func(tx *wire.MsgTx, _ error) { h.Keep(tx) }
	}
	return h
}

// Keep adds transactions, unless the hoard already has them.
func (h *Hoard) Keep(txs ...*wire.MsgTx) {
	for _, tx := range txs {
		if txid := tx.TxHash(); !h.isKept[txid] {
			h.isKept[txid] = true
			h.add(tx)
		}
	}
}

func (h *Hoard) add(tx *wire.MsgTx) {
	h.txs = append(h.txs, tx)
	for _, in := range tx.TxIn {
		if earlier := h.spenders[in.PreviousOutPoint]; earlier != nil && !slices.Contains(h.replaced, earlier) {
			h.replaced = append(h.replaced, earlier)
		}
		h.spenders[in.PreviousOutPoint] = tx
	}
}

// Mine replaces up to depth blocks, and mines one of the transactions in the first new block. It usually picks one that
// has been replaced, since a uniform choice almost never does. It reports whether it found a valid one.
func (h *Hoard) Mine(depth int) bool {
	if h.random.IntN(4) > 0 {
		isMined := func(tx *wire.MsgTx) bool { return h.market.Depth(tx.TxHash()) > 0 }
		losers := slices.DeleteFunc(slices.Clone(h.replaced), isMined)
		for shallow := range depth + 1 {
			if h.mineOneOf(losers, shallow) {
				return true
			}
		}
	}
	return h.mineOneOf(h.txs, depth)
}

func (h *Hoard) mineOneOf(txs []*wire.MsgTx, depth int) bool {
	for _, i := range h.random.Perm(len(txs)) {
		// The reorganization fails, and changes nothing, if the transaction is invalid at that height.
		if h.market.Reorg(depth, txs[i]) == nil {
			return true
		}
	}
	return false
}
