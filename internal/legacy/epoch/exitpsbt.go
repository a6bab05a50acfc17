package epoch

import (
	"bytes"
	"fmt"

	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// PSBT writes x for the wallet that holds the owner's key, in binary (BIP 174 and
// 371): WITNESS_UTXO, TAP_INTERNAL_KEY, TAP_MERKLE_ROOT and TAP_LEAF_SCRIPT of its
// only input. Where the owner's key comes from is for the wallet to know, which has
// imported Output.Descriptor or holds the bare key.
func (x *Exit) PSBT() ([]byte, error) {
	packet, err := psbt.NewFromUnsignedTx(x.Tx)
	if err != nil {
		return nil, fmt.Errorf("write PSBT: %w", err)
	}
	in := &packet.Inputs[0]
	in.WitnessUtxo = &x.prevout
	in.TaprootInternalKey = x.output.InternalKey[:]
	root := txscript.NewBaseTapLeaf(x.output.Leaf).TapHash()
	in.TaprootMerkleRoot = root[:]
	in.TaprootLeafScript = []*psbt.TaprootTapLeafScript{{
		ControlBlock: x.output.Control, Script: x.output.Leaf, LeafVersion: txscript.BaseLeafVersion,
	}}
	var buf bytes.Buffer
	if err := packet.Serialize(&buf); err != nil {
		return nil, fmt.Errorf("write PSBT: %w", err)
	}
	return buf.Bytes(), nil
}

// FinishPSBT takes what a wallet made of the PSBT of an exit: signed, or signed and
// finalized. The wallet may have chosen where the money goes and what fee it pays,
// its signature says so; but it must spend this one output. The script engine has
// the last word. Errors are ErrExit, bitcoin.ErrPSBT and *bitcoin.SignatureError.
func (x *Exit) FinishPSBT(p *bitcoin.PSBT) (*wire.MsgTx, error) {
	tx := p.Tx()
	if len(tx.TxIn) != 1 || tx.TxIn[0].PreviousOutPoint != x.Tx.TxIn[0].PreviousOutPoint {
		return nil, fmt.Errorf("%w: the PSBT spends another coin than %v", ErrExit, x.Tx.TxIn[0].PreviousOutPoint)
	}
	sig, ok := p.LeafSignature(x.output.Owner, txscript.NewBaseTapLeaf(x.output.Leaf).TapHash())
	if !ok || len(sig) != schnorr.SignatureSize {
		return nil, fmt.Errorf("%w: no signature of the bond key with SIGHASH_DEFAULT", bitcoin.ErrPSBT)
	}
	signed := &Exit{tx, x.output, x.prevout}
	return signed.Finish([64]byte(sig))
}
