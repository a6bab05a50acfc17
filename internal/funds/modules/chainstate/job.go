package chainstate

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
)

// This file contains all calls to the node. These functions run in jobs and don't touch the reactor or the module.

// errTipMoved means that the node's best chain changed during a job.
var errTipMoved = errors.New("the node's best chain changed")

// A nodeView is the result of a poll.
type nodeView struct {
	NodeStatus
	err error

	// replaced is the lowest block in the state that differs from the node's block at the same height, or nil.
	replaced *header

	// lacksSurveyed is true if the survey's last block is no longer in the node's best chain.
	lacksSurveyed bool
}

// poll fetches the node's status and compares its best chain with blocks, which must be consecutive.
func poll(node Node, blocks []header) nodeView {
	status, err := node.Status()
	view := nodeView{NodeStatus: status, err: err}
	if err != nil || !status.Synced || status.Height < blocks[0].height {
		return view
	}
	blocks = blocks[:min(len(blocks), int(status.Height-blocks[0].height)+1)]

	// Binary search, but start with the latest block, which nearly always matches.
	low, high := 0, len(blocks)
	for i := len(blocks) - 1; low < high; i = (low + high) / 2 {
		hash := status.Hash
		if blocks[i].height != status.Height {
			hash, err = node.BlockHash(blocks[i].height)
			if err != nil {
				return nodeView{err: err}
			}
		}
		if hash == blocks[i].hash {
			low = i + 1
		} else {
			high = i
			view.replaced = &blocks[i]
		}
	}
	return view
}

// pollSurveyed adds to a poll's result whether the node still has the survey's last block.
func pollSurveyed(node Node, view nodeView, last header) nodeView {
	if view.err != nil || !view.Synced {
		return view
	}
	if last.height >= view.Height {
		view.lacksSurveyed = last.hash != view.Hash
		return view
	}

	hash, err := node.BlockHash(last.height)
	if err != nil {
		return nodeView{err: err}
	}
	view.lacksSurveyed = hash != last.hash
	return view
}

// A scannedBlock is a block above the state's tip that this member has filtered.
type scannedBlock struct {
	header
	encoded []byte // encoded filteredBlock
}

// maxScanWork is the number of inputs and outputs after which a job stops reading blocks. It's about two full blocks,
// so the member votes promptly and doesn't lose much work if the filter changes.
const maxScanWork = 25_000

// scan filters the blocks after last, up to height until. On error, it still returns the blocks filtered so far.
func scan(node Node, f *filter, last header, until bitcoin.Height) ([]scannedBlock, error) {
	if err := f.deriveAddresses(); err != nil {
		return nil, err
	}

	var scanned []scannedBlock
	for work := 0; last.height < until && work < maxScanWork; {
		next, block, err := nextBlock(node, last)
		if err != nil {
			return scanned, err
		}

		last = next
		filtered := f.apply(last.hash, block)
		scanned = append(scanned, scannedBlock{header: last, encoded: codec.Write(filtered.layout)})
		for _, tx := range block.Transactions {
			work += len(tx.TxIn) + len(tx.TxOut)
		}
	}
	return scanned, nil
}

// nextBlock fetches the block after last in the node's best chain.
func nextBlock(node Node, last header) (header, *wire.MsgBlock, error) {
	height := last.height + 1
	hash, err := node.BlockHash(height)
	if err != nil {
		return header{}, nil, fmt.Errorf("block %d: %w", height, err)
	}
	block, err := node.Block(hash)
	if err != nil {
		return header{}, nil, fmt.Errorf("block %d: %w", height, err)
	}
	if block.BlockHash() != hash {
		return header{}, nil, fmt.Errorf("block %d: the node returned a block other than %v", height, hash)
	}
	if block.Header.PrevBlock != last.hash {
		return header{}, nil, fmt.Errorf("block %d: %w", height, errTipMoved)
	}
	return header{height: height, hash: hash}, block, nil
}

// findSpends searches the blocks after last, up to height until, for spends of the outputs. It also returns the last
// block that it searched. Both results are valid even on error.
func findSpends(
	node Node, outputs map[wire.OutPoint]bool, last header, until bitcoin.Height,
) (map[wire.OutPoint]NodeSpend, header, error) {
	spends := make(map[wire.OutPoint]NodeSpend)
	for work := 0; last.height < until && work < maxScanWork && len(spends) < len(outputs); {
		next, block, err := nextBlock(node, last)
		if err != nil {
			return spends, last, err
		}

		last = next
		for _, tx := range block.Transactions {
			work += len(tx.TxIn) + len(tx.TxOut)
			for _, in := range tx.TxIn {
				if outputs[in.PreviousOutPoint] {
					spends[in.PreviousOutPoint] = NodeSpend{TxID: tx.TxHash(), Height: last.height}
				}
			}
		}
	}
	return spends, last, nil
}

// lookUp looks up the imported outputs in the node, whose best block must be tip. It returns one observation per
// import.
func lookUp(node Node, tip chainhash.Hash, imports []pendingImport) ([]observation, error) {
	var answers []observation
	for _, p := range imports {
		utxo, ok, err := node.Unspent(p.outPoint)
		if err != nil {
			return nil, fmt.Errorf("output %v: %w", p.outPoint, err)
		}
		answer := observation{kind: kindImport, tip: tip, number: p.number}
		if ok && utxo.Value >= DustLimit && bytes.Equal(utxo.Script, p.watch.Script) {
			answer.utxo = &utxo
		}
		answers = append(answers, answer)
	}

	// The node had this tip at the last poll. If its tip is unchanged, the answers are valid for that tip.
	status, err := node.Status()
	if err != nil {
		return nil, err
	}
	if status.Hash != tip {
		return nil, errTipMoved
	}
	return answers, nil
}
