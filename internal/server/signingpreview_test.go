package server

import (
	"slices"
	"testing"

	"github.com/btcsuite/btcd/txscript/v2"

	pb "github.com/frostfed/frostfed/api/v1"
)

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
