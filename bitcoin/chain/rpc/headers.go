package rpc

import (
	"bytes"
	"context"
	"fmt"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin/chain"
)

// Two chains split from Bitcoin in August 2026, and both share its genesis block. Nodes that enforce BIP 110 reject
// mainnet blocks starting at splitHeight. Their chain grew by a few blocks and stalled before splitWorkHeight. From
// that height on, newer versions of those nodes follow a chain with a different proof of work and headers of
// splitHeaderSize bytes.
const (
	splitHeight     = 961_632
	splitWorkHeight = 961_640
	splitHeaderSize = 164
)

// Header implements chain.Backend.
func (c *Client) Header(ctx context.Context, id chainhash.Hash) (wire.BlockHeader, error) {
	var raw hexBytes
	if err := c.ask(ctx, &raw, "getblockheader", id.String(), rawHeader); err != nil {
		return wire.BlockHeader{}, err
	}
	return decodeHeader(raw, id)
}

// Headers implements chain.HeaderSource with two JSON-RPC batches.
func (c *Client) Headers(ctx context.Context, first int32, count int) ([]wire.BlockHeader, error) {
	ids, err := askEach[hash](ctx, c, "getblockhash", count, func(i int) []any { return []any{int(first) + i} })
	if err != nil {
		return nil, err
	}

	raws, err := askEach[hexBytes](ctx, c, "getblockheader", count, func(i int) []any {
		return []any{chainhash.Hash(ids[i]).String(), rawHeader}
	})
	if err != nil {
		return nil, err
	}

	headers := make([]wire.BlockHeader, count)
	for i, raw := range raws {
		headers[i], err = decodeHeader(raw, chainhash.Hash(ids[i]))
		if err != nil {
			return nil, err
		}
	}
	return headers, nil
}

// decodeHeader decodes the header whose hash is id.
func decodeHeader(raw []byte, id chainhash.Hash) (wire.BlockHeader, error) {
	if len(raw) == splitHeaderSize {
		return wire.BlockHeader{}, &chain.NotReadyError{
			Kind: chain.OtherRules,
			Detail: "it follows the BLAKE2b chain that split from Bitcoin in August 2026, " +
				"but members follow the SHA-256 chain",
		}
	}

	var header wire.BlockHeader
	r := bytes.NewReader(raw)
	if err := header.Deserialize(r); err != nil || r.Len() > 0 || header.BlockHash() != id {
		return wire.BlockHeader{}, fmt.Errorf("header %v does not match its hash: %w", id, chain.ErrUnavailable)
	}
	return header, nil
}
