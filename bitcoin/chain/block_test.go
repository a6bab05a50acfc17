package chain

import (
	"errors"
	"testing"

	"github.com/btcsuite/btcd/blockchain"
	"github.com/btcsuite/btcd/btcutil/v2"
	"github.com/btcsuite/btcd/chaincfg/v2"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"
	"pgregory.net/rapid"

	_ "github.com/frostfed/frostfed/internal/testutil/fixed"
)

// blockOf returns a block with n distinct transactions, a valid Merkle root and proof of work.
func blockOf(n int) *wire.MsgBlock {
	block := &wire.MsgBlock{Header: wire.BlockHeader{Bits: 0x207fffff}}
	for i := range n {
		tx := wire.NewMsgTx(2)
		in := &wire.TxIn{Sequence: uint32(i)}
		if i == 0 {
			in.PreviousOutPoint.Index = wire.MaxPrevOutIndex
		}
		tx.AddTxIn(in)
		tx.AddTxOut(wire.NewTxOut(int64(i), []byte{0x51}))
		block.Transactions = append(block.Transactions, tx)
	}
	return seal(block)
}

func seal(block *wire.MsgBlock) *wire.MsgBlock {
	block.Header.MerkleRoot = blockchain.CalcMerkleRoot(btcutil.NewBlock(block).Transactions(), false)
	for checkHeader(block.BlockHash(), &block.Header) != nil {
		block.Header.Nonce++
	}
	return block
}

// TestCheckBlockProperty checks that a block with btcd's Merkle root passes, and that it fails after any change to its
// transactions. This includes the change that preserves the Merkle root (CVE-2012-2459).
func TestCheckBlockProperty(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(1, 40).Draw(t, "transactions")
		block := blockOf(n)
		hash := block.BlockHash()
		if err := CheckBlock(hash, block); err != nil {
			t.Fatalf("CheckBlock of a valid block = %v, want nil", err)
		}

		i := rapid.IntRange(0, n-1).Draw(t, "one")
		j := rapid.IntRange(0, n-1).Draw(t, "other")
		txs := block.Transactions
		switch rapid.IntRange(0, 5).Draw(t, "change") {
		case 0:
			txs[i].TxOut[0].Value++
		case 1:
			block.Transactions = append(txs[:i:i], txs[i+1:]...)
		case 2:
			if i == j {
				t.Skip("nothing swapped")
			}
			txs[i], txs[j] = txs[j], txs[i]
		case 3:
			txs[i].TxIn[0].Witness = wire.TxWitness{{1}}
		case 4: // repeat the last 2^k transactions where the tree does so itself
			k := 1
			for n%(2*k) == 0 {
				k *= 2
			}
			if n == 1 || k >= n {
				t.Skip("a full tree has no twin")
			}
			block.Transactions = append(txs[:n:n], txs[n-k:]...)
			if blockchain.CalcMerkleRoot(btcutil.NewBlock(block).Transactions(), false) != block.Header.MerkleRoot {
				t.Fatal("the modified block does not reproduce the attack")
			}
		case 5:
			hash[rapid.IntRange(0, 31).Draw(t, "byte")] ^= 1
		}

		if err := CheckBlock(hash, block); !errors.Is(err, ErrCorrupt) || !errors.Is(err, ErrUnavailable) {
			t.Fatalf("CheckBlock of a changed block = %v, want ErrCorrupt", err)
		}
	})
}

func TestCheckBlockKnownCases(t *testing.T) {
	for _, params := range []*chaincfg.Params{
		&chaincfg.MainNetParams, &chaincfg.TestNet4Params, &chaincfg.SigNetParams, &chaincfg.RegressionNetParams,
	} {
		if err := CheckBlock(*params.GenesisHash, params.GenesisBlock); err != nil {
			t.Errorf("CheckBlock of the genesis block of %s = %v, want nil", params.Name, err)
		}
	}
	empty := &wire.MsgBlock{Header: blockOf(1).Header}
	if err := CheckBlock(empty.BlockHash(), empty); !errors.Is(err, ErrCorrupt) {
		t.Errorf("CheckBlock without transactions = %v, want ErrCorrupt", err)
	}
	headless := blockOf(3)
	headless.Transactions = headless.Transactions[1:]
	seal(headless)
	if err := CheckBlock(headless.BlockHash(), headless); !errors.Is(err, ErrCorrupt) {
		t.Errorf("CheckBlock without a coinbase = %v, want ErrCorrupt", err)
	}
	lazy := blockOf(1)
	lazy.Header.Bits = 0x1d00ffff
	if err := CheckBlock(lazy.BlockHash(), lazy); !errors.Is(err, ErrCorrupt) {
		t.Errorf("CheckBlock with a false target = %v, want ErrCorrupt", err)
	}
	if root, mutated := merkleRoot([]chainhash.Hash{{1}}); root != (chainhash.Hash{1}) || mutated {
		t.Errorf("merkleRoot of one leaf = %v, %v; want the leaf, not mutated", root, mutated)
	}
}

func TestBlockWithImpossibleAmountsIsRefused(t *testing.T) {
	const all = 21e14
	for _, test := range []struct {
		values []int64
		valid  bool
	}{{[]int64{0, all}, true}, {[]int64{-1}, false}, {[]int64{all, 1}, false}, {[]int64{1, 1<<63 - 1}, false}} {
		for i := range 3 {
			block := blockOf(3)
			block.Transactions[i].TxOut = nil
			for _, value := range test.values {
				block.Transactions[i].AddTxOut(wire.NewTxOut(value, nil))
			}
			seal(block)
			if err := CheckBlock(block.BlockHash(), block); (err == nil) != test.valid {
				t.Errorf("%v sat in transaction %d: %v, want valid = %v", test.values, i, err, test.valid)
			}
		}
	}
}
