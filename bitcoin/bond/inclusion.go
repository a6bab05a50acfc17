package bond

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
)

// ErrInclusion means a transaction couldn't be shown to be deep enough in the best chain.
var ErrInclusion = errors.New("transaction is not in the best chain")

// commitmentPrefix is the start of the coinbase output that commits to a block's witnesses (BIP 141).
var commitmentPrefix = []byte{0x6a, 0x24, 0xaa, 0x21, 0xa9, 0xed}

// Headers returns the best chain's header at the given height, or false if the chain is shorter than that.
type Headers func(bitcoin.Height) (wire.BlockHeader, bool)

// An Inclusion proves that a block contains a transaction, including its witnesses. One Merkle branch leads from the
// transaction to the witness commitment in the coinbase, and another from the coinbase to the header.
type Inclusion struct {
	Height bitcoin.Height

	// Tx is the transaction with its witnesses, and Index is its position in the block.
	Tx    []byte
	Index uint32

	// Coinbase is the block's first transaction without its witness, and Reserved is that witness.
	Coinbase []byte
	Reserved [32]byte

	// Branch and CoinbaseBranch contain the sibling hashes from the leaf upward. They must be the same length, because
	// a longer branch could pass off part of a 64-byte transaction as a leaf (CVE-2017-12842).
	Branch, CoinbaseBranch [][32]byte
}

// NewInclusion returns a proof for the transaction in block that spends the given output. Errors wrap [ErrInclusion].
func NewInclusion(block *wire.MsgBlock, height bitcoin.Height, spent wire.OutPoint) (*Inclusion, error) {
	index := slices.IndexFunc(block.Transactions, func(tx *wire.MsgTx) bool { return inputOf(tx, spent) != nil })
	if index < 1 { // index 0 is the coinbase, which doesn't spend anything
		return nil, fmt.Errorf("%w: block %d does not spend %v", ErrInclusion, height, spent)
	}
	coinbase := block.Transactions[0]
	if len(coinbase.TxIn) != 1 || len(coinbase.TxIn[0].Witness) != 1 || len(coinbase.TxIn[0].Witness[0]) != 32 {
		return nil, fmt.Errorf("%w: block %d has no witnesses", ErrInclusion, height)
	}

	txids := make([][32]byte, len(block.Transactions))
	wtxids := make([][32]byte, len(block.Transactions))
	for i, tx := range block.Transactions {
		txids[i] = tx.TxHash()
		wtxids[i] = tx.WitnessHash()
	}
	wtxids[0] = [32]byte{} // BIP 141 defines the wtxid of the coinbase as zero

	var rawTx, rawCoinbase bytes.Buffer
	_ = block.Transactions[index].Serialize(&rawTx) // writes to a bytes.Buffer can't fail
	_ = coinbase.SerializeNoWitness(&rawCoinbase)
	return &Inclusion{
		Height:         height,
		Tx:             rawTx.Bytes(),
		Index:          uint32(index),
		Coinbase:       rawCoinbase.Bytes(),
		Reserved:       [32]byte(coinbase.TxIn[0].Witness[0]),
		Branch:         merkleBranch(wtxids, index),
		CoinbaseBranch: merkleBranch(txids, 0),
	}, nil
}

// verify returns the transaction if it's in the best chain with enough confirmations. It only parses bytes that the
// block commits to, because a forged transaction could claim to have millions of inputs.
func (p *Inclusion) verify(headers Headers) (*wire.MsgTx, error) {
	header, ok := headers(p.Height)
	_, isDeep := headers(p.Height + Confirmations - 1)
	if !ok || !isDeep {
		return nil, fmt.Errorf("%w: height %d has fewer than %d confirmations", ErrInclusion, p.Height, Confirmations)
	}

	// The header must commit to the coinbase.
	root, ok := merkleRoot(p.Coinbase, 0, p.CoinbaseBranch)
	if !ok || root != header.MerkleRoot || !isCoinbase(p.Coinbase) {
		return nil, fmt.Errorf("%w: proof is for a different block at height %d", ErrInclusion, p.Height)
	}

	// The coinbase must commit to the transaction and its witnesses.
	root, ok = merkleRoot(p.Tx, p.Index, p.Branch)
	commitment := merkleParent(root, p.Reserved)
	if !ok || len(p.Branch) != len(p.CoinbaseBranch) || !bytes.Equal(witnessCommitment(p.Coinbase), commitment[:]) {
		return nil, fmt.Errorf("%w: block %d does not commit to the transaction", ErrInclusion, p.Height)
	}

	tx := new(wire.MsgTx)
	if err := tx.Deserialize(bytes.NewReader(p.Tx)); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInclusion, err)
	}
	return tx, nil
}

func (p *Inclusion) layout(c *codec.Codec) {
	codec.Int(c, 4, &p.Height)
	codec.Int(c, 4, &p.Index)
	codec.Bytes(c, 3, &p.Tx)
	codec.Bytes(c, 3, &p.Coinbase)
	c.Fixed(p.Reserved[:])
	for _, branch := range []*[][32]byte{&p.Branch, &p.CoinbaseBranch} {
		codec.List(c, 1, branch, func(hash *[32]byte) { c.Fixed(hash[:]) })
	}
}

// inputOf returns the input that spends the given output, or nil.
func inputOf(tx *wire.MsgTx, spent wire.OutPoint) *wire.TxIn {
	return xslices.Find(tx.TxIn, func(in *wire.TxIn) bool { return in.PreviousOutPoint == spent })
}

// merkleBranch returns the siblings on the path from leaf i to the root. Odd-length levels repeat their last node.
func merkleBranch(level [][32]byte, i int) [][32]byte {
	var branch [][32]byte
	for len(level) > 1 {
		if len(level)%2 == 1 {
			level = append(level, level[len(level)-1])
		}
		branch = append(branch, level[i^1])

		parents := make([][32]byte, len(level)/2)
		for j := range parents {
			parents[j] = merkleParent(level[2*j], level[2*j+1])
		}
		level = parents
		i /= 2
	}
	return branch
}

// merkleRoot computes the Merkle root from a transaction and its branch. To give each transaction exactly one proof, it
// rejects an index with extra high bits and a right node that duplicates its left sibling (CVE-2012-2459).
func merkleRoot(tx []byte, index uint32, branch [][32]byte) (chainhash.Hash, bool) {
	node := [32]byte(chainhash.DoubleHashH(tx))
	for _, sibling := range branch {
		switch {
		case index&1 == 0:
			node = merkleParent(node, sibling)
		case node == sibling:
			return chainhash.Hash{}, false
		default:
			node = merkleParent(sibling, node)
		}
		index >>= 1
	}
	return node, index == 0
}

func merkleParent(left, right [32]byte) [32]byte {
	return chainhash.DoubleHashH(append(left[:], right[:]...))
}

// isCoinbase reports whether a transaction, serialized without witnesses, has a coinbase's single null input. It
// rejects 64-byte transactions, which could be inner nodes of the Merkle tree.
func isCoinbase(raw []byte) bool {
	const versionSize = 4
	// The input count, followed by the null outpoint: a zero hash and the maximum index.
	input := slices.Concat([]byte{1}, make([]byte, 32), []byte{0xff, 0xff, 0xff, 0xff})
	return len(raw) > versionSize && len(raw) != 64 && bytes.HasPrefix(raw[versionSize:], input)
}

// witnessCommitment returns a coinbase's witness commitment, or nil. If there are several, the last one counts.
func witnessCommitment(coinbase []byte) []byte {
	tx := new(wire.MsgTx)
	if err := tx.DeserializeNoWitness(bytes.NewReader(coinbase)); err != nil {
		return nil
	}
	for _, out := range slices.Backward(tx.TxOut) {
		if commitment, ok := bytes.CutPrefix(out.PkScript, commitmentPrefix); ok && len(commitment) >= 32 {
			return commitment[:32]
		}
	}
	return nil
}
