package epoch

import (
	"bytes"
	"errors"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// TestExitPSBT plays the wallet that holds the bond key, with no code of ours.
func TestExitPSBT(t *testing.T) {
	e := mustNew(t, founding(newSecret("K", 0), 3))
	state := &State{Epoch: e, TxID: outPoint("transition", 0).Hash}
	m := e.Members[0]
	x, err := state.Exit(0, m.Refund, bitcoin.PerVByte(3))
	if err != nil {
		t.Fatal(err)
	}
	raw, err := x.PSBT()
	if err != nil {
		t.Fatal(err)
	}
	sign := func(key secret, change func(*psbt.Packet)) *psbt.Packet {
		p, err := psbt.NewFromRawBytes(bytes.NewReader(raw), false)
		if err != nil {
			t.Fatal(err)
		}
		change(p)
		in, tx := &p.Inputs[0], p.UnsignedTx
		leaf := txscript.TapLeaf{LeafVersion: in.TaprootLeafScript[0].LeafVersion, Script: in.TaprootLeafScript[0].Script}
		prevouts := txscript.NewCannedPrevOutputFetcher(in.WitnessUtxo.PkScript, in.WitnessUtxo.Value)
		sig, err := txscript.RawTxInTapscriptSignature(tx, txscript.NewTxSigHashes(tx, prevouts), 0, in.WitnessUtxo.Value,
			in.WitnessUtxo.PkScript, leaf, txscript.SigHashDefault, key.PrivateKey)
		if err != nil {
			t.Fatal(err)
		}
		hash := leaf.TapHash()
		in.TaprootScriptSpendSig = []*psbt.TaprootScriptSpendSig{{XOnlyPubKey: schnorr.SerializePubKey(key.PubKey()), LeafHash: hash[:], Signature: sig}}
		return p
	}
	finish := func(p *psbt.Packet) (*wire.MsgTx, error) {
		var buf bytes.Buffer
		if err := p.Serialize(&buf); err != nil {
			t.Fatal(err)
		}
		decoded, err := bitcoin.DecodePSBT(buf.Bytes())
		if err != nil {
			t.Fatal(err)
		}
		return x.FinishPSBT(decoded)
	}
	bondKey := owner(t, m)
	same := func(*psbt.Packet) {}
	want, err := x.Sign(bondKey, [32]byte{})
	if err != nil {
		t.Fatal(err)
	}
	signed := sign(bondKey, same)
	if tx, err := finish(signed); err != nil || tx.TxHash() != want.TxHash() {
		t.Errorf("signed: %v", err)
	}
	if err := psbt.MaybeFinalizeAll(signed); err != nil {
		t.Fatal(err)
	}
	if tx, err := finish(signed); err != nil || tx.TxHash() != want.TxHash() {
		t.Errorf("finalized: %v", err)
	}
	// The wallet may pay a higher fee.
	if tx, err := finish(sign(bondKey, func(p *psbt.Packet) { p.UnsignedTx.TxOut[0].Value -= 100 })); err != nil || tx.TxOut[0].Value != want.TxOut[0].Value-100 {
		t.Errorf("higher fee: %v", err)
	}
	unsigned := sign(bondKey, same)
	unsigned.Inputs[0].TaprootScriptSpendSig = nil
	for name, test := range map[string]struct {
		packet *psbt.Packet
		want   error
	}{
		"not signed":             {unsigned, bitcoin.ErrPSBT},
		"another key":            {sign(newSecret("mallory", 0), same), bitcoin.ErrPSBT},
		"another coin":           {sign(bondKey, func(p *psbt.Packet) { p.UnsignedTx.TxIn[0].PreviousOutPoint.Index++ }), ErrExit},
		"a sequence below delay": {sign(bondKey, func(p *psbt.Packet) { p.UnsignedTx.TxIn[0].Sequence-- }), bitcoin.ErrSignature},
	} {
		if _, err := finish(test.packet); !errors.Is(err, test.want) {
			t.Errorf("%s: %v, want %v", name, err, test.want)
		}
	}
	changed := sign(bondKey, same)
	changed.UnsignedTx.TxOut[0].Value--
	if _, err := finish(changed); !errors.Is(err, bitcoin.ErrSignature) {
		t.Errorf("changed after signing: %v", err)
	}
}
