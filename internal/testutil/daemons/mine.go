package daemons

import (
	"bytes"
	"encoding/hex"
	"errors"
	"time"

	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// Reward is what each block from Fund pays, in satoshis. The regtest subsidy is higher for the first 900 blocks.
const Reward = 100_000_000

// MineTo adds n blocks containing only a coinbase that pays sat to an address, and doesn't wait for the members. It
// builds the blocks itself, because btcd's own miner has a fixed address.
func (f *Federation) MineTo(address string, sat int64, n int) {
	t, b := f.T, f.Node
	t.Helper()
	script, err := bitcoin.ParseAddress(bitcoin.Regtest, address)
	if err != nil {
		t.Fatal(err)
	}
	for range n {
		var tip struct {
			Blocks        int64
			BestBlockHash string
		}
		if err := b.Call(t.Context(), &tip, "getblockchaininfo"); err != nil {
			t.Fatal(err)
		}
		parent := b.Block(t, tip.BestBlockHash).Header
		height, _ := txscript.NewScriptBuilder().AddInt64(tip.Blocks + 1).AddInt64(0).Script() // BIP 34; it is short
		coinbase := wire.NewMsgTx(2)
		coinbase.AddTxIn(wire.NewTxIn(&wire.OutPoint{Index: wire.MaxPrevOutIndex}, height, nil))
		coinbase.AddTxOut(wire.NewTxOut(sat, script))
		block := wire.MsgBlock{Transactions: []*wire.MsgTx{coinbase}, Header: wire.BlockHeader{
			Version: 4, PrevBlock: parent.BlockHash(), MerkleRoot: coinbase.TxHash(), Bits: parent.Bits,
			Timestamp: parent.Timestamp.Add(time.Second),
		}}
		for hash := block.BlockHash(); hash[len(hash)-1] >= 0x7f; hash = block.BlockHash() { // regtest's target
			block.Header.Nonce++
		}
		var raw bytes.Buffer
		var refusal string
		err := errors.Join(block.Serialize(&raw),
			b.Call(t.Context(), &refusal, "submitblock", hex.EncodeToString(raw.Bytes())))
		if err != nil || refusal != "" {
			t.Fatalf("submit block %d: %s %v", tip.Blocks+1, refusal, err)
		}
	}
}
