package chain

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"
)

// Wanted describes an output for [Locate] to look up.
type Wanted struct {
	OutPoint wire.OutPoint
	Script   []byte // output script, or nil if unknown
	First    int32  // lower bound on the height of the block that created the output
}

// excludes reports whether an output is both older than w.First and has a script other than w.Script. Locate treats
// such outputs as not found, so an attacker who supplies an outpoint can't make a member download an arbitrary old
// block.
func (w Wanted) excludes(height int32, script []byte) bool {
	return height < w.First && w.Script != nil && !bytes.Equal(script, w.Script)
}

// Locate looks up unspent outputs in the best chain up to the block at. For each entry in wanted, it returns the height
// of the block that created the output, or 0 if it's spent or wasn't found. The outpoints must be distinct: if one is
// repeated, only one of its entries is filled in and the others appear spent. Locate returns ErrFork if at isn't in the
// best chain.
//
// The node is trusted to report whether an output is unspent. The height is checked against the output's block.
func Locate(ctx context.Context, b Backend, at BlockID, wanted []Wanted) ([]int32, error) {
	if err := checkInBestChain(ctx, b, at); err != nil {
		return nil, err
	}

	// Ask the node which outputs are unspent and which blocks they're in.
	out := make([]int32, len(wanted))
	claimed := make(map[int32]map[wire.OutPoint]int) // indices into out, grouped by the height the node reported
	for i, w := range wanted {
		o, tip, err := lookUpUTXO(ctx, b, w.OutPoint, at)
		if errors.Is(err, ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, err
		}

		height := tip.Height - o.Confirmations + 1
		if height <= at.Height && !w.excludes(height, o.PkScript) {
			if claimed[height] == nil {
				claimed[height] = make(map[wire.OutPoint]int)
			}
			claimed[height][w.OutPoint] = i
		}
	}

	for height, outputs := range claimed {
		if err := readOutputs(ctx, b, height, outputs, out); err != nil {
			return nil, err
		}
	}

	// The blocks were fetched by height, so a reorg since the first check could have replaced them.
	return out, checkInBestChain(ctx, b, at)
}

// readOutputs fills in entries of out from the block at the given height, which the node claims created those outputs.
func readOutputs(ctx context.Context, b Backend, height int32, index map[wire.OutPoint]int, out []int32) error {
	hash, err := b.BlockHashAt(ctx, height)
	if err != nil {
		return fmt.Errorf("look up output's block at height %d: %w", height, err)
	}
	block, err := b.Block(ctx, hash)
	if err != nil {
		return err
	}
	// Witnesses don't matter here, and valid pre-SegWit blocks may fail the witness check.
	if err := checkTransactions(hash, block); err != nil {
		return fmt.Errorf("block %v: %w: %w", hash, ErrCorrupt, err)
	}

	locateIn(block, height, index, out)
	for op, i := range index {
		if out[i] != height {
			return fmt.Errorf("output %v is missing or spent in block %d: %w", op, height, errContradiction)
		}
	}
	return nil
}

// maxOutputTries limits how many times lookUpUTXO queries the node for one output.
const maxOutputTries = 100

// lookUpUTXO returns a UTXO and the tip it was reported at, which is either at or a later block. It retries if the tip
// moves between queries.
func lookUpUTXO(ctx context.Context, b Backend, op wire.OutPoint, at BlockID) (Output, BlockID, error) {
	tip := at
	for range maxOutputTries {
		o, err := b.Output(ctx, op)
		if err != nil || o.AsOf == tip.Hash {
			return o, tip, err
		}
		tip, err = b.Tip(ctx)
		if err != nil || o.AsOf == tip.Hash {
			return o, tip, err
		}
	}
	return Output{}, tip, fmt.Errorf("lookup of output %v never matched the node's tip: %w", op, errContradiction)
}

// locateIn fills in the entries of out for outputs created by block. index maps each outpoint to its entry.
func locateIn(block *wire.MsgBlock, height int32, index map[wire.OutPoint]int, out []int32) {
	isWantedTx := make(map[chainhash.Hash]bool, len(index))
	for op := range index {
		isWantedTx[op.Hash] = true
	}

	for _, tx := range block.Transactions {
		txid := tx.TxHash()
		for _, in := range tx.TxIn {
			if i, ok := index[in.PreviousOutPoint]; ok {
				out[i] = 0 // spent in the block that created it
			}
		}
		if !isWantedTx[txid] {
			continue
		}
		for vout := range tx.TxOut {
			if i, ok := index[wire.OutPoint{Hash: txid, Index: uint32(vout)}]; ok {
				out[i] = height
			}
		}
	}
}

// checkInBestChain returns an error wrapping ErrFork if the block at isn't in the best chain.
func checkInBestChain(ctx context.Context, b Backend, at BlockID) error {
	hash, err := b.BlockHashAt(ctx, at.Height)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return err
	}
	if err != nil || hash != at.Hash {
		return fmt.Errorf("block %d: %w", at.Height, ErrFork)
	}
	return nil
}
