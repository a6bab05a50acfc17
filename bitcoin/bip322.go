package bitcoin

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"
)

// BIP322Prefix is the prefix of a "simple" signature in BIP 322 version 2.0.0, which this package implements. Drafts
// before version 1.0.0 didn't have a prefix, so strip it for verifiers based on those.
const BIP322Prefix = "smp"

// maxBIP322Script is the size of the largest P2WSH script that nodes relay.
const maxBIP322Script = 3600

// ErrBIP322 is wrapped by errors from [VerifyBIP322].
var ErrBIP322 = errors.New("verify BIP 322 signature")

var errSighashType = errors.New("sighash type is neither SIGHASH_DEFAULT nor SIGHASH_ALL")

// legacySignature matches the output of Bitcoin Core's signmessage (BIP 137): 65 bytes that start with 27 to 42.
var legacySignature = lazyRegexp(`^[G-K][[:alnum:]+/]{86}=$`)

// BIP322Sighash returns the SIGHASH_DEFAULT hash that a Taproot output key signs in order to sign a message for its
// address. script is the address's scriptPubKey.
func BIP322Sighash(script, message []byte) ([32]byte, error) {
	tx, spent := bip322ToSign(script, message)
	hashes, err := Sighashes(tx, []*wire.TxOut{spent})
	if err != nil {
		return [32]byte{}, err
	}
	return hashes[0], nil
}

// EncodeBIP322 encodes a signature on [BIP322Sighash] in BIP 322's "simple" format: [BIP322Prefix] followed by the
// base64-encoded witness.
func EncodeBIP322(signature [64]byte) string {
	witness := append([]byte{1, 64}, signature[:]...) // one 64-byte element
	return BIP322Prefix + base64.StdEncoding.EncodeToString(witness)
}

// VerifyBIP322 verifies a BIP 322 "simple" signature, with or without its prefix. script is the address's scriptPubKey;
// see [ParseAddress]. Only Taproot key paths, P2WPKH and P2WSH multisig are supported. For any other kind of signature,
// which may be valid, the error also wraps [errors.ErrUnsupported].
func VerifyBIP322(script, message []byte, signature string) error {
	if strings.HasPrefix(signature, "ful") || strings.HasPrefix(signature, "pof") {
		return fmt.Errorf("%w: %w: variant %q is not supported, only %q",
			ErrBIP322, errors.ErrUnsupported, signature[:3], BIP322Prefix)
	}
	if legacySignature().MatchString(signature) {
		return fmt.Errorf("%w: %w: this is a legacy signature (BIP 137)", ErrBIP322, errors.ErrUnsupported)
	}
	witness, ok := parseWitness(strings.TrimPrefix(signature, BIP322Prefix))
	if !ok {
		return fmt.Errorf("%w: not a base64-encoded witness", ErrBIP322)
	}
	if err := checkSignsAll(script, witness); err != nil {
		return fmt.Errorf("%w: %w", ErrBIP322, err)
	}

	tx, spent := bip322ToSign(script, message)
	tx.TxIn[0].Witness = witness
	if err := verifyToSign(tx, spent); err != nil {
		return fmt.Errorf("%w: %w", ErrBIP322, err)
	}
	return nil
}

// verifyToSign is like [Verify], but accepts uncompressed keys. Nodes don't relay those, but BIP 322 allows them.
func verifyToSign(tx *wire.MsgTx, spent *wire.TxOut) error {
	if txscript.IsPayToTaproot(spent.PkScript) { // The script engine doesn't support the simulator's mock curve.
		return Verify(tx, []*wire.TxOut{spent})
	}

	const flags = txscript.StandardVerifyFlags &^ txscript.ScriptVerifyWitnessPubKeyType
	f := fetcher(tx, []*wire.TxOut{spent})
	if err := runScripts(tx, 0, spent, txscript.NewTxSigHashes(tx, f), f, nil, flags); err != nil {
		return &SignatureError{Input: 0, Err: err}
	}
	return nil
}

// checkSignsAll checks that every signature in a witness covers the whole transaction. The script engine doesn't
// enforce this, so we only support scripts whose signatures are at known positions.
func checkSignsAll(script []byte, witness wire.TxWitness) error {
	signatures := witness[:1]
	last := len(witness) - 1
	switch {
	case txscript.IsPayToTaproot(script) && last == 0:
		if len(witness[0]) == 64 {
			return nil // SIGHASH_DEFAULT
		}
	case txscript.IsPayToWitnessPubKeyHash(script):
		// The witness is one signature and its public key.
	case txscript.IsPayToWitnessScriptHash(script) && last > 1 &&
		txscript.GetScriptClass(witness[last]) == txscript.MultiSigTy:
		signatures = witness[1:last] // between the dummy element and the script
	default:
		return fmt.Errorf("%w: only Taproot key paths, P2WPKH and P2WSH multisig are supported", errors.ErrUnsupported)
	}

	for _, signature := range signatures {
		if !bytes.HasSuffix(signature, []byte{byte(txscript.SigHashAll)}) {
			return errSighashType
		}
	}
	return nil
}

// parseWitness decodes a non-empty witness from base64.
func parseWitness(text string) (wire.TxWitness, bool) {
	// Multisig has the longest supported witness: a dummy element, the signatures and the script.
	const maxElements = txscript.MaxPubKeysPerMultiSig + 2

	raw, err := base64.StdEncoding.Strict().DecodeString(text)
	if err != nil || len(raw) == 0 {
		return nil, false
	}
	count := raw[0]
	if count < 1 || count > maxElements {
		return nil, false
	}

	var witness wire.TxWitness
	r := bytes.NewReader(raw[1:])
	for range count {
		element, err := wire.ReadVarBytes(r, 0, maxBIP322Script, "witness element")
		if err != nil {
			return nil, false
		}
		witness = append(witness, element)
	}
	return witness, r.Len() == 0
}

// bip322ToSign returns BIP 322's virtual to_sign transaction and the to_spend output it spends. Neither transaction can
// be mined, because to_spend's input doesn't exist.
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

	toSign = &wire.MsgTx{
		TxIn:  []*wire.TxIn{{PreviousOutPoint: wire.OutPoint{Hash: toSpend.TxHash()}}},
		TxOut: []*wire.TxOut{wire.NewTxOut(0, []byte{txscript.OP_RETURN})},
	}
	return toSign, spent
}
