package bitcoin

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/base/codec"
)

// Default transaction version and input sequence number. The sequence number 0xfffffffd signals RBF (BIP 125) and
// enables the lock time.
const (
	TxVersion int32  = 2
	Sequence  uint32 = wire.MaxTxInSequenceNum - 2
)

// MaxTxSize is the maximum size in bytes of a standard transaction without its witnesses.
const MaxTxSize = int(MaxStandardWeight) / 4

// Errors for an invalid transaction or fee rate.
var (
	ErrTx      = errors.New("invalid transaction")
	ErrFeeRate = errors.New("invalid fee rate")
)

// CompareOutPoints orders outpoints by transaction hash bytes and then by index. This differs from BIP 69, which
// compares the hashes in reverse byte order.
func CompareOutPoints(a, b wire.OutPoint) int {
	return cmp.Or(bytes.Compare(a.Hash[:], b.Hash[:]), cmp.Compare(a.Index, b.Index))
}

// LayoutOutPoint reads or writes an outpoint in a record or message: the transaction hash and a 4-byte index. It's for
// packages in this module that embed outpoints in their own encodings.
func LayoutOutPoint(c *codec.Codec, op *wire.OutPoint) {
	c.Fixed(op.Hash[:])
	codec.Int(c, 4, &op.Index)
}

// encodeTx serializes tx without its witnesses.
func encodeTx(tx *wire.MsgTx) []byte {
	var b bytes.Buffer
	b.Grow(tx.SerializeSizeStripped())
	_ = tx.SerializeNoWitness(&b) // writes to a bytes.Buffer can't fail
	return b.Bytes()
}

// checkUnsigned checks that tx has inputs and outputs, is unsigned, and doesn't spend any output twice.
func checkUnsigned(tx *wire.MsgTx) error {
	if len(tx.TxIn) == 0 || len(tx.TxOut) == 0 {
		return fmt.Errorf("%w: no inputs or no outputs", ErrTx)
	}
	seen := make(map[wire.OutPoint]bool, len(tx.TxIn))
	for i, in := range tx.TxIn {
		if len(in.SignatureScript) != 0 || len(in.Witness) != 0 {
			return fmt.Errorf("%w: input %d is already signed", ErrTx, i)
		}
		if seen[in.PreviousOutPoint] {
			return fmt.Errorf("%w: spends %v twice", ErrTx, in.PreviousOutPoint)
		}
		seen[in.PreviousOutPoint] = true
	}
	return nil
}

// checkValues checks that all amounts are valid and that the outputs do not exceed the inputs.
func checkValues(tx *wire.MsgTx, prevouts []*wire.TxOut) error {
	value := func(o *wire.TxOut) Sat { return Sat(o.Value) }
	in, err1 := sum(prevouts, value)
	out, err2 := sum(tx.TxOut, value)
	if err := errors.Join(err1, err2); err != nil {
		return fmt.Errorf("%w: %w", ErrTx, err)
	}
	if out > in {
		return fmt.Errorf("%w: outputs total %v, but inputs total only %v", ErrTx, out, in)
	}
	return nil
}

// fetcher returns the spent outputs in the form that txscript needs.
func fetcher(tx *wire.MsgTx, prevouts []*wire.TxOut) *txscript.MultiPrevOutFetcher {
	f := txscript.NewMultiPrevOutFetcher(nil)
	for i, in := range tx.TxIn {
		f.AddPrevOut(in.PreviousOutPoint, prevouts[i])
	}
	return f
}
