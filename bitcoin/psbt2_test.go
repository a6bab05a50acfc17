package bitcoin

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

// version2 holds the maps of a version 2 PSBT, so that a test can edit them before encoding.
type version2 struct {
	global    psbtMap
	ins, outs []psbtMap
}

func le32(n uint32) []byte { return binary.LittleEndian.AppendUint32(nil, n) }

// asVersion2 converts a PSBT of version 0 to version 2.
func asVersion2(t testing.TB, data []byte) *version2 {
	t.Helper()
	r := bytes.NewReader(data[len(psbtMagic):])
	next := func() psbtMap { return must.Get(readPSBTMap(r, data)) }

	global := next()
	raw := must.Get(global.need(globalUnsignedTx, anySize))
	tx := new(wire.MsgTx)
	must.Do(t, tx.DeserializeNoWitness(bytes.NewReader(raw)))

	v := &version2{global: append(global,
		field(globalTxVersion, le32(uint32(tx.Version))),
		field(globalLockTime, le32(tx.LockTime)),
		field(globalInputs, []byte{byte(len(tx.TxIn))}),
		field(globalOutputs, []byte{byte(len(tx.TxOut))}),
		field(globalVersion, le32(2)))}
	for _, in := range tx.TxIn {
		v.ins = append(v.ins, append(next(), field(inTxID, in.PreviousOutPoint.Hash[:]),
			field(inIndex, le32(in.PreviousOutPoint.Index)),
			field(inSequence, le32(in.Sequence))))
	}
	for _, out := range tx.TxOut {
		v.outs = append(v.outs, append(next(),
			field(outAmount, binary.LittleEndian.AppendUint64(nil, uint64(out.Value))),
			field(outScript, out.PkScript)))
	}
	return v
}

func (v *version2) bytes() []byte {
	var b bytes.Buffer
	b.Write(psbtMagic)
	for _, m := range slices.Concat([]psbtMap{v.global}, v.ins, v.outs) {
		m.write(&b)
	}
	return b.Bytes()
}

// TestPSBTVersion2 checks that a PSBT of version 2 decodes to exactly the same fields as its version 0 form.
func TestPSBTVersion2(t *testing.T) {
	s := sampleTx(t)
	old := mustPSBT(t, s, nil)
	p, err := DecodePSBT(asVersion2(t, old).bytes())
	if err != nil {
		t.Fatal(err)
	}
	if got, err := EncodePSBT(p.Packet()); err != nil || !bytes.Equal(got, old) {
		t.Errorf("%v\n%x, want\n%x", err, got, old)
	}
}

// TestPSBTVersion2Vectors runs the test vectors of BIP 370. Each valid PSBT must keep all its fields when it's
// encoded again.
func TestPSBTVersion2Vectors(t *testing.T) {
	file := must.Get(os.ReadFile("testdata/bip370.txt"))
	valid, invalid := 0, 0
	for line := range strings.Lines(string(file)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		f := strings.Split(strings.TrimSpace(line), "\t")
		want := f[0]
		name := f[1]
		data := []byte(f[2])

		p, err := DecodePSBT(data)
		if want == "invalid" {
			invalid++
			if !errors.Is(err, ErrPSBT) {
				t.Errorf("decoding the invalid vector %s: error %v, want ErrPSBT", name, err)
			}
			continue
		}

		valid++
		if err != nil || (want != "valid" && want != strconv.Itoa(int(p.Tx().LockTime))) {
			t.Errorf("%s: %v, want lock time %s", name, err, want)
			continue
		}
		wantSameFields(t, name, must.Get(p.Bytes()), must.Get(binaryPSBT(data)))
	}

	if valid != 23 || invalid != 25 {
		t.Errorf("ran %d valid and %d invalid PSBTs, want 23 and 25", valid, invalid)
	}
}

// wantSameFields compares two binary PSBTs, ignoring the order of the fields in each map.
func wantSameFields(t *testing.T, name string, got, want []byte) {
	t.Helper()
	list := func(data []byte) []string {
		var fields []string
		r := bytes.NewReader(data[len(psbtMagic):])
		for i := 0; r.Len() > 0; i++ {
			for _, pair := range must.Get(readPSBTMap(r, data)) {
				fields = append(fields, fmt.Sprintf("%d:%x=%x", i, pair.key, pair.value))
			}
		}
		slices.Sort(fields)
		return fields
	}
	if !slices.Equal(list(got), list(want)) {
		t.Errorf("%s: got fields\n%v\nwant\n%v", name, list(got), list(want))
	}
}

// Signing adds the signatures and updates the modifiable flags (BIP 370, Signer). Everything else must stay the same.
func TestSignedPSBTKeepsVersion2(t *testing.T) {
	const (
		all    = txscript.SigHashAll
		none   = txscript.SigHashNone
		single = txscript.SigHashSingle
		anyone = txscript.SigHashAnyOneCanPay
	)
	tests := []struct {
		name          string
		sighashes     []txscript.SigHashType // one for each input
		before, after []byte                 // modifiable flags; nil if the field is absent
	}{
		{"no flags", []txscript.SigHashType{all}, nil, nil},
		{"default", []txscript.SigHashType{txscript.SigHashDefault}, []byte{0b011}, []byte{0}},
		{"anyone can pay", []txscript.SigHashType{all | anyone}, []byte{0b011}, []byte{0b001}},
		{"none", []txscript.SigHashType{none}, []byte{0b011}, []byte{0b010}},
		{"single", []txscript.SigHashType{single | anyone}, []byte{0b011}, []byte{0b101}},
		{"single without flags", []txscript.SigHashType{single}, nil, []byte{0b100}},
		{"two types", []txscript.SigHashType{all, none | anyone}, []byte{0b011}, []byte{0}},
		{"unknown flags", []txscript.SigHashType{all}, []byte{0xff}, []byte{0xfc}},
	}

	for _, test := range tests {
		var inputs []psbt.PInput
		for _, sighash := range test.sighashes {
			in := taprootInput(rootPublic)
			in.SighashType = sighash
			inputs = append(inputs, in)
		}
		sign := func(p *PSBT) []byte {
			signatures := slices.Repeat([][]byte{bytes.Repeat([]byte{1}, 64)}, len(inputs))
			return must.Get(p.WithSignatures(must.Get(p.Slots(testRoot())), signatures))
		}
		convert := func(version0, flags []byte) []byte {
			v := asVersion2(t, version0)
			v.ins[0] = append(v.ins[0], field(inHeightLock, le32(7)))
			if flags != nil {
				v.global = append(v.global, field(globalModifiable, flags))
			}
			return v.bytes()
		}
		version0 := encodePSBT(inputs...)
		want := convert(sign(must.Get(DecodePSBT(version0))), test.after)
		request := convert(version0, test.before)
		p := must.Get(DecodePSBT(request))

		wantSameFields(t, test.name, sign(p), want)
		wantSameFields(t, test.name+", original", must.Get(p.Bytes()), request)
	}
}

func TestShrunkPSBTKeepsVersion2(t *testing.T) {
	in := taprootInput(rootPublic)
	in.NonWitnessUtxo = &wire.MsgTx{TxIn: []*wire.TxIn{{}}, TxOut: []*wire.TxOut{in.WitnessUtxo}}
	v := asVersion2(t, encodePSBT(in))
	full := v.bytes()
	must.Get(v.ins[0].need(byte(psbt.NonWitnessUtxoType), anySize))
	small := v.bytes()

	p := must.Get(DecodePSBT(full))

	wantSameFields(t, "at the limit", must.Get(p.Shrink(len(full))), full)
	wantSameFields(t, "over the limit", must.Get(p.Shrink(len(full)-1)), small)
}

func TestPSBTVersion2RejectsEditedTransaction(t *testing.T) {
	p := must.Get(DecodePSBT(asVersion2(t, mustPSBT(t, sampleTx(t), nil)).bytes()))
	p.Packet().UnsignedTx.TxOut[0].Value++

	if _, err := p.Bytes(); !errors.Is(err, ErrPSBT) {
		t.Errorf("Bytes = %v, want ErrPSBT", err)
	}
}

func TestPSBTVersion2LockTime(t *testing.T) {
	const time = txscript.LockTimeThreshold
	type needs struct{ time, height uint32 } // 0: none
	tests := []struct {
		name   string
		inputs []needs
		want   uint32 // 0: refused
	}{
		{"no input needs a lock time", []needs{{}, {}, {}}, 321},
		{"heights", []needs{{0, 5}, {}, {0, 9}}, 9},
		{"times", []needs{{time + 7, 0}, {}, {time, 0}}, time + 7},
		{"both, and a height", []needs{{time, 5}, {0, 3}, {}}, 5},
		{"both, and a time", []needs{{time, 5}, {time + 1, 0}, {}}, time + 1},
		{"either", []needs{{time, 5}, {time + 2, 6}, {}}, 6},
		{"a time and a height", []needs{{time, 0}, {0, 5}, {}}, 0},
		{"a height as time", []needs{{5, 0}, {}, {}}, 0},
		{"a time as height", []needs{{0, time}, {}, {}}, 0},
	}

	for _, r := range tests {
		v := asVersion2(t, mustPSBT(t, sampleTx(t), nil)) // of lock time 321
		for i, n := range r.inputs {
			if n.time != 0 {
				v.ins[i] = append(v.ins[i], field(inTimeLock, le32(n.time)))
			}
			if n.height != 0 {
				v.ins[i] = append(v.ins[i], field(inHeightLock, le32(n.height)))
			}
		}

		p, err := DecodePSBT(v.bytes())
		switch {
		case r.want == 0:
			if !errors.Is(err, ErrPSBT) {
				t.Errorf("%s: error %v, want ErrPSBT", r.name, err)
			}
		case err != nil:
			t.Errorf("%s: error %v, want the lock time %d", r.name, err, r.want)
		case p.Tx().LockTime != r.want:
			t.Errorf("%s: lock time %d, want %d", r.name, p.Tx().LockTime, r.want)
		}
	}
}

func TestPSBTVersion2Refuses(t *testing.T) {
	old := mustPSBT(t, sampleTx(t), nil)
	without := func(m *psbtMap, kind byte) {
		*m = slices.DeleteFunc(*m, func(f psbtPair) bool { return bytes.Equal(f.key, []byte{kind}) })
	}

	edits := map[string]func(*version2){
		"no transaction version": func(v *version2) { without(&v.global, globalTxVersion) },
		"no number of inputs":    func(v *version2) { without(&v.global, globalInputs) },
		"no number of outputs":   func(v *version2) { without(&v.global, globalOutputs) },
		"a transaction":          func(v *version2) { v.global = append(v.global, field(globalUnsignedTx, nil)) },
		"version 3": func(v *version2) {
			without(&v.global, globalVersion)
			v.global = append(v.global, field(globalVersion, le32(3)))
		},
		"two lock times":    func(v *version2) { v.global = append(v.global, field(globalLockTime, le32(1))) },
		"no transaction ID": func(v *version2) { without(&v.ins[0], inTxID) },
		"no index":          func(v *version2) { without(&v.ins[1], inIndex) },
		"long sequence": func(v *version2) {
			without(&v.ins[1], inSequence)
			v.ins[1] = append(v.ins[1], field(inSequence, make([]byte, 5)))
		},
		"no amount":        func(v *version2) { without(&v.outs[0], outAmount) },
		"no script":        func(v *version2) { without(&v.outs[1], outScript) },
		"a missing output": func(v *version2) { v.outs = v.outs[1:] },
		"an extra output":  func(v *version2) { v.outs = append(v.outs, v.outs[0]) },
		"a huge input count": func(v *version2) {
			without(&v.global, globalInputs)
			v.global = append(v.global, field(globalInputs, bytes.Repeat([]byte{255}, 9)))
		},
	}

	for name, edit := range edits {
		v := asVersion2(t, old)
		edit(v)
		if _, err := DecodePSBT(v.bytes()); !errors.Is(err, ErrPSBT) {
			t.Errorf("decoding with %s: error %v, want ErrPSBT", name, err)
		}
	}
}

func field(kind byte, value []byte) psbtPair { return psbtPair{[]byte{kind}, value} }
