package bond

import (
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
)

// ErrExit is wrapped by the error from [NewExit] if the output has no owner or can't cover the fee.
var ErrExit = errors.New("cannot build exit transaction")

// An Exit is a transaction in which an owner spends a bond, deposit or refund without the federation. It becomes valid
// once the output has Lock.Delay confirmations.
type Exit struct {
	// Tx is the unsigned transaction.
	Tx *wire.MsgTx

	output  Output
	prevout wire.TxOut
}

// NewExit returns an exit that spends from and pays its value, minus the fee, to the given scriptPubKey. Call it again
// with a higher fee rate to build an RBF replacement. Errors wrap [ErrExit], [bitcoin.ErrAddress] or
// [bitcoin.ErrFeeRate].
func NewExit(from UTXO, to []byte, rate bitcoin.SatPerKWU) (*Exit, error) {
	output, err := from.Lock.Output()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrExit, err)
	}
	if output.Leaf == nil {
		return nil, fmt.Errorf("%w: output has no owner", ErrExit)
	}
	if rate < bitcoin.LowestFeeRate || rate > bitcoin.MaxFeeRate {
		return nil, fmt.Errorf("%w: %v is not between %v and %v",
			bitcoin.ErrFeeRate, rate, bitcoin.LowestFeeRate, bitcoin.MaxFeeRate)
	}
	kind, err := bitcoin.PayableType(to)
	if err != nil {
		return nil, err
	}

	tx := wire.NewMsgTx(2) // BIP 68 needs version 2 or later
	tx.AddTxIn(&wire.TxIn{PreviousOutPoint: from.OutPoint, Sequence: uint32(from.Lock.Delay)})
	tx.AddTxOut(wire.NewTxOut(0, to))
	x := &Exit{Tx: tx, output: output, prevout: *wire.NewTxOut(int64(from.Value), output.Script)}

	rest := from.Value - rate.Fee(x.Weight())
	if !from.Value.Valid() || rest < kind.Dust() {
		return nil, fmt.Errorf("%w: %v cannot cover the fee at %v", ErrExit, from.Value, rate)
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

// A Signer holds a secret key. It's implemented by memberkey.HostKey.
type Signer interface {
	// Sign returns a BIP 340 signature. aux should be fresh randomness.
	Sign(msg []byte, aux [32]byte) ([64]byte, error)
}

// Sign signs the exit with the owner's bond key. It returns a *[bitcoin.SignatureError] if given the wrong key.
func (x *Exit) Sign(owner Signer, aux [32]byte) (*wire.MsgTx, error) {
	prevouts := txscript.NewCannedPrevOutputFetcher(x.prevout.PkScript, x.prevout.Value)
	sighash, err := txscript.CalcTapscriptSignaturehash(txscript.NewTxSigHashes(x.Tx, prevouts),
		txscript.SigHashDefault, x.Tx, 0, prevouts, txscript.NewBaseTapLeaf(x.output.Leaf))
	if err != nil {
		return nil, fmt.Errorf("compute exit sighash: %w", err)
	}
	signature, err := owner.Sign(sighash, aux)
	if err != nil {
		return nil, fmt.Errorf("sign exit: %w", err)
	}

	tx := x.Tx.Copy()
	tx.TxIn[0].Witness = x.witness(signature[:])
	if err := bitcoin.Verify(tx, []*wire.TxOut{&x.prevout}); err != nil {
		return nil, err
	}
	return tx, nil
}

// EncodeUTXOs encodes a list of outputs. The result doesn't contain any secrets. Together with the bond key, it lets an
// owner exit without the federation's log. It panics if a derivation branch is above 255.
func EncodeUTXOs(list []UTXO) []byte { return codec.Write(utxosLayout(&list)) }

// DecodeUTXOs is the inverse of [EncodeUTXOs].
func DecodeUTXOs(raw []byte) ([]UTXO, error) {
	var list []UTXO
	if err := codec.Parse(raw, utxosLayout(&list)); err != nil {
		return nil, fmt.Errorf("decode output list: %w", err)
	}
	return list, nil
}

func utxosLayout(list *[]UTXO) func(*codec.Codec) {
	return func(c *codec.Codec) {
		c.Const(formatVersion)
		codec.List(c, 4, list, func(u *UTXO) {
			bitcoin.LayoutOutPoint(c, &u.OutPoint)
			codec.Int(c, 8, &u.Value)
			u.Lock.layout(c)
		})
	}
}
