package bitcoin

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

// bareInput returns an input that spends the address at path. Its only field is the spent output.
func bareInput(path ...uint32) psbt.PInput {
	child, _ := derivation(path...)
	return psbt.PInput{WitnessUtxo: taprootInput(child).WitnessUtxo}
}

// TestOwnInputsAreFoundByTheirScripts checks rule signer-12 with the script engine.
func TestOwnInputsAreFoundByTheirScripts(t *testing.T) {
	noInternalKey := bareInput(7, 7, 7)
	_, noInternalKey.TaprootBip32Derivation = derivation(7, 7, 7)

	electrum := bareInput(0, 5000)
	far, path := derivation(0, 5000)
	electrum.Bip32Derivation = []*psbt.Bip32Derivation{{
		PubKey:               far.SerializeCompressed(),
		MasterKeyFingerprint: path[0].MasterKeyFingerprint,
		Bip32Path:            path[0].Bip32Path,
	}}

	otherOrigin := bareInput(1, 5000)
	_, path = derivation(1, 5000)
	path[0].MasterKeyFingerprint = 0
	path[0].Bip32Path = []uint32{hardened + 86, hardened, hardened, 1, 5000}
	otherOrigin.TaprootBip32Derivation = path

	near, _ := derivation(0, 3)
	inputs := []psbt.PInput{
		taprootInput(rootPublic), bareInput(), bareInput(0, 0), bareInput(1, 99), noInternalKey, electrum, otherOrigin,
		taprootInput(near, checkSig(otherPublic)), taprootInput(otherPublic, checkSig(near)),
	}
	foreign := len(inputs)
	inputs = append(inputs, taprootInput(otherPublic, checkSig(otherPublic)))
	inputs[foreign].TaprootBip32Derivation = path

	signed := signPSBT(t, encodePSBT(inputs...))
	if got := len(spends(signed.packet.Inputs[foreign])); got != 0 {
		t.Errorf("another owner's input has %d signatures, want none", got)
	}

	var spent []*wire.TxOut
	for _, in := range inputs {
		spent = append(spent, in.WitnessUtxo)
	}
	for i, in := range signed.packet.Inputs[:foreign] {
		if witnesses := spends(in); len(witnesses) != 1 {
			t.Errorf("input %d has %d signatures, want 1", i, len(witnesses))
		} else if err := runInput(signed, i, witnesses[0], spent...); err != nil {
			t.Errorf("input %d: %v", i, err)
		}
	}
}

// editedPSBT returns a PSBT with one input of the root. edit gets the global map, the input and the two outputs.
func editedPSBT(edit func([]psbtMap)) []byte {
	data := encodePSBT(taprootInput(rootPublic))
	var maps []psbtMap
	for r := bytes.NewReader(data[len(psbtMagic):]); r.Len() > 0; {
		maps = append(maps, must.Get(readPSBTMap(r, data)))
	}
	edit(maps)
	b := bytes.NewBuffer(slices.Clone(psbtMagic))
	for _, m := range maps {
		m.write(b)
	}
	return b.Bytes()
}

func withField(place int, key, value []byte) []byte {
	return editedPSBT(func(maps []psbtMap) { maps[place] = append(psbtMap{{key, value}}, maps[place]...) })
}

func TestUnknownFieldsArePreserved(t *testing.T) {
	want := must.Get(must.Get(DecodePSBT(encodePSBT(taprootInput(rootPublic)))).Slots(testRoot()))[0].Sighash
	wide := []byte{0xfd, 3, 1} // the type 0x103, whose low byte is that of an input's sighash type
	for name, test := range map[string]struct {
		place int
		key   []byte
	}{
		"odd xpub":            {0, append([]byte{1}, make([]byte, 78)...)},
		"global wide type":    {0, wide},
		"wide type in input":  {1, wide},
		"wide type in output": {3, wide},
	} {
		t.Run(name, func(t *testing.T) {
			data := withField(test.place, test.key, le32(2))
			if _, err := DecodePSBT(data); err != nil {
				t.Fatal(err)
			}
			signed := signPSBT(t, data)
			if !bytes.Contains(must.Get(signed.Bytes()), slices.Concat(test.key, []byte{4}, le32(2))) {
				t.Error("the signed PSBT is missing the field")
			}
			if got := must.Get(signed.Slots(testRoot()))[0].Sighash; got != want {
				t.Errorf("sighash = %x, want %x as without the field", got, want)
			}
		})
	}
}

func TestSpentScriptsOfAnySizeAreReadExactly(t *testing.T) {
	for _, size := range []int{0, 252, 253} {
		want := wire.NewTxOut(5, make([]byte, size))
		p, err := DecodePSBT(encodePSBT(psbt.PInput{WitnessUtxo: want}))
		if err != nil || !equalOutputs(p.Spent(0), want) {
			t.Errorf("a script of %d bytes: error %v, want the same output", size, err)
		}
	}
}

func TestPSBTErrorsDescribeTheProblem(t *testing.T) {
	ours := taprootInput(rootPublic)
	parent := &wire.MsgTx{TxIn: []*wire.TxIn{{}}, TxOut: []*wire.TxOut{ours.WitnessUtxo}}
	hugeIndex := mustPacket(t, encodePSBT(psbt.PInput{NonWitnessUtxo: parent}))
	hugeIndex.UnsignedTx.TxIn[0].PreviousOutPoint.Index = 1 << 31 // negative as an int of 32 bits
	negativeOutput := mustPacket(t, encodePSBT(ours))
	negativeOutput.UnsignedTx.TxOut[1].Value = -1
	falseKey := bareInput()
	falseKey.TaprootInternalKey = taprootInput(otherPublic).TaprootInternalKey
	negativeInput := psbt.PInput{WitnessUtxo: wire.NewTxOut(-1, []byte{1})}
	for want, data := range map[string][]byte{
		"input 0 is missing its spent output": encodePSBT(psbt.PInput{}),
		"input 1 is missing its spent output": encodePSBT(ours, psbt.PInput{}),
		"needs its BIP 32 derivation":         encodePSBT(bareInput(0, 100)),
		"input 0 does not match":              mustSerialize(t, hugeIndex),
		"input amounts":                       encodePSBT(ours, negativeInput),
		"output amounts":                      mustSerialize(t, negativeOutput),
		"input 0: field 0x13":                 withField(1, []byte{0x13}, []byte{1}),
		"output 1: field 0x5":                 withField(3, []byte{5}, []byte{1}),
		"input 0: field 0x1 is not an output": editedPSBT(func(m []psbtMap) { m[1][0].value[8]-- }),
		"global map: duplicate field 0x0":     editedPSBT(func(m []psbtMap) { m[0] = append(m[0], m[0][0]) }),
		"the internal key is not":             encodePSBT(falseKey),
		"magic bytes":                         []byte("AgAAAAE="),
	} {
		p, err := DecodePSBT(data)
		if err == nil {
			_, err = p.Slots(testRoot())
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q in it", err, want)
		}
	}
}

func TestShrinkKeepsThePreviousTransactionsOfLegacyInputsLongest(t *testing.T) {
	withParent := func(out *wire.TxOut) psbt.PInput {
		large := []*wire.TxIn{{SignatureScript: make([]byte, 1000)}}
		return psbt.PInput{NonWitnessUtxo: &wire.MsgTx{TxIn: large, TxOut: []*wire.TxOut{out}}}
	}
	p := must.Get(DecodePSBT(encodePSBT(withParent(bareInput().WitnessUtxo), withParent(wire.NewTxOut(7, []byte{1})))))
	sighash := must.Get(p.Slots(testRoot()))[0].Sighash
	for limit, want := range map[int][2]bool{3000: {true, true}, 2000: {false, true}, 1000: {}} {
		small := must.Get(DecodePSBT(must.Get(p.Shrink(limit))))
		in := small.packet.Inputs
		got := [2]bool{in[0].NonWitnessUtxo != nil, in[1].NonWitnessUtxo != nil}
		if got != want || must.Get(small.Slots(testRoot()))[0].Sighash != sighash {
			t.Errorf("Shrink(%d) kept previous transactions %v, want %v and the same sighash", limit, got, want)
		}
	}
	if _, err := p.Shrink(100); !errors.Is(err, ErrPSBT) || !strings.Contains(err.Error(), "fewer inputs") {
		t.Errorf("Shrink(100): error %v, want an ErrPSBT that says to spend fewer inputs", err)
	}
}

// Another decoder might pick the other value. btcd never sees some of these fields, so it can't notice the duplicate.
func TestDuplicateFieldsAreRefused(t *testing.T) {
	spent := []byte{byte(psbt.WitnessUtxoType)}
	otherOutput := slices.Concat(le32(1), le32(0), []byte{34}, p2tr([32]byte{1}))
	twice := func(key ...byte) psbtMap { return psbtMap{{key, le32(1)}, {key, le32(2)}} }
	tests := map[string]struct {
		place  int
		fields psbtMap
	}{
		"spent output": {place: 1, fields: psbtMap{{spent, otherOutput}}}, // The input already has one.
		"odd xpub":     {place: 0, fields: twice(1, 0)},
		"wide type":    {place: 3, fields: twice(0xfd, 3, 1)},
	}

	for name, test := range tests {
		data := editedPSBT(func(m []psbtMap) { m[test.place] = append(m[test.place], test.fields...) })

		_, err := DecodePSBT(data)

		if err == nil || !strings.Contains(err.Error(), "duplicate field") {
			t.Errorf("%s: error %v, want a duplicate field", name, err)
		}
	}
}

// A proposer could use any other branch to hide change from the wallet, or to have it credited to a customer.
func TestOnlyChangeAddressesAreOwnPaths(t *testing.T) {
	for branch := range Pool + 2 {
		path := []uint32{uint32(branch), 0}
		child, claim := derivation(path...)
		packet := mustPacket(t, encodePSBT(taprootInput(rootPublic)))
		packet.UnsignedTx.TxOut[0] = taprootInput(child).WitnessUtxo
		packet.Outputs[0].TaprootBip32Derivation = claim

		got := testRoot().OwnPaths(packet)[0]

		if want := branch == Change; slices.Equal(got, path) != want {
			t.Errorf("branch %d: path %v, want it accepted = %t", branch, got, want)
		}
	}
}
