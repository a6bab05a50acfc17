package signer

import (
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/wireformat"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

func TestWireFormatChangesOnlyWithItsChannel(t *testing.T) {
	id := module.Hash{1}
	payload := Payload{Kind: BIP340, Data: make([]byte, 32), Path: []uint32{0, 7}, Taproot: true}
	messages := []message{
		{typ: msgRequest, request: Request{Key: "key", PublicKey: []byte{2}, Payload: payload, Context: []byte("c")}},
		{typ: msgEnd, id: id},
		{typ: msgInventory, open: []module.Hash{id}},
		{typ: msgVerdict, id: id, verdict: Verdict{Vote: Refuse, Reason: "no"}},
		{typ: msgSignatures, id: id, signatures: [][]byte{make([]byte, 64)}},
	}
	wireformat.CheckGolden(t, xslices.Map(messages, func(m message) []byte { return codec.Write(m.layout) }),
		protocols.Module)
}
