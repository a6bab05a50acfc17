package bitcoin

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"
)

// MaxPSBTSignatures is the maximum number of signatures that one root adds to one PSBT. It also limits the BIP 32
// derivations in the PSBT that refer to the root. A standard transaction has at most 1,738 key-path inputs.
const MaxPSBTSignatures = 2048

// maxSignedLeafBytes limits the total size of the script leaves that are signed in one PSBT. A leaf counts once for
// each of its signatures, because it is hashed and copied for each signature.
const maxSignedLeafBytes = 1 << 20

// ErrNothingToSign is returned by [PSBT.Slots] if no input refers to the key.
var ErrNothingToSign = errors.New("no input of the PSBT names this key")

// A Slot describes one signature that a [Root] can add to a PSBT.
type Slot struct {
	// Input is the index of the input, and Spent is the output that it spends according to the PSBT. The signature
	// commits to Spent, so it is invalid if the PSBT misstates that output.
	Input int
	Spent wire.TxOut

	// Path leads from the root to the internal key, or to the key in the leaf. It is empty for the root itself.
	Path []uint32

	// Leaf is the script of a script-path spend, with leaf version 0xc0. It is nil for the key path.
	Leaf []byte

	// SighashType determines which parts of the transaction the signature covers (BIP 341).
	SighashType txscript.SigHashType

	// Key signs Sighash. It is the output key for the key path.
	Key     TweakedKey
	Sighash [32]byte
}

// Packet returns the PSBT itself, not a copy.
func (p *PSBT) Packet() *psbt.Packet { return p.packet }

// Slots returns the signatures that root can add, in the order of the inputs. It follows BIP 371:
//
//   - Our keys are the root, and each key whose TAP_BIP32_DERIVATION starts at the root's fingerprint.
//   - The key path is signed if TAP_INTERNAL_KEY is our key and, with TAP_MERKLE_ROOT if there is one, gives the spent
//     output.
//   - Each TAP_LEAF_SCRIPT is signed by each of our keys that the script pushes. The signature is valid if there is no
//     annex, and no OP_CODESEPARATOR is executed before it is checked.
//
// Inputs that are finalized or name none of our keys are left alone. Errors wrap ErrNothingToSign or ErrPSBT. A wrong
// derivation or leaf of ours is an error, and so is an input with our internal key that gets no signature.
func (p *PSBT) Slots(root Root) ([]Slot, error) {
	f, err := newSlotFinder(p, root)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrPSBT, err)
	}
	for i := range p.packet.Inputs {
		if err := f.addInput(i); err != nil {
			return nil, fmt.Errorf("%w: input %d: %w", ErrPSBT, i, err)
		}
	}
	if len(f.slots) == 0 {
		return nil, ErrNothingToSign
	}
	return f.slots, nil
}

// WithSignatures returns the PSBT in binary, of version 0, with one 64-byte signature added for each slot. They replace
// earlier signatures in the same slots, and are not verified. No input is finalized, and p does not change.
func (p *PSBT) WithSignatures(slots []Slot, signatures [][]byte) ([]byte, error) {
	if len(signatures) != len(slots) {
		return nil, fmt.Errorf("%w: %d signatures for %d slots", ErrSignature, len(signatures), len(slots))
	}
	signed := *p.packet
	signed.Inputs = slices.Clone(signed.Inputs)
	for i, slot := range slots {
		in := &signed.Inputs[slot.Input]
		if slot.Leaf == nil {
			in.TaprootKeySpendSig = slices.Clone(signatures[i])
			if slot.SighashType != txscript.SigHashDefault {
				in.TaprootKeySpendSig = append(in.TaprootKeySpendSig, byte(slot.SighashType))
			}
			continue
		}
		key, leaf := slot.Key.PublicKey(), txscript.NewBaseTapLeaf(slot.Leaf).TapHash()
		added := &psbt.TaprootScriptSpendSig{
			XOnlyPubKey: key[:], LeafHash: leaf[:], Signature: slices.Clone(signatures[i]), SigHash: slot.SighashType,
		}
		others := slices.DeleteFunc(slices.Clone(in.TaprootScriptSpendSig), added.EqualKey)
		in.TaprootScriptSpendSig = append(others, added)
	}
	return (&PSBT{&signed}).Bytes()
}

// A slotFinder collects the slots of one PSBT.
type slotFinder struct {
	psbt     *PSBT
	root     Root
	prevouts *txscript.MultiPrevOutFetcher // holds an empty output for each spent output that the PSBT lacks
	complete bool                          // the PSBT has the spent output of every input
	shared   *txscript.TxSigHashes

	derivations int // computed so far
	leafBytes   int // of all slots so far
	slots       []Slot
}

// An ownKey is a key of ours that an input may use.
type ownKey struct {
	TweakedKey
	path []uint32
}

func newSlotFinder(p *PSBT, root Root) (*slotFinder, error) {
	f := &slotFinder{psbt: p, root: root, prevouts: txscript.NewMultiPrevOutFetcher(nil), complete: true}
	for i, in := range p.Tx().TxIn {
		spent, outpoint := p.Spent(i), in.PreviousOutPoint
		// If the PSBT includes the previous transaction, that transaction must contain the output that we sign for.
		// Without this check, a validator that reads it would approve a different amount or script.
		if parent := p.packet.Inputs[i].NonWitnessUtxo; parent != nil {
			exists := parent.TxHash() == outpoint.Hash && uint64(outpoint.Index) < uint64(len(parent.TxOut))
			if !exists || !equalOutputs(parent.TxOut[outpoint.Index], spent) {
				return nil, fmt.Errorf("input %d contradicts its previous transaction", i)
			}
		}
		if spent == nil {
			spent, f.complete = new(wire.TxOut), false
		}
		f.prevouts.AddPrevOut(outpoint, spent)
	}
	f.shared = txscript.NewTxSigHashes(p.Tx(), f.prevouts)
	return f, nil
}

func (f *slotFinder) addInput(i int) error {
	in := &f.psbt.packet.Inputs[i]
	if in.FinalScriptWitness != nil || in.FinalScriptSig != nil {
		return nil
	}
	keys, err := f.ownKeys(in)
	if err != nil {
		return err
	}
	before := len(f.slots)
	script := f.spent(i).PkScript
	internal, ownInternal := keys[string(in.TaprootInternalKey)]
	if ownInternal {
		output, err := internal.Taproot(in.TaprootMerkleRoot)
		if err != nil {
			return err
		}
		if bytes.Equal(output.Script(), script) {
			if err := f.add(i, ownKey{output, internal.path}, nil); err != nil {
				return err
			}
		}
	}
	seen := make(map[string]bool) // a tree may hold one script twice, and one signature serves both leaves
	for _, leaf := range in.TaprootLeafScript {
		signers := pushedKeys(leaf.Script, keys)
		if len(signers) == 0 || leaf.LeafVersion != txscript.BaseLeafVersion || seen[string(leaf.Script)] {
			continue
		}
		seen[string(leaf.Script)] = true
		if !commitsTo(script, leaf) {
			return errors.New("the spent output is missing, or does not commit to a leaf with our key")
		}
		for _, key := range signers {
			if err := f.add(i, key, leaf.Script); err != nil {
				return err
			}
		}
	}
	if ownInternal && len(f.slots) == before {
		return errors.New("the spent output is missing, or does not follow from our internal key and the Merkle root")
	}
	return nil
}

// spent returns the output that input i spends, or an empty output if the PSBT does not contain it.
func (f *slotFinder) spent(i int) *wire.TxOut {
	return f.prevouts.FetchPrevOutput(f.psbt.Tx().TxIn[i].PreviousOutPoint)
}

// ownKeys returns the root and the keys that an input derives from it, by their x-only encoding.
func (f *slotFinder) ownKeys(in *psbt.PInput) (map[string]ownKey, error) {
	root := TweakedKey{point: f.root.node.point}
	public, fingerprint := root.PublicKey(), f.root.Fingerprint()
	keys := map[string]ownKey{string(public[:]): {TweakedKey: root}}
	for _, d := range in.TaprootBip32Derivation {
		if d.MasterKeyFingerprint != binary.LittleEndian.Uint32(fingerprint[:]) {
			continue
		}
		if f.derivations++; f.derivations > MaxPSBTSignatures {
			return nil, fmt.Errorf("more than %d derivations name this key", MaxPSBTSignatures)
		}
		key, err := f.root.Derive(d.Bip32Path)
		if err != nil {
			return nil, err
		}
		if derived := key.PublicKey(); !bytes.Equal(derived[:], d.XOnlyPubKey) {
			return nil, errors.New("a derivation from our key does not give the key that it names")
		}
		keys[string(d.XOnlyPubKey)] = ownKey{key, d.Bip32Path}
	}
	return keys, nil
}

// add computes the sighash of one slot. leaf is nil for the key path.
func (f *slotFinder) add(i int, key ownKey, leaf []byte) error {
	tx, hashType := f.psbt.Tx(), f.psbt.packet.Inputs[i].SighashType
	if len(f.slots) == MaxPSBTSignatures {
		return fmt.Errorf("the PSBT needs more than %d signatures", MaxPSBTSignatures)
	}
	if f.leafBytes += len(leaf); f.leafBytes > maxSignedLeafBytes {
		return fmt.Errorf("the leaves of all signatures have more than %d bytes together", maxSignedLeafBytes)
	}
	if !f.complete && hashType&txscript.SigHashAnyOneCanPay == 0 {
		return errors.New("its signature covers the spent outputs of all inputs, and the PSBT lacks one")
	}
	var hash []byte
	var err error
	if leaf == nil {
		hash, err = txscript.CalcTaprootSignatureHash(f.shared, hashType, tx, i, f.prevouts)
	} else {
		hash, err = txscript.CalcTapscriptSignaturehash(
			f.shared, hashType, tx, i, f.prevouts, txscript.NewBaseTapLeaf(leaf))
	}
	if err != nil {
		return err
	}
	f.slots = append(f.slots, Slot{
		Input: i, Spent: *f.spent(i), Path: key.path, Leaf: leaf,
		SighashType: hashType, Key: key.TweakedKey, Sighash: [32]byte(hash),
	})
	return nil
}

// pushedKeys returns the keys that a script pushes, each once, in the order of the script.
func pushedKeys(script []byte, keys map[string]ownKey) (pushed []ownKey) {
	seen := make(map[string]bool)
	for tokens := txscript.MakeScriptTokenizer(0, script); tokens.Next(); {
		data := string(tokens.Data())
		if key, ok := keys[data]; ok && !seen[data] {
			pushed, seen[data] = append(pushed, key), true
		}
	}
	return pushed
}

// commitsTo reports whether a leaf's control block proves that it is part of the output with this scriptPubKey.
func commitsTo(script []byte, leaf *psbt.TaprootTapLeafScript) bool {
	control, err := txscript.ParseControlBlock(leaf.ControlBlock)
	return err == nil && control.LeafVersion == leaf.LeafVersion && txscript.IsPayToTaproot(script) &&
		txscript.VerifyTaprootLeafCommitment(control, script[2:], leaf.Script) == nil
}
