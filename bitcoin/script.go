package bitcoin

import (
	"fmt"

	"github.com/btcsuite/btcd/txscript/v2"

	"github.com/frostfed/frostfed/internal/base/hint"
)

// ScriptType is one of the five standard output types with consensus-defined spending rules.
type ScriptType uint8

// Output types.
const (
	P2PKH ScriptType = iota + 1
	P2SH
	P2WPKH
	P2WSH
	P2TR
)

var scriptTypes = map[txscript.ScriptClass]ScriptType{
	txscript.PubKeyHashTy:          P2PKH,
	txscript.ScriptHashTy:          P2SH,
	txscript.WitnessV0PubKeyHashTy: P2WPKH,
	txscript.WitnessV0ScriptHashTy: P2WSH,
	txscript.WitnessV1TaprootTy:    P2TR,
}

func (t ScriptType) String() string {
	return [...]string{"unknown", "P2PKH", "P2SH", "P2WPKH", "P2WSH", "P2TR"}[t]
}

// Dust returns the smallest amount that nodes will relay in an output of type t: 3 sat per virtual byte of the output
// and of an input that spends it.
func (t ScriptType) Dust() Sat {
	// An output is an 8-byte amount, a 1-byte length and the script. An input counts as 148 bytes, or 67 if it has a
	// witness.
	limits := [...]Sat{
		P2PKH:  3 * (34 + 148),
		P2SH:   3 * (32 + 148),
		P2WPKH: 3 * (31 + 67),
		P2WSH:  3 * (43 + 67),
		P2TR:   3 * (43 + 67),
	}
	return limits[t]
}

// DustLimit returns the smallest amount that nodes will relay to a scriptPubKey. Errors come from [PayableType].
func DustLimit(script []byte) (Sat, error) {
	t, err := PayableType(script)
	return t.Dust(), err
}

// anchorScript is the BIP 433 pay-to-anchor script, which anyone can spend by design.
const anchorScript = "\x51\x02\x4e\x73"

// isFutureWitness reports whether script is a witness program reserved for a future soft fork. Until that fork, any
// miner can spend it.
func isFutureWitness(script []byte) bool {
	if !txscript.IsWitnessProgram(script) || script[0] == txscript.OP_0 || string(script) == anchorScript {
		return false
	}
	_, defined := ScriptTypeOf(script)
	return !defined
}

// PayableType checks that a scriptPubKey is safe to pay, and returns its type. It returns an error wrapping
// [ErrAddress] for any script where funds could be lost: non-standard scripts, OP_RETURN, pay-to-anchor, future witness
// versions, and Taproot keys that aren't on the curve. Accepted scripts are 22 to 34 bytes long.
func PayableType(script []byte) (ScriptType, error) {
	t, ok := ScriptTypeOf(script)
	switch {
	case t == P2TR && !onCurve(script[2:]):
		return 0, fmt.Errorf("%w: the Taproot key is not on the curve, so funds sent to it would be lost", ErrAddress)
	case ok:
		return t, nil
	case string(script) == anchorScript:
		return 0, fmt.Errorf("%w: pay-to-anchor outputs can be spent by anyone", ErrAddress)
	case isFutureWitness(script):
		// BIP 350 recommends paying these, but btcd doesn't relay them. A signed payout can't be withdrawn and later
		// payouts spend its change, so a single output that the members' nodes reject would block all payments.
		err := fmt.Errorf("%w: any miner could take funds sent to a future witness version", ErrAddress)
		return 0, hint.Add(err, "use a P2TR, P2WPKH, P2WSH, P2SH or P2PKH address")
	}
	return 0, fmt.Errorf("%w: not a standard payment script", ErrAddress)
}

// ScriptTypeOf returns the type of a scriptPubKey, and whether it's one of the five types. It's much faster than
// [PayableType] because it doesn't check that a Taproot key is on the curve.
func ScriptTypeOf(script []byte) (ScriptType, bool) {
	t, ok := scriptTypes[txscript.GetScriptClass(script)]
	return t, ok
}

// p2tr returns the scriptPubKey for a Taproot output key: OP_1 followed by a push of the key.
func p2tr(outputKey [32]byte) []byte {
	return append([]byte{txscript.OP_1, txscript.OP_DATA_32}, outputKey[:]...)
}
