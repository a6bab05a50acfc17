package server

import (
	"slices"
	"testing"

	"github.com/btcsuite/btcd/txscript/v2"

	pb "github.com/frostfed/frostfed/api/v1"
)

func TestFeeRateIsOnlyShownForAFixedFee(t *testing.T) {
	type inputs = []*pb.DecodedPayload_Input
	const caveat = " if each input only needs one Taproot signature, and less if they're larger"

	// With one Taproot output, a key-path spend has 111 vB, and 169 vB with a second input.
	cases := []struct {
		name        string
		own, others inputs
		want        string
	}{
		{name: "key path", own: inputs{{AmountSat: 2110}}, want: "about 10.0 sat/vB"},
		{name: "no fee", own: inputs{{AmountSat: 1000}}, want: "about 0.0 sat/vB"},
		{name: "two inputs", own: inputs{{AmountSat: 1000}, {Index: 1, AmountSat: 338}}, want: "about 2.0 sat/vB"},
		{
			name: "two signatures for one input",
			own:  inputs{{AmountSat: 2110}, {AmountSat: 2110, Leaf: []byte{txscript.OP_TRUE}}},
			want: "about 10.0 sat/vB" + caveat,
		},
		{
			name:   "someone else's input",
			own:    inputs{{AmountSat: 1000}},
			others: inputs{{Index: 1, AmountSat: 338}},
			want:   "about 2.0 sat/vB" + caveat,
		},
		{name: "overspent", own: inputs{{AmountSat: 999}}},
		{name: "not fixed", own: inputs{{AmountSat: 2110, SighashType: uint32(txscript.SigHashNone)}}},
	}
	for _, c := range cases {
		outputs := []*pb.DecodedPayload_Output{{AmountSat: 1000, Script: make([]byte, 34)}}
		p := signingPreview{new(pb.Preview)}

		p.addFee(&pb.DecodedPayload{Inputs: c.own, OtherInputs: c.others, Outputs: outputs})

		var got string
		for _, fact := range p.Facts {
			if fact.Label == "fee rate" {
				got = fact.Text
			}
		}
		if got != c.want {
			t.Errorf("%s: fee rate = %q, want %q", c.name, got, c.want)
		}
	}
}

// TestEverySighashTypeHasItsWarnings checks rule signer-13 for the seven types in BIP 341, with each one in every
// position among ordinary inputs.
func TestEverySighashTypeHasItsWarnings(t *testing.T) {
	const anyoneCanPay = txscript.SigHashAnyOneCanPay
	warnings := map[txscript.SigHashType][]string{
		txscript.SigHashDefault:               nil,
		txscript.SigHashAll:                   nil,
		txscript.SigHashNone:                  {warnOutputs},
		txscript.SigHashSingle:                {warnOutputs},
		txscript.SigHashAll | anyoneCanPay:    {warnInputs},
		txscript.SigHashNone | anyoneCanPay:   {warnOutputs, warnInputs},
		txscript.SigHashSingle | anyoneCanPay: {warnOutputs, warnInputs},
	}
	for hashType, want := range warnings {
		for position := range 3 {
			inputs := []*pb.DecodedPayload_Input{{AmountSat: 1}, {AmountSat: 1}, {AmountSat: 1}}
			inputs[position].SighashType = uint32(hashType)

			p := signingPreview{new(pb.Preview)}
			p.addInputs(&pb.DecodedPayload{Inputs: inputs})
			if !slices.Equal(p.Warnings, want) {
				t.Errorf("input %d with type %#x: warnings = %q, want %q", position, hashType, p.Warnings, want)
			}
		}
	}
}
