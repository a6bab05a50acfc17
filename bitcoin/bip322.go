package bitcoin

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"
)

// ErrBIP322 is wrapped by the errors of VerifyBIP322.
var ErrBIP322 = errors.New("invalid BIP 322 signature")

// BIP322Sighash returns the hash that a Taproot output key signs, with SIGHASH_DEFAULT, to sign a message for its
// address. script is the scriptPubKey of that address.
func BIP322Sighash(script, message []byte) ([32]byte, error) {
	tx, spent := bip322ToSign(script, message)
	hashes, err := sighashes(tx, []*wire.TxOut{spent})
	if err != nil {
		return [32]byte{}, err
	}
	return hashes[0], nil
}

// EncodeBIP322 returns the "simple" signature of BIP 322 for a signature of BIP322Sighash: the witness, in base64.
func EncodeBIP322(signature [64]byte) string {
	return base64.StdEncoding.EncodeToString(append([]byte{1, 64}, signature[:]...))
}

// VerifyBIP322 checks a "simple" signature of BIP 322. script is the scriptPubKey of the address; see ParseAddress.
// It supports Taproot key paths and P2WPKH, and returns an error for any other kind of signature.
func VerifyBIP322(script, message []byte, signature string) error {
	witness, ok := parseWitness(signature)
	if !ok {
		return fmt.Errorf("%w: not a witness of one or two elements in base64", ErrBIP322)
	}
	sig := witness[0]
	explicitAll := bytes.HasSuffix(sig, []byte{byte(txscript.SigHashAll)})
	var signsAll bool
	switch {
	case txscript.IsPayToTaproot(script) && len(witness) == 1:
		signsAll = len(sig) == 64 || explicitAll
	case txscript.IsPayToWitnessPubKeyHash(script):
		signsAll = explicitAll
	default:
		return fmt.Errorf("%w: only Taproot key paths and P2WPKH are supported", ErrBIP322)
	}
	if !signsAll {
		return fmt.Errorf("%w: sighash type is neither SIGHASH_DEFAULT nor SIGHASH_ALL", ErrBIP322)
	}
	tx, spent := bip322ToSign(script, message)
	tx.TxIn[0].Witness = witness
	if err := Verify(tx, []*wire.TxOut{spent}); err != nil {
		return fmt.Errorf("%w: %w", ErrBIP322, err)
	}
	return nil
}

// parseWitness decodes a witness of one or two elements from base64.
func parseWitness(text string) (witness wire.TxWitness, ok bool) {
	raw, err := base64.StdEncoding.Strict().DecodeString(text)
	if err != nil || len(raw) == 0 || raw[0] < 1 || raw[0] > 2 {
		return nil, false
	}
	r := bytes.NewReader(raw[1:])
	for range raw[0] {
		element, err := wire.ReadVarBytes(r, 0, txscript.MaxScriptElementSize, "witness element")
		if err != nil {
			return nil, false
		}
		witness = append(witness, element)
	}
	return witness, r.Len() == 0
}

// bip322ToSign returns the virtual transaction to_sign of BIP 322, and the output of to_spend that it spends. Neither
// transaction can be mined, because to_spend has an input that does not exist.
func bip322ToSign(script, message []byte) (toSign *wire.MsgTx, spent *wire.TxOut) {
	hash := chainhash.TaggedHash([]byte("BIP0322-signed-message"), message)
	spent = wire.NewTxOut(0, script)
	toSpend := &wire.MsgTx{
		TxIn: []*wire.TxIn{{
			PreviousOutPoint: wire.OutPoint{Index: wire.MaxPrevOutIndex},
			SignatureScript:  append([]byte{txscript.OP_0, txscript.OP_DATA_32}, hash[:]...),
		}},
		TxOut: []*wire.TxOut{spent},
	}
	return &wire.MsgTx{
		TxIn:  []*wire.TxIn{{PreviousOutPoint: wire.OutPoint{Hash: toSpend.TxHash()}}},
		TxOut: []*wire.TxOut{wire.NewTxOut(0, []byte{txscript.OP_RETURN})},
	}, spent
}
