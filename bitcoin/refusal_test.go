package bitcoin

import (
	"encoding/base64"
	"math"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/refusal"
)

func TestRefusalsGiveTheirReason(t *testing.T) {
	list := func(rest []byte, payees ...Payee) error {
		return refusal.Of(NewPayoutListWithRest(Regtest, "", payees, rest))
	}
	script := testScript(1)
	s := sampleTx(t)
	payee := Payee{Script: script, Amount: 1000}
	bareKey := slices.Concat([]byte{33}, rootPublic.SerializeCompressed(), []byte{txscript.OP_CHECKSIG})
	longWitness := base64.StdEncoding.EncodeToString(append([]byte{23}, make([]byte, 23)...))

	refusal.Check(t, refusal.Table{
		{"the address of a bare key", refusal.Of(EncodeAddress(Regtest, bareKey)), "has no address"},
		{"a proof of funds", VerifyBIP322(script, nil, "pofAA=="), `"pof" is not supported`},
		{"a witness of 23 elements", VerifyBIP322(script, nil, longWitness), "not a base64-encoded witness"},
		{"too many payees", list(nil, slices.Repeat([]Payee{payee}, MaxPayees+1)...), "fit in a transaction"},
		{"the rest for a payee", list(script, payee), ErrDuplicatePayee.Error()},
		{"a negative amount", list(nil, Payee{Script: script, Amount: -1}), ErrAmount.Error() + ": -"},
		{"a deep path", refusal.Of(testRoot().Derive(make([]uint32, MaxDepth+1))), "steps, maximum is"},
		{"a hardened path", refusal.Of(testRoot().Derive([]uint32{hardened})), "hardened derivation"},
		{"no spent outputs", Verify(s.tx, nil), "0 spent outputs"},
		{"no inputs", Verify(&wire.MsgTx{TxOut: s.tx.TxOut}, nil), "no inputs or no outputs"},
		{"no outputs", Verify(&wire.MsgTx{TxIn: s.tx.TxIn}, s.prevouts), "no inputs or no outputs"},
		{"no witnesses", Verify(s.tx, s.prevouts), "input 0"},
	})
}

func TestPSBTsAreRefusedWithTheReason(t *testing.T) {
	good := encodePSBT(taprootInput(rootPublic))
	slots := func(data []byte) error {
		p, err := DecodePSBT(data)
		if err != nil {
			return err
		}
		return refusal.Of(p.Slots(testRoot()))
	}
	changed := func(change func(*psbt.Packet)) error {
		packet := mustPacket(t, good)
		change(packet)
		data, err := EncodePSBT(packet)
		if err != nil {
			return err
		}
		return slots(data)
	}
	output := func(value int64, size int) error {
		return changed(func(p *psbt.Packet) { p.UnsignedTx.TxOut[1] = wire.NewTxOut(value, make([]byte, size)) })
	}

	paddedCount := asVersion2(t, good)
	for i, f := range paddedCount.global {
		if f.key[0] == globalInputs {
			paddedCount.global[i] = field(globalInputs, []byte{1, 0})
		}
	}

	futureLeaf := taprootInput(otherPublic, checkSig(rootPublic))
	futureLeaf.TaprootLeafScript[0].LeafVersion += 2

	named := psbt.PInput{WitnessUtxo: wire.NewTxOut(1, []byte{1})}
	_, named.TaprootBip32Derivation = derivation()
	manyNamed := encodePSBT(slices.Repeat([]psbt.PInput{named}, MaxPSBTSignatures+1)...)

	var script []byte
	for index := range uint32(16) {
		key, _ := derivation(0, index)
		script = append(script, checkSig(key)...)
	}
	unnamed := taprootInput(otherPublic, script)
	unnamed.TaprootLeafScript[0].LeafVersion += 2 // so that the limit on signatures does not end the search
	manyUnnamed := encodePSBT(slices.Repeat([]psbt.PInput{unnamed}, 2*MaxPSBTSignatures/16+1)...)

	refusal.Check(t, refusal.Table{
		{"no packet", refusal.Of(EncodePSBT(nil)), "missing transaction"},
		{"no transaction", changed(func(p *psbt.Packet) { p.UnsignedTx = nil }), "missing transaction"},
		{"no input maps", changed(func(p *psbt.Packet) { p.Inputs = nil }), "describes 0 inputs"},
		{"no output maps", changed(func(p *psbt.Packet) { p.Outputs = nil }), "and 0 outputs"},
		{"a large file", slots(slices.Concat(psbtMagic, make([]byte, MaxPSBT))), "spend fewer inputs"},
		{"a large transaction", output(1, MaxTxSize), "nodes relay at most"},
		{"a sum that overflows", output(math.MaxInt64, 1), "output amounts"},
		{"a truncated field", slots(slices.Clip(good[:len(good)-10])), "unexpected end of data"},
		{"a padded count", slots(paddedCount.bytes()), "is not a number"},
		{"a short spent output", slots(editedPSBT(func(m []psbtMap) { m[1][0].value = nil })), "is not an output"},
		{"a leaf of a future version", slots(encodePSBT(futureLeaf)), ErrNothingToSign.Error()},
		{"too many derivations", slots(manyNamed), "derivations refer to this key"},
		{"too many keys in scripts", slots(manyUnnamed), "our keys occur more than"},
		{"no signatures", refusal.Of(must.Get(DecodePSBT(good)).WithSignatures(make([]Slot, 1), nil)), "for 1 slots"},
	})
	if err := slots(withField(0, []byte{globalVersion}, le32(0))); err != nil {
		t.Errorf("PSBT with an explicit version 0: error %v, want none", err)
	}
}
