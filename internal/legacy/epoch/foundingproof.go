package epoch

import (
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// NewFoundingProof proves that the founding with that descriptor is in block, at height,
// as the transaction txid. It needs no Transition: all that a founding spends are the
// founders' deposits, in order. Errors are ErrInclusion, ErrProof and those of Build.
func NewFoundingProof(founding *Epoch, block *wire.MsgBlock, height bitcoin.Height, txid chainhash.Hash) (*Proof, error) {
	i := slices.IndexFunc(block.Transactions, func(tx *wire.MsgTx) bool { return tx.TxHash() == txid })
	if i < 0 {
		return nil, fmt.Errorf("%w: block %d does not hold %v", ErrInclusion, height, txid)
	}
	tx := block.Transactions[i]
	joiners := founding.joiners()
	if founding.Number != 0 || len(tx.TxIn) != len(joiners) {
		return nil, fmt.Errorf("%w: %v does not found epoch %d", ErrProof, txid, founding.Number)
	}
	p := Proposal{Next: founding}
	for k, j := range joiners {
		p.Deposits = append(p.Deposits, Deposit{founding.Members[j].Bond, tx.TxIn[k].PreviousOutPoint})
	}
	t, _, err := assemble(nil, p)
	if err != nil {
		return nil, err
	}
	if err := t.setPot(bitcoin.Sat(tx.TxOut[0].Value)); err != nil {
		return nil, err
	}
	if t.Spend.TxID() != txid {
		return nil, fmt.Errorf("%w: %v is another transaction", ErrProof, txid)
	}
	return NewProof(t, block, height, nil)
}
