package bitcoin

import (
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/crypto/memberkey"
)

// ErrSignature means that a signature is invalid.
var ErrSignature = errors.New("invalid signature")

// A SignatureError identifies the input whose signature is invalid. It matches [ErrSignature].
type SignatureError struct {
	Input int
	Err   error // the script engine's error
}

func (e *SignatureError) Error() string {
	if e.Err == nil || e.Err.Error() == "" { // The engine gives no reason for a wrong key-path signature.
		return fmt.Sprintf("input %d: %v", e.Input, ErrSignature)
	}
	return fmt.Sprintf("input %d: %v: %v", e.Input, ErrSignature, e.Err)
}

// Unwrap makes errors.Is(err, ErrSignature) true.
func (e *SignatureError) Unwrap() error { return ErrSignature }

// Sighashes returns the BIP 341 key-path sighash of each input, for SIGHASH_DEFAULT. prevouts must hold the Taproot
// output that each input spends.
func Sighashes(tx *wire.MsgTx, prevouts []*wire.TxOut) ([][32]byte, error) {
	f := fetcher(tx, prevouts)
	shared := txscript.NewTxSigHashes(tx, f) // hashes shared by all inputs
	out := make([][32]byte, len(tx.TxIn))
	for i := range tx.TxIn {
		h, err := txscript.CalcTaprootSignatureHash(shared, txscript.SigHashDefault, tx, i, f)
		if err != nil {
			return nil, fmt.Errorf("sighash of input %d: %w", i, err)
		}
		out[i] = [32]byte(h)
	}
	return out, nil
}

// finish returns a copy of unsigned with a verified key-path signature on each input.
func finish(unsigned *wire.MsgTx, prevouts []*wire.TxOut, signatures [][64]byte) (*wire.MsgTx, error) {
	if len(signatures) != len(unsigned.TxIn) {
		return nil, fmt.Errorf("%w: %d signatures for %d inputs", ErrTx, len(signatures), len(unsigned.TxIn))
	}
	tx := unsigned.Copy()
	for i, sig := range signatures {
		tx.TxIn[i].Witness = wire.TxWitness{sig[:]}
	}
	const inBatch = true
	if err := verify(tx, prevouts, inBatch); err != nil {
		return nil, err
	}
	return tx, nil
}

// preverify batch-verifies tx's key-path signatures, which is faster than the script engine, and returns a cache of the
// valid ones. It stops at the first invalid signature. The script engine skips the curve arithmetic for cached
// signatures, but still runs all its other checks.
func preverify(
	tx *wire.MsgTx, prevouts []*wire.TxOut, shared *txscript.TxSigHashes, f txscript.PrevOutputFetcher,
) *txscript.SigCache {
	var list []memberkey.Signed
	for i, prevout := range prevouts {
		witness := tx.TxIn[i].Witness
		if !txscript.IsPayToTaproot(prevout.PkScript) || len(witness) != 1 {
			continue
		}
		if hash, err := txscript.CalcTaprootSignatureHash(shared, txscript.SigHashDefault, tx, i, f); err == nil {
			list = append(list, memberkey.Signed{Key: [32]byte(prevout.PkScript[2:]), Msg: hash, Sig: witness[0]})
		}
	}

	// A failed batch doesn't tell us which signature is invalid, so fall back to checking them individually.
	cache := txscript.NewSigCache(uint(len(list)))
	allValid := memberkey.VerifyAll(list)
	for i, s := range list {
		if !allValid && !memberkey.VerifyAll(list[i:i+1]) {
			break
		}
		cache.Add(chainhash.Hash(s.Msg), s.Sig, s.Key[:])
	}
	return cache
}

// Verify runs every input of tx through the script engine with the standard relay flags. prevouts contains the output
// spent by each input. The error wraps [ErrTx] if tx pays out more than it spends or spends an output twice. Otherwise
// it's a *[SignatureError] for the first input that fails.
func Verify(tx *wire.MsgTx, prevouts []*wire.TxOut) error {
	const inBatch = false
	return verify(tx, prevouts, inBatch)
}

// verify implements Verify. If inBatch is true, it checks key-path signatures with preverify first.
func verify(tx *wire.MsgTx, prevouts []*wire.TxOut, inBatch bool) error {
	if len(prevouts) != len(tx.TxIn) {
		return fmt.Errorf("%w: %d inputs but %d spent outputs", ErrTx, len(tx.TxIn), len(prevouts))
	}

	bare := tx.Copy()
	for _, in := range bare.TxIn {
		in.Witness = nil
		in.SignatureScript = nil
	}
	if err := checkUnsigned(bare); err != nil {
		return err
	}
	if err := checkValues(tx, prevouts); err != nil {
		return err
	}

	f := fetcher(tx, prevouts)
	shared := txscript.NewTxSigHashes(tx, f)
	var sigCache *txscript.SigCache
	if inBatch {
		sigCache = preverify(tx, prevouts, shared, f)
	}
	for i, prevout := range prevouts {
		if err := execute(tx, i, prevout, shared, f, sigCache); err != nil {
			return &SignatureError{i, err}
		}
	}
	return nil
}

// runScripts runs the scripts for input i.
func runScripts(
	tx *wire.MsgTx, i int, prevout *wire.TxOut, shared *txscript.TxSigHashes,
	f txscript.PrevOutputFetcher, sigCache *txscript.SigCache, flags txscript.ScriptFlags,
) error {
	engine, err := txscript.NewEngine(prevout.PkScript, tx, i, flags, sigCache, shared, prevout.Value, f)
	if err != nil {
		return err
	}
	return engine.Execute()
}
