package epoch

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
)

// ErrInclusion means that a transaction is not shown to be in the best chain, deep
// enough. It may be there all the same, or come to be.
var ErrInclusion = errors.New("not in the chain")

// Headers returns the header of the best chain at a height, and false if the chain
// is shorter or the header is not known.
type Headers func(bitcoin.Height) (wire.BlockHeader, bool)

// Inclusion shows that a block holds a transaction. The coinbase is there for its
// branch, which has the length that every branch of the block must have: one that
// is longer ends in a 64-byte transaction which was taken for an inner node.
type Inclusion struct {
	Height         bitcoin.Height
	Index          uint32     // of the transaction in the block
	Branch         [][32]byte // siblings, from the leaf up
	Coinbase       []byte     // without witness
	CoinbaseBranch [][32]byte
}

// NewInclusion proves that block, at height, holds the transaction. It returns
// ErrInclusion if it does not.
func NewInclusion(block *wire.MsgBlock, height bitcoin.Height, txid chainhash.Hash) (*Inclusion, error) {
	leaves := make([][32]byte, len(block.Transactions))
	index := -1
	for i, tx := range block.Transactions {
		leaves[i] = tx.TxHash()
		if leaves[i] == txid {
			index = i
		}
	}
	if index < 0 {
		return nil, fmt.Errorf("%w: %v is not in block %v", ErrInclusion, txid, block.BlockHash())
	}
	var coinbase bytes.Buffer
	_ = block.Transactions[0].SerializeNoWitness(&coinbase) // a bytes.Buffer does not fail
	return &Inclusion{
		Height: height, Index: uint32(index), Branch: branch(leaves, index),
		Coinbase: coinbase.Bytes(), CoinbaseBranch: branch(leaves, 0),
	}, nil
}

// branch lists the siblings on the way from leaf i to the root. An odd level
// repeats its last node.
func branch(level [][32]byte, i int) [][32]byte {
	var out [][32]byte
	for len(level) > 1 {
		if len(level)%2 == 1 {
			level = append(level, level[len(level)-1])
		}
		out = append(out, level[i^1])
		up := make([][32]byte, len(level)/2)
		for j := range up {
			up[j] = parent(level[2*j], level[2*j+1])
		}
		level, i = up, i/2
	}
	return out
}

func parent(left, right [32]byte) [32]byte {
	return chainhash.DoubleHashH(append(left[:], right[:]...))
}

// block returns the root of the block at the height, below which the best chain must go on to depth confirmations.
// Errors are ErrInclusion.
func (p *Inclusion) block(depth uint16, headers Headers) (root chainhash.Hash, err error) {
	header, ok := headers(p.Height)
	if !ok {
		return root, fmt.Errorf("%w: no block at height %d", ErrInclusion, p.Height)
	}
	if _, ok := headers(p.Height + bitcoin.Height(depth) - 1); !ok || depth == 0 {
		return root, fmt.Errorf("%w: fewer than %d confirmations at height %d", ErrInclusion, depth, p.Height)
	}
	if !isCoinbase(p.Coinbase) || len(p.CoinbaseBranch) != len(p.Branch) {
		return root, fmt.Errorf("%w: branches of different depth", ErrInclusion)
	}
	if root, ok = climb(chainhash.DoubleHashH(p.Coinbase), 0, p.CoinbaseBranch); !ok || root != header.MerkleRoot {
		return root, fmt.Errorf("%w: branch of the coinbase does not end in block %v", ErrInclusion, header.BlockHash())
	}
	return root, nil
}

// check verifies that the block holds the transaction. Errors are those of block.
func (p *Inclusion) check(txid chainhash.Hash, depth uint16, headers Headers) error {
	root, err := p.block(depth, headers)
	if err != nil {
		return err
	}
	if got, ok := climb(txid, p.Index, p.Branch); !ok || got != root {
		return fmt.Errorf("%w: branch of %v does not end in block %d", ErrInclusion, txid, p.Height)
	}
	return nil
}

// climb computes the root above a leaf. Each transaction has one position and one
// branch: an index with bits to spare, and a right node that repeats its left
// sibling (CVE-2012-2459), are refused.
func climb(node [32]byte, index uint32, branch [][32]byte) (chainhash.Hash, bool) {
	for _, sibling := range branch {
		switch {
		case index&1 == 0:
			node = parent(node, sibling)
		case node == sibling:
			return chainhash.Hash{}, false
		default:
			node = parent(sibling, node)
		}
		index >>= 1
	}
	return node, index == 0
}

// isCoinbase recognizes the one input that spends nothing, in a serialization
// without witness: version, count 1, an outpoint of zeros and 0xffffffff. A leaf
// below a real coinbase of 64 bytes would have to hash to its first 32, of which 28
// are fixed; and an inner node, of 64 bytes, is never taken for a coinbase.
func isCoinbase(raw []byte) bool {
	null := append(append([]byte{1}, make([]byte, 32)...), 0xff, 0xff, 0xff, 0xff)
	return len(raw) > 4+len(null) && len(raw) != 64 && bytes.HasPrefix(raw[4:], null)
}

func (p *Inclusion) form(c *codec.Codec) {
	codec.Int(c, 4, &p.Height)
	codec.Int(c, 4, &p.Index)
	codec.List(c, 1, &p.Branch, func(h *[32]byte) { c.Fixed(h[:]) })
	if c.Reading() {
		p.CoinbaseBranch = make([][32]byte, len(p.Branch))
	}
	for i := range p.CoinbaseBranch {
		c.Fixed(p.CoinbaseBranch[i][:])
	}
	codec.Bytes(c, 3, &p.Coinbase)
}
