package history

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/base/durable"
)

// retryDelay is how long [History.Run] waits after a failure. A retry may download a block, so it isn't shorter.
const retryDelay = 30 * time.Second

// Run keeps the directory in step with the ledger, and finds missing transactions, until ctx is done. After a failure,
// it tries again on the next update, or after retryDelay if that's sooner.
func (h *History) Run(ctx context.Context) {
	var isFailing bool
	for {
		var retry <-chan time.Time
		if isFailing {
			retry = time.After(retryDelay)
		}
		select {
		case <-ctx.Done():
			return
		case <-h.changed:
		case <-retry:
		}

		err := h.Sync(ctx)
		if err != nil && !isFailing && ctx.Err() == nil {
			h.cfg.Log.Warn("failed to update the payment history; this doesn't affect balances or paydays", "err", err)
		}
		isFailing = err != nil
	}
}

// Sync does one round of the work of [History.Run]. It must not be called while that's running.
func (h *History) Sync(ctx context.Context) error {
	if !h.view.Load().IsAvailable {
		return nil
	}

	// Tables go first, because they don't have to wait for the Bitcoin node and can't be fetched later.
	splitsErr := h.syncSplits()
	return cmp.Or(h.syncTransactions(ctx), splitsErr)
}

// syncTransactions works back from the newest transaction until all of them are both in memory and on disk.
func (h *History) syncTransactions(ctx context.Context) error {
	// The directory is only listed once, so that we finish even if the files that we write don't show up there.
	view, stored := h.load(h.view.Load())
	var diskErr error
	for ctx.Err() == nil && view.IsAvailable {
		diskErr = cmp.Or(diskErr, h.prune(view, stored))

		// If the disk fails, the history still works from memory. An orphaned coinbase can't be fetched by height.
		wanted := slices.DeleteFunc(view.entries(), func(e entry) bool {
			return e.isOrphaned || (e.tx != nil && (stored[e.TxID] || diskErr != nil))
		})
		if len(wanted) == 0 {
			break
		}
		txs, err := h.fetch(view, wanted)
		if err != nil {
			return err
		}

		found := make(map[chainhash.Hash]*summary)
		for txid, tx := range txs {
			found[txid] = summarize(tx)
			diskErr = cmp.Or(diskErr, h.write(txid, tx))
			stored[txid] = true
		}
		view = h.add(found)
	}
	return diskErr
}

// entries returns a new list of the spends and rewards, including orphaned rewards.
func (v *View) entries() []entry { return slices.Concat(v.spends, v.rewards) }

// load reads the missing transactions that have files. It returns the resulting view and the IDs of all the files,
// except for those that turned out to be damaged.
func (h *History) load(view *View) (*View, map[chainhash.Hash]bool) {
	stored := make(map[chainhash.Hash]bool)
	files, _ := os.ReadDir(h.cfg.Dir) // Files that we can't list count as missing.
	for _, file := range files {
		if txid, err := chainhash.NewHashFromStr(file.Name()); err == nil && txid.String() == file.Name() {
			stored[*txid] = true
		}
	}

	found := make(map[chainhash.Hash]*summary)
	for _, e := range view.entries() {
		if e.tx != nil || !stored[e.TxID] {
			continue
		}
		var tx wire.MsgTx
		raw, err := durable.Read(h.path(e.TxID), wire.MaxBlockPayload)
		if err == nil && chainhash.DoubleHashH(raw) == e.TxID && tx.DeserializeNoWitness(bytes.NewReader(raw)) == nil {
			found[e.TxID] = summarize(&tx)
		} else {
			delete(stored, e.TxID)
		}
	}
	return h.add(found), stored
}

// prune deletes the files of entries that were dropped to make room and of reversed spends, and updates stored.
func (h *History) prune(view *View, stored map[chainhash.Hash]bool) error {
	isNeeded := make(map[chainhash.Hash]bool)
	for _, e := range view.entries() {
		isNeeded[e.TxID] = true
	}

	for txid := range stored {
		if isNeeded[txid] {
			continue
		}
		if err := os.RemoveAll(h.path(txid)); err != nil {
			return err
		}
		delete(stored, txid)
	}
	return nil
}

// fetch returns the wanted transactions that the wallet still has. If there aren't any, it returns those in the block
// of the newest one.
func (h *History) fetch(view *View, wanted []entry) (map[chainhash.Hash]*wire.MsgTx, error) {
	txs := make(map[chainhash.Hash]*wire.MsgTx)
	isWanted := make(map[chainhash.Hash]bool)
	for _, e := range wanted {
		isWanted[e.TxID] = true
		if tx := view.Mined[e.TxID]; tx != nil {
			txs[e.TxID] = tx
		}
	}
	if len(txs) > 0 {
		return txs, nil
	}

	newest := slices.MaxFunc(wanted, func(a, b entry) int { return cmp.Compare(a.Height, b.Height) })
	hash, err := h.cfg.Node.BlockHash(newest.Height)
	if err != nil {
		return nil, fmt.Errorf("find block %d: %w", newest.Height, err)
	}
	block, err := h.cfg.Node.Block(hash)
	if err != nil {
		return nil, fmt.Errorf("fetch block %d: %w", newest.Height, err)
	}

	for _, tx := range block.Transactions {
		if txid := tx.TxHash(); isWanted[txid] {
			txs[txid] = tx
		}
	}
	if txs[newest.TxID] == nil {
		return nil, fmt.Errorf("the Bitcoin node's block %d doesn't contain %v", newest.Height, newest.TxID)
	}
	return txs, nil
}

// write stores a transaction. It doesn't sync the file, because load detects a partial one after a crash.
func (h *History) write(txid chainhash.Hash, tx *wire.MsgTx) error {
	var raw bytes.Buffer
	_ = tx.SerializeNoWitness(&raw) // writing to a buffer can't fail
	if err := os.MkdirAll(h.cfg.Dir, 0o700); err != nil {
		return err
	}
	if err := os.RemoveAll(h.path(txid)); err != nil { // in case it's damaged, or isn't a regular file
		return err
	}

	err := os.WriteFile(h.path(txid), raw.Bytes(), 0o600)
	if err != nil {
		_ = os.Remove(h.path(txid)) // so that we try again; if this fails too, load notices after a restart
	}
	return err
}

func (h *History) path(txid chainhash.Hash) string { return filepath.Join(h.cfg.Dir, txid.String()) }
