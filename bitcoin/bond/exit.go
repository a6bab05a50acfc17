package bond

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
)

// ErrExit is wrapped by the errors of [NewExit] if the output has no owner or cannot pay the fee.
var ErrExit = errors.New("cannot build the exit")

// An Exit is a transaction in which the owner spends a bond, a deposit or a refund without the federation. It is valid
// once the output has Lock.Delay confirmations.
type Exit struct {
	// Tx is the unsigned transaction.
	Tx *wire.MsgTx

	output  Output
	prevout wire.TxOut
}

// NewExit returns the exit that pays the output from, less the fee, to the scriptPubKey to. Call it again with a higher
// fee rate to build a replacement (RBF). Errors wrap [ErrExit], [bitcoin.ErrAddress] or [bitcoin.ErrFeeRate].
func NewExit(from UTXO, to []byte, rate bitcoin.SatPerKWU) (*Exit, error) {
	output, err := from.Lock.Output()
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrExit, err)
	case output.Leaf == nil:
		return nil, fmt.Errorf("%w: the output has no owner", ErrExit)
	case rate < bitcoin.LowestFeeRate || rate > bitcoin.MaxFeeRate:
		return nil, fmt.Errorf("%w: %v is not between %v and %v",
			bitcoin.ErrFeeRate, rate, bitcoin.LowestFeeRate, bitcoin.MaxFeeRate)
	}
	kind, err := bitcoin.TypeOf(to)
	if err != nil {
		return nil, err
	}
	tx := wire.NewMsgTx(2) // BIP 68 needs version 2 or later
	tx.AddTxIn(&wire.TxIn{PreviousOutPoint: from.OutPoint, Sequence: uint32(from.Lock.Delay)})
	tx.AddTxOut(wire.NewTxOut(0, to))
	x := &Exit{tx, output, *wire.NewTxOut(int64(from.Value), output.Script)}
	rest := from.Value - rate.Fee(x.Weight())
	if !from.Value.Valid() || rest < kind.Dust() {
		return nil, fmt.Errorf("%w: %v cannot pay the fee at %v", ErrExit, from.Value, rate)
	}
	tx.TxOut[0].Value = int64(rest)
	return x, nil
}

// Weight returns the exact weight of the signed transaction.
func (x *Exit) Weight() bitcoin.Weight {
	const markerAndFlag = 2
	witness := x.witness(make([]byte, schnorr.SignatureSize))
	return bitcoin.Weight(4*x.Tx.SerializeSizeStripped() + markerAndFlag + witness.SerializeSize())
}

func (x *Exit) witness(signature []byte) wire.TxWitness {
	return wire.TxWitness{signature, x.output.Leaf, x.output.Control}
}

// A Signer holds a secret key, as memberkey.HostKey does.
type Signer interface {
	// Sign returns a BIP 340 signature. The auxiliary data should be fresh randomness.
	Sign(msg []byte, aux [32]byte) ([64]byte, error)
}

// Sign signs the exit with the bond key. It returns a *[bitcoin.SignatureError] if that is not the owner's key.
func (x *Exit) Sign(owner Signer, aux [32]byte) (*wire.MsgTx, error) {
	prevouts := txscript.NewCannedPrevOutputFetcher(x.prevout.PkScript, x.prevout.Value)
	sighash, err := txscript.CalcTapscriptSignaturehash(txscript.NewTxSigHashes(x.Tx, prevouts),
		txscript.SigHashDefault, x.Tx, 0, prevouts, txscript.NewBaseTapLeaf(x.output.Leaf))
	if err != nil {
		return nil, fmt.Errorf("sighash of the exit: %w", err)
	}
	signature, err := owner.Sign(sighash, aux)
	if err != nil {
		return nil, fmt.Errorf("sign the exit: %w", err)
	}
	return x.finish(x.Tx, signature[:])
}

// finish returns a copy of a transaction with the owner's signature, after running it through the script engine.
func (x *Exit) finish(unsigned *wire.MsgTx, signature []byte) (*wire.MsgTx, error) {
	tx := unsigned.Copy()
	tx.TxIn[0].Witness = x.witness(signature)
	if err := bitcoin.Verify(tx, []*wire.TxOut{&x.prevout}); err != nil {
		return nil, err
	}
	return tx, nil
}

// PSBT returns the exit as a binary PSBT (BIP 174 and 371), for a wallet that holds the bond key or has imported
// [Output.Descriptor].
func (x *Exit) PSBT() ([]byte, error) {
	packet, err := psbt.NewFromUnsignedTx(x.Tx)
	if err != nil {
		return nil, fmt.Errorf("write PSBT: %w", err)
	}
	root := txscript.NewBaseTapLeaf(x.output.Leaf).TapHash()
	in := &packet.Inputs[0]
	in.WitnessUtxo = &x.prevout
	in.TaprootInternalKey = x.output.InternalKey[:]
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

// FinishPSBT returns the transaction from a PSBT that a wallet has signed, and perhaps finalized. The wallet may have
// changed the outputs, but not the input. Errors wrap [ErrExit] or [bitcoin.ErrPSBT], or are a
// *[bitcoin.SignatureError].
func (x *Exit) FinishPSBT(p *bitcoin.PSBT) (*wire.MsgTx, error) {
	tx, input := p.Tx(), x.Tx.TxIn[0].PreviousOutPoint
	if len(tx.TxIn) != 1 || tx.TxIn[0].PreviousOutPoint != input {
		return nil, fmt.Errorf("%w: the PSBT must spend %v and nothing else", ErrExit, input)
	}
	signature, ok := p.LeafSignature(x.output.Lock.Owner, txscript.NewBaseTapLeaf(x.output.Leaf).TapHash())
	if !ok || len(signature) != schnorr.SignatureSize {
		return nil, fmt.Errorf("%w: it has no signature of the bond key with SIGHASH_DEFAULT", bitcoin.ErrPSBT)
	}
	return x.finish(tx, signature)
}

// EncodeUTXOs returns the binary form of a list of outputs, which holds no secret. With this list and its bond key, an
// owner can exit without the federation's log.
func EncodeUTXOs(list []UTXO) []byte { return codec.Write(utxosForm(&list)) }

// DecodeUTXOs reads what [EncodeUTXOs] wrote.
func DecodeUTXOs(raw []byte) ([]UTXO, error) {
	var list []UTXO
	if err := codec.Parse(raw, utxosForm(&list)); err != nil {
		return nil, fmt.Errorf("list of outputs: %w", err)
	}
	return list, nil
}

func utxosForm(list *[]UTXO) func(*codec.Codec) {
	return func(c *codec.Codec) {
		c.Const(formatVersion)
		codec.List(c, 4, list, func(u *UTXO) {
			bitcoin.FormOutPoint(c, &u.OutPoint)
			codec.Int(c, 8, &u.Value)
			u.Lock.form(c)
		})
	}
}
