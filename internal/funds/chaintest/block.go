package chaintest

import (
	"time"

	"github.com/btcsuite/btcd/blockchain"
	"github.com/btcsuite/btcd/btcutil/v2"
	"github.com/btcsuite/btcd/chaincfg/v2"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/mining"
	"github.com/btcsuite/btcd/wire/v2"
)

// NextBlock returns a block containing a coinbase and txs, with valid commitments and enough proof of work for regtest.
// It ignores the other consensus rules, so a node may reject it.
func NextBlock(parent chainhash.Hash, height int32, txs ...*wire.MsgTx) *wire.MsgBlock {
	coinbase := wire.NewMsgTx(2)
	coinbase.AddTxIn(&wire.TxIn{PreviousOutPoint: wire.OutPoint{Index: wire.MaxPrevOutIndex}, Sequence: uint32(height)})
	coinbase.AddTxOut(wire.NewTxOut(0, Script()))

	block := &wire.MsgBlock{Transactions: append([]*wire.MsgTx{coinbase}, txs...)}
	all := btcutil.NewBlock(block).Transactions()
	mining.AddWitnessCommitment(all[0], all) // appends to the coinbase

	block.Header = wire.BlockHeader{
		PrevBlock:  parent,
		MerkleRoot: blockchain.CalcMerkleRoot(btcutil.NewBlock(block).Transactions(), false),
		Timestamp:  blockTime(height),
		Bits:       chaincfg.RegressionNetParams.PowLimitBits,
	}
	for !meetsTarget(block.BlockHash()) {
		block.Header.Nonce++
	}
	return block
}

func blockTime(height int32) time.Time { return time.Unix(1_700_000_000+600*int64(height), 0) }

// meetsTarget reports whether hash meets the regtest target.
func meetsTarget(hash chainhash.Hash) bool {
	return blockchain.HashToBig(&hash).Cmp(chaincfg.RegressionNetParams.PowLimit) <= 0
}
