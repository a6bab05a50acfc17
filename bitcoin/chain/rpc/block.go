package rpc

import (
	"bytes"
	"errors"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin/internal/txscan"
)

// decodeBlock decodes a serialized block. btcd allocates memory based on the counts it reads, so a few bytes claiming
// millions of outputs would cost 150 MB. To prevent that, we check the counts against the data first. A decoded block
// then uses at most 25 times its serialized size, which is what a valid block full of empty witness items needs.
func decodeBlock(raw []byte) (*wire.MsgBlock, error) {
	if len(raw) > wire.MaxBlockPayload || !countsFit(raw) {
		return nil, errors.New("block length does not match its contents")
	}
	var block wire.MsgBlock
	if err := block.Deserialize(bytes.NewReader(raw)); err != nil {
		return nil, err
	}
	return &block, nil
}

// countsFit walks over a serialized block (BIP 144) and reports whether it ends exactly where raw does.
func countsFit(raw []byte) bool {
	const lockTimeSize = 4

	s := txscan.Scanner{Rest: raw}
	s.Skip(wire.MaxBlockHeaderPayload)
	for left := s.Count(); left > 0 && !s.IsShort; left-- {
		s.Tx(wire.WitnessEncoding)
		s.Skip(lockTimeSize)
	}
	return !s.IsShort && len(s.Rest) == 0
}
