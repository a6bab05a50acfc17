package chain

import (
	"context"
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"
)

// A Filterer is a Backend that can use compact block filters (BIP 158) to find out whether a block is relevant, without
// downloading the block.
type Filterer interface {
	// MayConcern reports whether the block may pay to or spend from any of the scripts. It has false positives but no
	// false negatives. Filters do not cover outputs that begin with OP_RETURN.
	MayConcern(ctx context.Context, block chainhash.Hash, scripts [][]byte) (bool, error)
}

// Scan calls visit, in order, for each block of the best chain from height first upwards that may pay to or spend from
// any of the scripts. If the backend is not a [Filterer], it visits every block. Each visited block has passed
// [CheckBlock].
//
// Scan returns the last block that it examined, which is the tip unless there is an error. It stops with [ErrFork] if
// the chain is reorganised during the scan, and with the error of visit if visit fails.
func Scan(
	ctx context.Context, b Backend, first int32, scripts [][]byte, visit func(BlockID, *wire.MsgBlock) error,
) (BlockID, error) {
	filters, _ := b.(Filterer)
	var tip BlockID
	for height := max(0, first); ; height++ {
		hash, err := b.BlockHashAt(ctx, height)
		if errors.Is(err, ErrNotFound) {
			return tip, nil
		}
		if err != nil {
			return tip, err
		}
		header, err := b.Header(ctx, hash)
		if err != nil {
			return tip, err
		}
		if bad := checkHeader(hash, &header); bad != nil {
			return tip, fmt.Errorf("header %v: %w: %w", hash, ErrCorrupt, bad)
		}
		if tip.Hash != (chainhash.Hash{}) && header.PrevBlock != tip.Hash {
			return tip, fmt.Errorf("block %d: %w", height, ErrFork)
		}
		tip = BlockID{Height: height, Hash: hash}
		if filters != nil {
			concerned, err := filters.MayConcern(ctx, hash, scripts)
			if err != nil {
				return tip, err
			}
			if !concerned {
				continue
			}
		}
		block, err := b.Block(ctx, hash)
		if err == nil {
			err = CheckBlock(hash, block)
		}
		if err == nil {
			err = visit(tip, block)
		}
		if err != nil {
			return tip, err
		}
	}
}
