package rescue

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
)

// An Input is a Taproot output that a threshold key can spend. It does not name its scriptPubKey, because every signer
// derives that.
type Input struct {
	OutPoint wire.OutPoint
	Amount   bitcoin.Sat

	// Key is the threshold key. The key that signs is its child at Path, under ChainCode (BIP 32).
	Key       [33]byte
	ChainCode [32]byte
	Path      bitcoin.Path

	// MerkleRoot is for a key-path spend. It has 32 bytes, or is empty if the output has no script tree.
	MerkleRoot []byte

	// Leaf and ControlBlock are for a script-path spend, and otherwise empty. One signature by the child key must
	// satisfy the leaf.
	Leaf, ControlBlock []byte

	// Delay is a relative lock time in blocks (BIP 68), or 0.
	Delay uint16
}

func (in *Input) form(c *codec.Codec) {
	c.Fixed(in.OutPoint.Hash[:])
	codec.Int(c, 4, &in.OutPoint.Index)
	codec.Int(c, 8, &in.Amount)
	c.Fixed(in.Key[:], in.ChainCode[:])
	codec.Int(c, 4, &in.Path.Branch)
	codec.Int(c, 4, &in.Path.Index)
	codec.Bytes(c, 1, &in.MerkleRoot)
	codec.Bytes(c, 2, &in.Leaf)
	codec.Bytes(c, 2, &in.ControlBlock)
	codec.Int(c, 2, &in.Delay)
}

func (in *Input) isScriptPath() bool { return len(in.Leaf) > 0 || len(in.ControlBlock) > 0 }

// derive returns the key that signs the input, and the scriptPubKey that it spends.
func (in *Input) derive() (signing bitcoin.TweakedKey, script []byte, err error) {
	root, err := bitcoin.NewRoot(in.Key, in.ChainCode)
	if err != nil {
		return signing, nil, err
	}
	child, err := root.Derive([]uint32{uint32(in.Path.Branch), in.Path.Index})
	if err != nil {
		return signing, nil, err
	}
	if !in.isScriptPath() {
		if signing, err = child.Taproot(in.MerkleRoot); err != nil {
			return signing, nil, err
		}
		return signing, signing.Script(), nil
	}
	if key := child.PublicKey(); len(in.MerkleRoot) > 0 || !bytes.Contains(in.Leaf, key[:]) {
		return signing, nil, errors.New("a script-path spend needs a leaf with the key, and no Merkle root")
	}
	control, err := txscript.ParseControlBlock(in.ControlBlock)
	if err != nil {
		return signing, nil, fmt.Errorf("control block: %w", err)
	}
	output := txscript.ComputeTaprootOutputKey(control.InternalKey, control.RootHash(in.Leaf))
	return child, append([]byte{txscript.OP_1, txscript.OP_DATA_32}, schnorr.SerializePubKey(output)...), nil
}

// txIn returns the input of the transaction. Its sequence always signals RBF (BIP 125).
func (in *Input) txIn(signature [64]byte) *wire.TxIn {
	txIn := &wire.TxIn{
		PreviousOutPoint: in.OutPoint, Sequence: wire.MaxTxInSequenceNum - 2, Witness: wire.TxWitness{signature[:]},
	}
	if in.Delay > 0 {
		txIn.Sequence = uint32(in.Delay)
	}
	if in.isScriptPath() {
		txIn.Witness = append(txIn.Witness, in.Leaf, in.ControlBlock)
	}
	return txIn
}

// An Output is a payment of a plan.
type Output struct {
	Script []byte // scriptPubKey
	Amount bitcoin.Sat
}

func (out *Output) form(c *codec.Codec) {
	codec.Int(c, 8, &out.Amount)
	codec.Bytes(c, 1, &out.Script)
}

// transaction returns a transaction whose signatures are zeros.
func transaction(inputs []Input, outputs []Output) *wire.MsgTx {
	tx := wire.NewMsgTx(2)
	for _, in := range inputs {
		tx.AddTxIn(in.txIn([64]byte{}))
	}
	for _, out := range outputs {
		tx.AddTxOut(wire.NewTxOut(int64(out.Amount), out.Script))
	}
	return tx
}

// Weight returns the exact weight of the signed transaction. The amounts do not matter.
func Weight(inputs []Input, outputs []Output) bitcoin.Weight {
	tx := transaction(inputs, outputs)
	return bitcoin.Weight(3*tx.SerializeSizeStripped() + tx.SerializeSize())
}
