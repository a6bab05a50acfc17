package bitcoin

import (
	"testing"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"
)

func TestCommittedFeeTellsZeroFromUnknown(t *testing.T) {
	all := Slot{SighashType: txscript.SigHashAll}
	tests := map[string]struct {
		output int64 // the input is 1000
		slots  []Slot
		fee    Sat
		ok     bool
	}{
		"committed":        {output: 900, slots: []Slot{{}, all}, fee: 100, ok: true},
		"zero":             {output: 1000, slots: []Slot{all}, ok: true},
		"negative":         {output: 1001, slots: []Slot{all}},
		"one slot doesn't": {output: 900, slots: []Slot{all, {SighashType: txscript.SigHashNone}}},
		"no slots":         {output: 900},
	}
	for name, test := range tests {
		packet := &psbt.Packet{
			UnsignedTx: &wire.MsgTx{TxIn: []*wire.TxIn{{}}, TxOut: []*wire.TxOut{{Value: test.output}}},
			Inputs:     []psbt.PInput{{WitnessUtxo: &wire.TxOut{Value: 1000}}},
			Outputs:    []psbt.POutput{{}},
		}
		if fee, ok := CommittedFee(packet, test.slots); fee != test.fee || ok != test.ok {
			t.Errorf("%s: CommittedFee = %d, %v, want %d, %v", name, fee, ok, test.fee, test.ok)
		}
	}
}
