package replica

import (
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/testutil/wireformat"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

func TestWireFormatChangesOnlyWithItsChannel(t *testing.T) {
	cmd := Command{Author: 1, Seq: 2, Nonce: 3, Observations: []module.Hash{{4}}, Ops: []Op{{Kind: OpYes, Body: "5"}}}
	entry := Entry{PrevState: module.Hash{6}, Commands: []Command{cmd}}
	request := blobRequest(hashList{{7}})
	wireformat.CheckGolden(t, [][]byte{
		cmd.preimage(module.Hash{8}),
		codec.Write(entry.layout),
		codec.Write(request.layout),
		codec.Write((&extent{first: 9, length: 300}).layout),
		codec.Write((&byteList{[]byte("blob")}).layout),
	}, protocols.Log)
}
