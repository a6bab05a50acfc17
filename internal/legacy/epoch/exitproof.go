package epoch

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
)

// commitmentHeader begins the output of a coinbase that commits to the witnesses of its
// block (BIP 141): OP_RETURN, a push of 36 bytes, and a tag of four.
var commitmentHeader = []byte{0x6a, 0x24, 0xaa, 0x21, 0xa9, 0xed}

// ExitProof shows that a bond was taken by script, and so by its owner. The owner's
// signature covers the values and scripts of all coins that its transaction spends, and
// most nodes cannot tell those of coins that are spent. So it is not checked here: the
// proof shows that the block commits to the transaction with its witnesses, and blocks
// hold no signature that is wrong.
type ExitProof struct {
	Tx            []byte // with witnesses
	Inclusion     Inclusion
	WitnessBranch [][32]byte // siblings in the tree of transactions with witnesses
	Reserved      [32]byte   // witness of the coinbase, of which no use is made yet
}

// NewExitProof finds the transaction of block, at height, that spends bond. Errors are
// ErrInclusion.
func NewExitProof(block *wire.MsgBlock, height bitcoin.Height, bond wire.OutPoint) (*ExitProof, error) {
	leaves := make([][32]byte, len(block.Transactions)) // that of the coinbase is 0
	index := 0
	for i, tx := range block.Transactions[1:] {
		leaves[i+1] = tx.WitnessHash()
		if slices.ContainsFunc(tx.TxIn, func(in *wire.TxIn) bool { return in.PreviousOutPoint == bond }) {
			index = i + 1
		}
	}
	reserved := block.Transactions[0].TxIn[0].Witness
	if index == 0 || len(reserved) != 1 || len(reserved[0]) != 32 {
		return nil, fmt.Errorf("%w: no exit of %v in block %v", ErrInclusion, bond, block.BlockHash())
	}
	tx := block.Transactions[index]
	inclusion, err := NewInclusion(block, height, tx.TxHash())
	if err != nil {
		return nil, err
	}
	var raw bytes.Buffer
	_ = tx.Serialize(&raw) // a bytes.Buffer does not fail
	return &ExitProof{Tx: raw.Bytes(), Inclusion: *inclusion, WitnessBranch: branch(leaves, index), Reserved: [32]byte(reserved[0])}, nil
}

// check verifies that the bond was spent by its only script, in the best chain.
// Errors are ErrProof and ErrInclusion.
func (p *ExitProof) check(at wire.OutPoint, bond Output, depth uint16, headers Headers) error {
	// First that the block commits to these bytes. A transaction that a block holds takes no more memory than it
	// took every node, but a stranger's may promise a million inputs.
	if _, err := p.Inclusion.block(depth, headers); err != nil {
		return err
	}
	witnesses, ok := climb(chainhash.DoubleHashH(p.Tx), p.Inclusion.Index, p.WitnessBranch)
	want := parent(witnesses, p.Reserved)
	if !ok || len(p.WitnessBranch) != len(p.Inclusion.Branch) || !bytes.Equal(witnessCommitment(p.Inclusion.Coinbase), want[:]) {
		return fmt.Errorf("%w: block %d does not commit to the exit from %v", ErrInclusion, p.Inclusion.Height, at)
	}
	tx := new(wire.MsgTx)
	if err := tx.Deserialize(bytes.NewReader(p.Tx)); err != nil {
		return fmt.Errorf("%w: exit from %v: %w", ErrProof, at, err)
	}
	txid := tx.TxHash()
	i := slices.IndexFunc(tx.TxIn, func(in *wire.TxIn) bool { return in.PreviousOutPoint == at })
	if i < 0 {
		return fmt.Errorf("%w: %v does not spend %v", ErrProof, txid, at)
	}
	in := tx.TxIn[i]
	// A key path has one element, beside an annex.
	if len(in.Witness) < 3 || !bytes.Equal(in.Witness[1], bond.Leaf) || !bytes.Equal(in.Witness[2], bond.Control) {
		return fmt.Errorf("%w: %v does not spend %v by script", ErrProof, txid, at)
	}
	// Whether consensus wanted the bond to be Delay blocks old (BIP 68). It takes the version for unsigned.
	if uint32(tx.Version) < 2 || in.Sequence&(wire.SequenceLockTimeDisabled|wire.SequenceLockTimeIsSeconds) != 0 || in.Sequence&wire.SequenceLockTimeMask < uint32(bond.Delay) {
		return fmt.Errorf("%w: %v takes %v too early", ErrProof, txid, at)
	}
	return p.Inclusion.check(txid, depth, headers)
}

// witnessCommitment finds what a coinbase of the best chain commits to; the last one counts.
func witnessCommitment(coinbase []byte) []byte {
	tx := new(wire.MsgTx)
	if err := tx.DeserializeNoWitness(bytes.NewReader(coinbase)); err != nil {
		return nil
	}
	for _, out := range slices.Backward(tx.TxOut) {
		if commitment, ok := bytes.CutPrefix(out.PkScript, commitmentHeader); ok && len(commitment) >= 32 {
			return commitment[:32]
		}
	}
	return nil
}

func (p *ExitProof) form(c *codec.Codec) {
	codec.Bytes(c, 3, &p.Tx)
	p.Inclusion.form(c)
	codec.List(c, 1, &p.WitnessBranch, func(h *[32]byte) { c.Fixed(h[:]) })
	c.Fixed(p.Reserved[:])
}
