package bitcoin

import (
	"bytes"
	"encoding/binary"
	"errors"
	"runtime"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/btcutil/v2/hdkeychain"
	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

var (
	rootSecret, rootPublic   = btcec.PrivKeyFromBytes([]byte("our root"))
	otherSecret, otherPublic = btcec.PrivKeyFromBytes([]byte("another owner"))
	rootChainCode            = [32]byte{5}
)

func testRoot() Root {
	return must.Get(NewRoot([33]byte(rootPublic.SerializeCompressed()), rootChainCode))
}

// derivation derives a child of the root with btcd, and returns its key and its PSBT derivation field.
func derivation(path ...uint32) (*btcec.PublicKey, []*psbt.TaprootBip32Derivation) {
	key := hdkeychain.NewExtendedKey(nil, rootPublic.SerializeCompressed(), rootChainCode[:], nil, 0, 0, false)
	for _, index := range path {
		key = must.Get(key.Derive(index))
	}
	public := must.Get(key.ECPubKey())
	fingerprint := testRoot().Fingerprint()
	return public, []*psbt.TaprootBip32Derivation{{
		XOnlyPubKey:          schnorr.SerializePubKey(public),
		Bip32Path:            path,
		MasterKeyFingerprint: binary.LittleEndian.Uint32(fingerprint[:]),
	}}
}

func checkSig(key *btcec.PublicKey) []byte {
	return slices.Concat([]byte{txscript.OP_DATA_32}, schnorr.SerializePubKey(key), []byte{txscript.OP_CHECKSIG})
}

// taprootInput describes an output with an internal key and a tree of scripts, and lists all leaves.
func taprootInput(internal *btcec.PublicKey, scripts ...[]byte) psbt.PInput {
	in := psbt.PInput{TaprootInternalKey: schnorr.SerializePubKey(internal)}
	if len(scripts) > 0 {
		var leaves []txscript.TapLeaf
		for _, script := range scripts {
			leaves = append(leaves, txscript.NewBaseTapLeaf(script))
		}
		tree := txscript.AssembleTaprootScriptTree(leaves...)
		root := tree.RootNode.TapHash()
		in.TaprootMerkleRoot = root[:]
		for i, proof := range tree.LeafMerkleProofs {
			control := proof.ToControlBlock(internal)
			in.TaprootLeafScript = append(in.TaprootLeafScript, &psbt.TaprootTapLeafScript{
				ControlBlock: must.Get(control.ToBytes()), Script: scripts[i], LeafVersion: txscript.BaseLeafVersion,
			})
		}
	}
	output := txscript.ComputeTaprootOutputKey(internal, in.TaprootMerkleRoot)
	in.WitnessUtxo = wire.NewTxOut(1000, must.Get(txscript.PayToTaprootScript(output)))
	return in
}

// encodePSBT returns a PSBT with these inputs, two outputs and a lock time in seconds.
func encodePSBT(inputs ...psbt.PInput) []byte {
	out := wire.NewTxOut(100, p2tr([32]byte{1}))
	tx := &wire.MsgTx{Version: 2, LockTime: 2_000_000_000, TxOut: []*wire.TxOut{out, out}}
	for i, in := range inputs {
		outpoint := wire.OutPoint{Hash: [32]byte{1}, Index: uint32(i)}
		if in.NonWitnessUtxo != nil {
			outpoint = wire.OutPoint{Hash: in.NonWitnessUtxo.TxHash()}
		}
		tx.AddTxIn(&wire.TxIn{PreviousOutPoint: outpoint})
	}
	packet := must.Get(psbt.NewFromUnsignedTx(tx))
	packet.Inputs = inputs
	return must.Get(EncodePSBT(packet))
}

// signSlots signs as the holders of the root would: it applies each slot's tweaks to the secret key.
func signSlots(slots []Slot) (signatures [][]byte) {
	for _, slot := range slots {
		secret := rootSecret.Key
		for i, tweak := range slot.Key.Tweaks {
			if slot.Key.XOnly[i] && btcec.PrivKeyFromScalar(&secret).PubKey().SerializeCompressed()[0] == 3 {
				secret.Negate()
			}
			var scalar btcec.ModNScalar
			scalar.SetBytes(&tweak)
			secret.Add(&scalar)
		}
		signature := must.Get(schnorr.Sign(btcec.PrivKeyFromScalar(&secret), slot.Sighash[:]))
		signatures = append(signatures, signature.Serialize())
	}
	return signatures
}

func signPSBT(t *testing.T, data []byte) *PSBT {
	t.Helper()
	p := must.Get(DecodePSBT(data))
	slots, err := p.Slots(testRoot())
	if err != nil {
		t.Fatalf("finding the slots: %v", err)
	}
	return must.Get(DecodePSBT(must.Get(p.WithSignatures(slots, signSlots(slots)))))
}

// spends returns a witness for each signature of an input. Each leaf must need one signature only.
func spends(in psbt.PInput) (witnesses []wire.TxWitness) {
	if in.TaprootKeySpendSig != nil {
		witnesses = append(witnesses, wire.TxWitness{in.TaprootKeySpendSig})
	}
	for _, leaf := range in.TaprootLeafScript {
		hash := txscript.NewBaseTapLeaf(leaf.Script).TapHash()
		for _, s := range in.TaprootScriptSpendSig {
			signature := slices.Clone(s.Signature)
			if s.SigHash != txscript.SigHashDefault {
				signature = append(signature, byte(s.SigHash))
			}
			if bytes.Equal(s.LeafHash, hash[:]) {
				witnesses = append(witnesses, wire.TxWitness{signature, leaf.Script, leaf.ControlBlock})
			}
		}
	}
	return witnesses
}

// runInput runs the script engine on one input with a witness.
func runInput(p *PSBT, i int, witness wire.TxWitness, spent ...*wire.TxOut) error {
	tx := p.Tx().Copy()
	tx.TxIn[i].Witness = witness
	prevouts := fetcher(tx, spent)
	return runScripts(tx, i, spent[i], txscript.NewTxSigHashes(tx, prevouts), prevouts, nil,
		txscript.StandardVerifyFlags)
}

// TestEveryPathThatNamesTheKeyIsSigned checks rule signer-12 with the script engine. It signs key paths and leaves for
// the root key and its children, using each sighash type, alongside another owner's input.
func TestEveryPathThatNamesTheKeyIsSigned(t *testing.T) {
	child, path := derivation(86, 0, 7)
	derived := func(in psbt.PInput) psbt.PInput {
		in.TaprootBip32Derivation = path
		return in
	}
	noRoot := taprootInput(rootPublic, checkSig(rootPublic))
	noRoot.TaprootMerkleRoot = nil
	unconfirmed := taprootInput(rootPublic)
	unconfirmed.NonWitnessUtxo = &wire.MsgTx{TxIn: []*wire.TxIn{{}}, TxOut: []*wire.TxOut{unconfirmed.WitnessUtxo}}
	unconfirmed.WitnessUtxo = nil
	// The foreign input is finalized, so the cases don't have to search our addresses for it.
	foreign := taprootInput(otherPublic)
	foreign.FinalScriptWitness = []byte{0}
	for name, test := range map[string]struct {
		input      psbt.PInput
		signatures int
	}{
		"key path":               {taprootInput(rootPublic), 1},
		"key path of a child":    {derived(taprootInput(child)), 1},
		"key path with scripts":  {taprootInput(rootPublic, checkSig(otherPublic)), 1},
		"leaf beside a refund":   {taprootInput(otherPublic, checkSig(rootPublic), checkSig(otherPublic)), 1},
		"all paths":              {derived(taprootInput(child, checkSig(child), checkSig(rootPublic))), 3},
		"leaf without tree root": {noRoot, 1},
		"previous transaction":   {unconfirmed, 1},
	} {
		for _, hashType := range []txscript.SigHashType{0, 1, 2, 3, 0x81, 0x82, 0x83} {
			test.input.SighashType = hashType
			signed := signPSBT(t, encodePSBT(foreign, test.input))
			witnesses := spends(signed.packet.Inputs[1])
			if others := len(spends(signed.packet.Inputs[0])); len(witnesses) != test.signatures || others > 0 {
				t.Errorf("%s: %d signatures and %d in the foreign input, want %d and none",
					name, len(witnesses), others, test.signatures)
			}
			for _, witness := range witnesses {
				if err := runInput(signed, 1, witness, signed.Spent(0), signed.Spent(1)); err != nil {
					t.Errorf("%s, sighash type %#x: %v", name, hashType, err)
				}
			}
		}
	}
}

func TestAnyoneCanPayNeedsNoOtherSpentOutputs(t *testing.T) {
	ours := taprootInput(rootPublic)
	ours.SighashType = txscript.SigHashAll | txscript.SigHashAnyOneCanPay
	signed := signPSBT(t, encodePSBT(psbt.PInput{}, ours))
	unknown := taprootInput(otherPublic).WitnessUtxo
	if err := runInput(signed, 1, spends(signed.packet.Inputs[1])[0], unknown, ours.WitnessUtxo); err != nil {
		t.Errorf("spending beside an input that the PSBT did not describe: %v", err)
	}
}

func TestSigningTwiceKeepsTheSignaturesOfOthers(t *testing.T) {
	both := slices.Concat(checkSig(otherPublic), []byte{txscript.OP_VERIFY}, checkSig(rootPublic))
	in := taprootInput(otherPublic, both)
	leaf := txscript.NewBaseTapLeaf(both).TapHash()
	theirs := must.Get(schnorr.Sign(otherSecret, leaf[:])).Serialize()
	in.TaprootScriptSpendSig = []*psbt.TaprootScriptSpendSig{
		{XOnlyPubKey: schnorr.SerializePubKey(otherPublic), LeafHash: leaf[:], Signature: theirs},
	}

	signed := signPSBT(t, must.Get(signPSBT(t, encodePSBT(in)).Bytes()))

	var kept []byte
	for _, s := range signed.packet.Inputs[0].TaprootScriptSpendSig {
		if s.EqualKey(in.TaprootScriptSpendSig[0]) {
			kept = s.Signature
		}
	}
	if got := len(signed.packet.Inputs[0].TaprootScriptSpendSig); got != 2 || !bytes.Equal(kept, theirs) {
		t.Errorf("%d signatures, the other owner's is %x; want 2 and %x", got, kept, theirs)
	}
}

// TestPSBTThatMisleadsIsNotSigned checks rule signer-12: an input that refers to the key but can't be signed is an
// error.
func TestPSBTThatMisleadsIsNotSigned(t *testing.T) {
	child, _ := derivation(1)
	tests := map[string]struct {
		change func(other, ours *psbt.PInput)
		want   error
	}{
		"not our key":          {func(_, in *psbt.PInput) { *in = taprootInput(otherPublic) }, ErrNothingToSign},
		"child without a path": {func(_, in *psbt.PInput) { *in = taprootInput(child) }, ErrNothingToSign},
		"finalized":            {func(_, in *psbt.PInput) { in.FinalScriptWitness = []byte{0} }, ErrNothingToSign},
		"no spent output":      {func(_, in *psbt.PInput) { in.WitnessUtxo = nil }, ErrPSBT},
		"no foreign output":    {func(other, _ *psbt.PInput) { other.WitnessUtxo = nil }, ErrPSBT},
		"wrong Merkle root":    {func(_, in *psbt.PInput) { in.TaprootMerkleRoot = make([]byte, 32) }, ErrPSBT},
		"short Merkle root":    {func(_, in *psbt.PInput) { in.TaprootMerkleRoot = []byte{1} }, ErrPSBT},
		"unknown sighash type": {func(_, in *psbt.PInput) { in.SighashType = 0x101 }, ErrPSBT},
		"leaf of another tree": {func(_, in *psbt.PInput) {
			in.TaprootLeafScript = taprootInput(otherPublic, checkSig(rootPublic)).TaprootLeafScript
		}, ErrPSBT},
		"wrong derivation": {func(_, in *psbt.PInput) {
			_, in.TaprootBip32Derivation = derivation(1)
			in.TaprootBip32Derivation[0].Bip32Path[0] = 2
		}, ErrPSBT},
		"two amounts": {func(_, in *psbt.PInput) {
			smaller := wire.NewTxOut(1, in.WitnessUtxo.PkScript)
			in.NonWitnessUtxo = &wire.MsgTx{TxIn: []*wire.TxIn{{}}, TxOut: []*wire.TxOut{smaller}}
		}, ErrPSBT},
	}

	for name, test := range tests {
		other, ours := taprootInput(otherPublic), taprootInput(rootPublic)
		test.change(&other, &ours)
		if _, err := must.Get(DecodePSBT(encodePSBT(other, ours))).Slots(testRoot()); !errors.Is(err, test.want) {
			t.Errorf("%s: error %v, want %v", name, err, test.want)
		}
	}
}

func TestSignaturesOfOnePSBTAreBounded(t *testing.T) {
	inputs := slices.Repeat([]psbt.PInput{taprootInput(rootPublic, checkSig(rootPublic))}, MaxPSBTSignatures/2+1)
	if _, err := must.Get(DecodePSBT(encodePSBT(inputs...))).Slots(testRoot()); !errors.Is(err, ErrPSBT) {
		t.Errorf("%d inputs with two slots each: error %v, want %v", len(inputs), err, ErrPSBT)
	}
}

// FuzzSlots checks that any PSBT with slots can take their signatures, and then has the same slots.
func FuzzSlots(f *testing.F) {
	child, path := derivation(0, 1)
	in := taprootInput(child, checkSig(child), checkSig(otherPublic))
	in.TaprootBip32Derivation = path
	f.Add(encodePSBT(in, taprootInput(rootPublic)))
	f.Fuzz(func(t *testing.T, data []byte) {
		p, err := DecodePSBT(data)
		if err != nil {
			return
		}
		slots, err := p.Slots(testRoot())
		if err != nil {
			return
		}
		if again := must.Get(signPSBT(t, data).Slots(testRoot())); len(again) != len(slots) {
			t.Errorf("the signed PSBT has %d slots, want %d", len(again), len(slots))
		}
	})
}

// TestLargeLeafIsNotSignedByManyKeys checks rule signer-12: each signature hashes its leaf, and the validator gets a
// copy of that leaf with each slot. Without a limit, half a megabyte would become more than a hundred.
func TestLargeLeafIsNotSignedByManyKeys(t *testing.T) {
	for keys, want := range map[uint32]error{2: nil, 3: ErrPSBT} {
		script := bytes.Repeat([]byte{txscript.OP_NOP}, 450<<10)
		var paths []*psbt.TaprootBip32Derivation
		for index := range keys {
			child, path := derivation(index)
			script, paths = append(script, checkSig(child)...), append(paths, path...)
		}
		in := taprootInput(otherPublic, script)
		in.TaprootBip32Derivation = paths
		if _, err := must.Get(DecodePSBT(encodePSBT(in))).Slots(testRoot()); !errors.Is(err, want) {
			t.Errorf("a leaf of %d bytes with %d of our keys: error %v, want %v", len(script), keys, err, want)
		}
	}
}

// TestCountsInAPSBTAllocateNothing sends transactions that announce millions of elements and then end.
func TestCountsInAPSBTAllocateNothing(t *testing.T) {
	version := []byte{2, 0, 0, 0}
	oneInput := append([]byte{1}, make([]byte, 41)...)
	count := func(n uint32) []byte { return binary.LittleEndian.AppendUint32([]byte{0xfe}, n) }
	unsigned := slices.Concat(version, oneInput, []byte{1}, make([]byte, 9+4))
	tests := map[string][][]byte{
		"inputs":            {slices.Concat(version, count(800_000))},
		"outputs":           {slices.Concat(version, oneInput, count(3_700_000))},
		"outputs of parent": {unsigned, slices.Concat(version, oneInput, count(3_700_000))},
		"witness of parent": {unsigned, slices.Concat(version, []byte{0, 1}, oneInput, []byte{0}, count(4_000_000))},
	}

	for name, transactions := range tests {
		data := bytes.NewBuffer(slices.Clone(psbtMagic))
		for _, tx := range transactions {
			psbtMap{field(0, tx)}.write(data)
		}

		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := DecodePSBT(data.Bytes())
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; !errors.Is(err, ErrPSBT) || allocated > 32<<20 {
			t.Errorf("%s: %d bytes allocated %d MiB, error %v; want little and %v",
				name, data.Len(), allocated>>20, err, ErrPSBT)
		}
	}
}
