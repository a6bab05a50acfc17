package bitcoin

import (
	"bytes"
	"encoding/base64"
	"errors"
	"testing"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestPSBTRoundTrip(t *testing.T) {
	s := sampleTx(t)
	unsigned := mustPSBT(t, s, nil)
	for name, data := range map[string][]byte{
		"binary": unsigned,
		"base64": []byte(base64.StdEncoding.EncodeToString(unsigned) + "\n"),
	} {
		p, err := DecodePSBT(data)
		if err != nil {
			t.Fatalf("decoding the %s PSBT: %v", name, err)
		}
		if back, err := p.Bytes(); err != nil || !bytes.Equal(back, unsigned) {
			t.Errorf("the %s PSBT encodes to %x, %v; want %x", name, back, err, unsigned)
		}
		if _, err := p.Extract(); !errors.Is(err, ErrPSBT) {
			t.Errorf("%s: Extract of an unsigned PSBT = %v, want ErrPSBT", name, err)
		}
	}
}

func mustPacket(t testing.TB, data []byte) *psbt.Packet {
	t.Helper()
	packet, err := psbt.NewFromRawBytes(bytes.NewReader(data), false)
	if err != nil {
		t.Fatal(err)
	}
	return packet
}

func mustSerialize(t testing.TB, packet *psbt.Packet) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := packet.Serialize(&b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestPSBTExtract(t *testing.T) {
	s := sampleTx(t)
	sigs := s.signatures(t)
	want := must.Get(finish(s.tx, s.prevouts, sigs))
	finished := mustPSBT(t, s, sigs)
	// A signed PSBT that is not finalized yet has its signatures in TAP_KEY_SIG.
	packet := mustPacket(t, mustPSBT(t, s, nil))
	for i := range packet.Inputs {
		packet.Inputs[i].TaprootKeySpendSig = sigs[i][:]
	}

	for name, data := range map[string][]byte{"finished": finished, "signed": mustSerialize(t, packet)} {
		p := must.Get(DecodePSBT(data))
		got, err := p.Extract()
		if err != nil || got.WitnessHash() != want.WitnessHash() {
			t.Errorf("extracting from the %s PSBT: error %v, want none and the transaction %v",
				name, err, want.WitnessHash())
		}
	}

	rows := []struct {
		name string
		edit func(*psbt.PInput)
		want error
	}{
		{"zero signature", func(in *psbt.PInput) { copy(in.FinalScriptWitness[2:], make([]byte, 64)) }, ErrSignature},
		{"bit flipped", func(in *psbt.PInput) { in.FinalScriptWitness[40] ^= 1 }, ErrSignature},
		{"another amount", func(in *psbt.PInput) { in.WitnessUtxo.Value++ }, ErrSignature},
		{"another script", func(in *psbt.PInput) { in.WitnessUtxo.PkScript[5] ^= 1 }, ErrSignature},
		{"anyone can spend", func(in *psbt.PInput) { in.WitnessUtxo.PkScript = []byte{txscript.OP_TRUE} },
			ErrSignature},
		{"no amount", func(in *psbt.PInput) { in.WitnessUtxo = nil }, ErrPSBT},
		{"two elements", func(in *psbt.PInput) { in.FinalScriptWitness[0] = 2 }, ErrPSBT},
		{"no signature", func(in *psbt.PInput) { in.FinalScriptWitness = nil }, ErrPSBT},
		{"overspends", func(in *psbt.PInput) { in.WitnessUtxo.Value = 1 }, ErrTx},
		{"negative", func(in *psbt.PInput) { in.WitnessUtxo.Value = -1 }, ErrTx},
	}

	for _, r := range rows {
		t.Run(r.name, func(t *testing.T) {
			packet := mustPacket(t, finished)
			r.edit(&packet.Inputs[1])
			p := must.Get(DecodePSBT(mustSerialize(t, packet)))
			if _, err := p.Extract(); !errors.Is(err, r.want) {
				t.Errorf("got %v, want %v", err, r.want)
			}
		})
	}
}

func TestDecodePSBTRefuses(t *testing.T) {
	s := sampleTx(t)
	good := mustPSBT(t, s, nil)
	twice := mustPacket(t, good)
	twice.UnsignedTx.TxIn[1].PreviousOutPoint = twice.UnsignedTx.TxIn[0].PreviousOutPoint
	rows := map[string][]byte{
		"empty":           nil,
		"no PSBT":         []byte("hello"),
		"cut short":       good[:len(good)-2],
		"trailing byte":   append(bytes.Clone(good), 0),
		"bad base64":      []byte("cHNidP8B!"),
		"too large":       make([]byte, 2*MaxPSBT),
		"duplicate input": mustSerialize(t, twice),
	}
	for name, data := range rows {
		if _, err := DecodePSBT(data); !errors.Is(err, ErrPSBT) && !errors.Is(err, ErrTx) {
			t.Errorf("decoding %s: error %v, want ErrPSBT or ErrTx", name, err)
		}
	}
}

func TestFinishRefuses(t *testing.T) {
	s := sampleTx(t)
	sigs := s.signatures(t)
	if _, err := finish(s.tx, s.prevouts, sigs[1:]); !errors.Is(err, ErrTx) {
		t.Errorf("finish with too few signatures = %v, want ErrTx", err)
	}
	sigs[0], sigs[1] = sigs[1], sigs[0]
	var bad *SignatureError
	if _, err := finish(s.tx, s.prevouts, sigs); !errors.As(err, &bad) || bad.Input != 0 {
		t.Errorf("finish with swapped signatures = %v, want a SignatureError for input 0", err)
	}
	if s.tx.HasWitness() {
		t.Error("finish modified the unsigned transaction")
	}
}

// DecodePSBT accepts an input with maxPSBTFields unknown fields, and rejects an input with more.
func TestPSBTWithManyFields(t *testing.T) {
	tx := wire.NewMsgTx(2)
	tx.AddTxIn(&wire.TxIn{})
	tx.AddTxOut(wire.NewTxOut(1000, []byte{0x51}))
	for _, fields := range []int{maxPSBTFields, maxPSBTFields + 1} {
		b := bytes.NewBuffer(bytes.Clone(psbtMagic))
		psbtMap{field(globalUnsignedTx, encodeTx(tx))}.write(b)
		for i := range fields {
			b.Write([]byte{3, 0x40, byte(i >> 8), byte(i), 0})
		}
		b.Write([]byte{0, 0})
		if _, err := DecodePSBT(b.Bytes()); errors.Is(err, ErrPSBT) != (fields > maxPSBTFields) {
			t.Errorf("DecodePSBT with %d fields = %v, want ErrPSBT only above the limit", fields, err)
		}
	}
}
