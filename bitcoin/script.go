package bitcoin

import (
	"fmt"

	"github.com/btcsuite/btcd/txscript/v2"

	"github.com/frostfed/frostfed/internal/base/hint"
)

// ScriptType is one of the five standard output types whose spending rules consensus defines.
type ScriptType uint8

// The output types.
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

// Dust returns the smallest amount that nodes relay in an output of type t. It is 3 sat for each virtual byte of the
// output and of an input that spends it.
func (t ScriptType) Dust() Sat {
	// An output has 8 bytes of amount, 1 byte of length, and the script. An input counts as 148 bytes, or as 67 bytes
	// if it has a witness.
	limits := [...]Sat{
		P2PKH:  3 * (34 + 148),
		P2SH:   3 * (32 + 148),
		P2WPKH: 3 * (31 + 67),
		P2WSH:  3 * (43 + 67),
		P2TR:   3 * (43 + 67),
	}
	return limits[t]
}

// maxProgram is the size in bytes of the longest witness program that the federation pays. BIP 350 allows 40 bytes, but
// Bitcoin Knots does not relay outputs with more than 32. A signed payout cannot be withdrawn, and later payouts spend
// its change, so a single output that the members' nodes reject would block all payments.
const maxProgram = 32

// DustLimit returns the smallest amount that nodes relay to a scriptPubKey. It accepts the scripts that TypeOf
// accepts, and those of future witness versions (BIP 350) with a program of at most 32 bytes. The error is ErrAddress.
func DustLimit(script []byte) (Sat, error) {
	if !isFutureWitness(script) {
		t, err := TypeOf(script)
		return t.Dust(), err
	}
	if size := len(script) - 2; size > maxProgram {
		err := fmt.Errorf("%w: it has a witness program of %d bytes, and not all nodes relay more than %d",
			ErrAddress, size, maxProgram)
		return 0, hint.Add(err, askForAddress)
	}
	return 3 * Sat(8+1+len(script)+67), nil // as in ScriptType.Dust
}

// anchorScript is the pay-to-anchor script of BIP 433, which anybody can spend by design.
const anchorScript = "\x51\x02\x4e\x73"

// isFutureWitness reports whether a script is a witness program that is reserved for a future soft fork. Bitcoin Core
// relays payments to such a script. Until the soft fork, any miner can spend them.
func isFutureWitness(script []byte) bool {
	if !txscript.IsWitnessProgram(script) || script[0] == txscript.OP_0 || string(script) == anchorScript {
		return false
	}
	_, defined := ScriptTypeOf(script)
	return !defined
}

// TypeOf returns the type of a scriptPubKey. It returns an error that wraps [ErrAddress] for every script at which
// funds could be lost: non-standard scripts, OP_RETURN, pay-to-anchor, future witness versions, and Taproot keys that
// are not on the curve. The scripts that it accepts have 22 to 34 bytes.
func TypeOf(script []byte) (ScriptType, error) {
	t, ok := ScriptTypeOf(script)
	switch {
	case t == P2TR && !onCurve(script[2:]):
		return 0, fmt.Errorf("%w: its Taproot key is not on the curve, so funds sent to it are lost", ErrAddress)
	case ok:
		return t, nil
	case string(script) == anchorScript:
		return 0, fmt.Errorf("%w: it is the pay-to-anchor script, which anybody can spend", ErrAddress)
	case isFutureWitness(script):
		err := fmt.Errorf("%w: it is of a future witness version, which only payouts accept", ErrAddress)
		return 0, hint.Add(err, "use a P2TR, P2WPKH, P2WSH, P2SH or P2PKH address")
	}
	return 0, fmt.Errorf("%w: not a standard payment script", ErrAddress)
}

// ScriptTypeOf returns the type of a scriptPubKey, and reports whether the script has one of the five types. It is much
// faster than [TypeOf], because it does not check that a Taproot key is on the curve.
func ScriptTypeOf(script []byte) (ScriptType, bool) {
	t, ok := scriptTypes[txscript.GetScriptClass(script)]
	return t, ok
}

// p2tr returns the scriptPubKey for a Taproot output key: OP_1 followed by a push of the key.
func p2tr(outputKey [32]byte) []byte {
	return append([]byte{txscript.OP_1, txscript.OP_DATA_32}, outputKey[:]...)
}
