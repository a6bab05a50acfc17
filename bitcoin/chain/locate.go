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
	Script   []byte // the output's script, or nil if it is unknown; compact filters need it
	First    int32  // a height at or below that of the block that created the output
	Unspent  bool   // if true, a spent output may be reported as not found
}

// excludes reports whether an output is older than w.First and also has a script other than w.Script. Locate treats
// such an output as not found, as a scan would. This keeps an attacker who supplies an outpoint from making a member
// download an arbitrary old block.
func (w Wanted) excludes(height int32, script []byte) bool {
	return height < w.First && w.Script != nil && !bytes.Equal(script, w.Script)
}

// Located is the result of [Locate] for one output.
type Located struct {
	OutPoint wire.OutPoint
	Value    int64
	PkScript []byte
	Height   int32 // height of the block that created the output, or 0 if it was not found
	SpentAt  int32 // height of the block that spent the output, or 0 if it is unspent
	SpentBy  chainhash.Hash
}

// Locate looks up outputs in the best chain up to the block at, and returns the results in the
// order of wanted. It returns ErrFork if at is not in the best chain.
//
// If the backend has the capability Outputs, an unspent output is found without a scan. The node
// is then trusted that the output is unspent; value, script and height are read from its block.
func Locate(ctx context.Context, b Backend, at BlockID, wanted []Wanted) ([]Located, error) {
	if err := checkInBestChain(ctx, b, at); err != nil {
		return nil, err
	}
	out := make([]Located, len(wanted))
	index := make(map[wire.OutPoint]int, len(wanted))
	caps, err := b.Capabilities(ctx)
	if err != nil {
		return nil, err
	}
	first, known := at.Height+1, true
	var scripts [][]byte
	claimed := make(map[int32]map[wire.OutPoint]int) // keyed by the height that the node reports
	for i, w := range wanted {
		out[i].OutPoint = w.OutPoint
		if caps.Outputs {
			o, tip, err := unspent(ctx, b, w.OutPoint, at)
			if err == nil {
				height := tip.Height - o.Confirmations + 1
				if height <= at.Height && !w.excludes(height, o.PkScript) {
					if claimed[height] == nil {
						claimed[height] = make(map[wire.OutPoint]int)
					}
					claimed[height][w.OutPoint] = i
				}
				continue
			}
			if !errors.Is(err, ErrNotFound) {
				return nil, err
			}
			if w.Unspent {
				continue
			}
		}
		index[w.OutPoint] = i
		first, known = min(first, w.First), known && w.Script != nil
		scripts = append(scripts, w.Script)
	}
	for height, outputs := range claimed {
		if err := readOutputs(ctx, b, height, outputs, out); err != nil {
			return nil, err
		}
	}
	if len(index) == 0 {
		return out, checkInBestChain(ctx, b, at)
	}
	if !known {
		b = unfiltered{b}
	}
	if _, err := Scan(ctx, b, first, scripts, func(id BlockID, block *wire.MsgBlock) error {
		if id.Height <= at.Height {
			locateIn(block, id.Height, index, out)
		}
		return nil
	}); err != nil {
		return nil, fmt.Errorf("locate %d outputs: %w", len(index), err)
	}
	return out, checkInBestChain(ctx, b, at)
}

// readOutputs fills in the entries of out from the block at the given height, which according to the node created those
// outputs.
func readOutputs(ctx context.Context, b Backend, height int32, index map[wire.OutPoint]int, out []Located) error {
	hash, err := b.BlockHashAt(ctx, height)
	if err != nil {
		return fmt.Errorf("block %d, which the node names for an output: %w", height, err)
	}
	block, err := b.Block(ctx, hash)
	if err != nil {
		return err
	}
	// Witnesses do not matter here, and valid blocks from before SegWit may fail their check.
	if err := checkTransactions(hash, block); err != nil {
		return fmt.Errorf("block %v: %w: %w", hash, ErrCorrupt, err)
	}
	locateIn(block, height, index, out)
	for op, i := range index {
		if out[i].Height != height {
			return fmt.Errorf("output %v is not in block %d: %w", op, height, errContradiction)
		}
	}
	return nil
}

// maxOutputTries limits how often unspent queries the node for one output.
const maxOutputTries = 100

// unspent returns a UTXO and the tip at which the node reported it, which is the block at or a later block. If the tip
// moves between two queries, it tries again, because scanning blocks instead would take far longer.
func unspent(ctx context.Context, b Backend, op wire.OutPoint, at BlockID) (Output, BlockID, error) {
	tip := at
	for range maxOutputTries {
		o, err := b.Output(ctx, op)
		if err != nil || o.AsOf == tip.Hash {
			return o, tip, err
		}
		if tip, err = b.Tip(ctx); err != nil || o.AsOf == tip.Hash {
			return o, tip, err
		}
	}
	return Output{}, tip, fmt.Errorf("output %v is never reported as of the node's tip: %w", op, errContradiction)
}

func locateIn(block *wire.MsgBlock, height int32, index map[wire.OutPoint]int, out []Located) {
	byTx := make(map[chainhash.Hash]bool, len(index))
	for op := range index {
		byTx[op.Hash] = true
	}
	for _, tx := range block.Transactions {
		txid := tx.TxHash()
		for _, in := range tx.TxIn {
			if i, ok := index[in.PreviousOutPoint]; ok {
				out[i].SpentAt, out[i].SpentBy = height, txid
			}
		}
		if !byTx[txid] {
			continue
		}
		for vout, o := range tx.TxOut {
			if i, ok := index[wire.OutPoint{Hash: txid, Index: uint32(vout)}]; ok {
				out[i].Value, out[i].PkScript, out[i].Height = o.Value, append([]byte(nil), o.PkScript...), height
			}
		}
	}
}

// checkInBestChain returns an error that wraps ErrFork if the block at is not in the best chain.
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

// unfiltered wraps a Backend so that it does not implement Filterer.
type unfiltered struct{ Backend }
