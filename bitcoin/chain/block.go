package chain

import (
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/blockchain"
	"github.com/btcsuite/btcd/btcutil/v2"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"
)

// ErrCorrupt means that a block's content does not match its hash. It matches [ErrUnavailable], because a later request
// may return the correct block.
var ErrCorrupt = fmt.Errorf("block does not match its hash: %w", ErrUnavailable)

// CheckBlock verifies that block is exactly the block with the given hash, so that neither a backend nor the connection
// to it can alter a block's transactions. It checks that:
//
//   - the header has that hash, and the hash meets the header's target;
//   - the transactions match the header's Merkle root;
//   - the witnesses match the commitment in the coinbase;
//   - no transaction pays a negative amount or more than 21 million BTC.
//
// It does not check the target against the difficulty rule, which [Verified] does. It does not validate inputs or
// scripts, which is left to the node. Errors match [ErrCorrupt].
func CheckBlock(hash chainhash.Hash, block *wire.MsgBlock) error {
	if err := checkTransactions(hash, block); err != nil {
		return fmt.Errorf("block %v: %w: %w", hash, ErrCorrupt, err)
	}
	if err := blockchain.ValidateWitnessCommitment(btcutil.NewBlock(block)); err != nil {
		return fmt.Errorf("block %v: %w: its witnesses: %w", hash, ErrCorrupt, err)
	}
	return nil
}

// checkTransactions performs the checks of CheckBlock, except for the witness commitment.
func checkTransactions(hash chainhash.Hash, block *wire.MsgBlock) error {
	if err := checkHeader(hash, &block.Header); err != nil {
		return err
	}
	// An attacker could present the inner nodes of one level of the Merkle tree as 64-byte transactions, and so hide
	// the real transactions. The first of them would have to be a coinbase, whose input begins with 32 zero bytes.
	// Finding such a node takes about 2^200 hashes.
	if len(block.Transactions) == 0 || !blockchain.IsCoinBaseTx(block.Transactions[0]) {
		return errors.New("its first transaction is not a coinbase")
	}

	leaves := make([]chainhash.Hash, len(block.Transactions))
	for i, tx := range block.Transactions {
		leaves[i] = tx.TxHash()
		if !amountsInRange(tx) {
			return fmt.Errorf("transaction %v pays a negative amount or more than 21 million BTC", leaves[i])
		}
	}

	root, mutated := merkleRoot(leaves)
	if root != block.Header.MerkleRoot {
		return errors.New("its transactions have another Merkle root")
	}
	if mutated {
		return errors.New("it repeats transactions at its end") // CVE-2012-2459
	}
	return nil
}

// amountsInRange reports whether all outputs of tx and their sum are between 0 and 21 million BTC. The check keeps
// callers' sums from overflowing on a block that has proof of work but is invalid.
func amountsInRange(tx *wire.MsgTx) bool {
	left := int64(btcutil.MaxSatoshi)
	for _, out := range tx.TxOut {
		if out.Value < 0 || out.Value > left {
			return false
		}
		left -= out.Value
	}
	return true
}

// checkHeader checks that the header has the given hash, and that the hash meets the target in the header.
func checkHeader(hash chainhash.Hash, header *wire.BlockHeader) error {
	if header.BlockHash() != hash {
		return errors.New("its header has another hash")
	}
	if target := blockchain.CompactToBig(header.Bits); blockchain.HashToBig(&hash).Cmp(target) > 0 {
		return errors.New("its header lacks the work that it claims")
	}
	return nil
}

// merkleRoot computes the Merkle root of the leaves in level, and overwrites that slice. mutated is true if two sibling
// nodes are equal. A shorter list of leaves then has the same root (CVE-2012-2459).
func merkleRoot(level []chainhash.Hash) (root chainhash.Hash, mutated bool) {
	for len(level) > 1 {
		next := level[:0]
		for i := 0; i < len(level); i += 2 {
			left := level[i]
			right := left // a level of odd length repeats its last node
			if i+1 < len(level) {
				right = level[i+1]
				mutated = mutated || left == right
			}
			next = append(next, chainhash.DoubleHashH(append(left[:], right[:]...)))
		}
		level = next
	}
	return level[0], mutated
}
