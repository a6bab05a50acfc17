package sharelog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/base/hint"
)

// followChain updates t.blocks, fetching block hashes from the highest height down. Once a hash matches the one we
// have, the chain below it is unchanged, so only missing hashes are fetched from there on. On error, t.blocks is left
// as it was.
func (t *Tracker) followChain(ctx context.Context) error {
	blocks := make(map[int32]chainhash.Hash)
	isSameChain := false
	for _, f := range slices.Backward(t.files) {
		if _, ok := blocks[f.Height]; ok {
			continue
		}

		hash := t.blocks[f.Height]
		if hash == (chainhash.Hash{}) || !isSameChain {
			found, err := t.cfg.Node.BlockHashAt(ctx, f.Height)
			if err != nil && !errors.Is(err, chain.ErrNotFound) {
				return fmt.Errorf("%w: %w", errNode, err)
			}
			if err == nil && found == hash {
				isSameChain = true
			}
			hash = found
		}
		blocks[f.Height] = hash
	}

	t.blocks = blocks
	return nil
}

// answerBlocks stores an answer for each block in t.blocks that appears in the log, and reports whether they all have
// one. A failure on one block doesn't hold up the others.
func (t *Tracker) answerBlocks(ctx context.Context) (isDone bool, problem error) {
	for _, f := range t.files {
		hash, isKnown := t.blocks[f.Height]
		if !isKnown {
			return false, problem
		}

		if err := t.search(ctx, f, hash); err != nil {
			problem = cmp.Or(problem, err)
		} else {
			f.searched = hash
		}

		// The half-written share counts toward the blocks of later jobs, so they have to wait until it's complete.
		if f.isHalfWritten {
			return false, problem
		}
	}
	return problem == nil, problem
}

// needsSearch reports whether the file still needs to be searched for the share that solved block. That share can't be
// in a file whose lowest hash is above the block hash.
func (f *logFile) needsSearch(block chainhash.Hash) bool {
	return f.searched != block && f.Best <= block.String()
}

// search stores a block's answer if f contains the share that solved it. A miner can resubmit a share, so the first
// matching line is used.
func (t *Tracker) search(ctx context.Context, f *logFile, hash chainhash.Hash) error {
	if !f.needsSearch(hash) {
		return nil
	}
	if stored, err := t.loadAnswer(hash); stored != nil || err != nil {
		return err
	}

	text := hash.String()
	isFound := false
	var end int64 // the file's work up to and including the block's share
	err := t.reread(ctx, f, func(s share, place span) {
		if !isFound && string(s.hash) == text {
			isFound = true
			end = place.to
		}
	})
	if err != nil || !isFound {
		return err
	}

	block, err := t.cfg.Node.Block(ctx, hash)
	if err != nil {
		return fmt.Errorf("%w: block %d: %w", errNode, f.Height, err)
	}
	if err := t.moveWindow(ctx, f, end); err != nil {
		return err
	}
	if len(t.window.sums) == 0 { // Answers are permanent, and this one wouldn't pay anyone.
		return hint.Add(publicError(fmt.Sprintf("no share up to block %d reaches --maxdiff", f.Height)),
			"lower --maxdiff to ckpool's maxdiff, or set the balance table with 'frostfed pool correct REWARD FILE'")
	}
	return t.storeAnswer(f.Height, hash, block.Transactions[0], t.byAddress(maxWeights))
}
