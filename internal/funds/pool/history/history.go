// Package history maintains a member's local history of a pool's paydays, rewards and payments to miners.
//
// The ledger already says which of the pool's transactions are confirmed, and follows reorgs. It only lacks their
// inputs and outputs. A [History] therefore reads the ledger, and caches the transactions in a directory, one file per
// txid. The files don't say anything about confirmations, so they can't be out of date. If one is missing or doesn't
// match its name, the transaction is fetched from the Bitcoin node again.
//
// Readers get an immutable [View] from memory. Nothing in the core depends on the history.
package history

import (
	"cmp"
	"context"
	"hash/maphash"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/ledger"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/hub"
)

const (
	// maxSize limits the disk space for transactions. The oldest ones are dropped to make room.
	maxSize = 64 << 20

	// diskBlock is the unit in which file systems usually allocate space. Even a transaction that we don't have counts
	// as one unit, so maxSize also limits the number of entries in memory.
	diskBlock = 4096

	// maxRewardEntries is the number of rewards that are kept in memory.
	maxRewardEntries = 1000
)

// A Node provides Bitcoin blocks. It's a subset of chainstate.Node.
type Node interface {
	BlockHash(height bitcoin.Height) (chainhash.Hash, error)
	Block(hash chainhash.Hash) (*wire.MsgBlock, error)
}

// Config configures a [History]. All fields are required.
type Config struct {
	Dir     string // created when it's first needed
	Network bitcoin.Network
	Ledger  *ledger.Journal
	Node    Node
	Log     *slog.Logger
}

// A History is safe for concurrent use. Call [History.Update] whenever the pool changes, and keep [History.Run]
// running.
type History struct {
	cfg     Config
	maxSize int
	view    atomic.Pointer[View]
	hasLeft atomic.Bool
	changed chan struct{} // wakes Run

	// mu guards the fields below. It's never held while waiting for the Bitcoin node or the history's files.
	mu       sync.Mutex
	overview hub.Overview

	// spends and rewards contain the pool's confirmed entries among the ledger's first rowsRead rows, oldest first.
	rowsRead        uint64
	spends, rewards []entry

	// dropped is the height of the newest spend that was dropped to make room, or 0.
	dropped bitcoin.Height
}

// An entry is a ledger entry. If it's a spend, tx summarizes its transaction, or is nil while we don't have that.
type entry struct {
	*wallet.Entry
	tx *summary
}

// A summary is the part of a transaction that's kept in memory. It's immutable.
type summary struct {
	size    int // in bytes
	inputs  []wire.OutPoint
	outputs []output // sorted by script
}

// An output identifies its script by a hash, to save memory. The seed is random, so miners can't cause a collision.
type output struct {
	script uint64
	value  bitcoin.Sat
}

var seed = maphash.MakeSeed()

func byScript(a, b output) int { return cmp.Compare(a.script, b.script) }

func summarize(tx *wire.MsgTx) *summary {
	s := &summary{size: tx.SerializeSizeStripped(), outputs: make([]output, len(tx.TxOut))}
	for _, in := range tx.TxIn {
		s.inputs = append(s.inputs, in.PreviousOutPoint)
	}
	for i, out := range tx.TxOut {
		s.outputs[i] = output{maphash.Bytes(seed, out.PkScript), bitcoin.Sat(out.Value)}
	}
	slices.SortFunc(s.outputs, byScript)
	return s
}

// New returns a History that's unavailable until the first update. It doesn't touch the disk.
func New(cfg Config) *History {
	h := &History{cfg: cfg, maxSize: maxSize, changed: make(chan struct{}, 1)}
	h.view.Store(new(View))
	return h
}

// SetHasLeft records whether this member has left the federation. If it has, it won't hear of later payments, so the
// history isn't served. SetHasLeft doesn't block.
func (h *History) SetHasLeft(hasLeft bool) { h.hasLeft.Store(hasLeft) }

// Update catches up with an overview, and returns a view that's at least as recent. It reads the ledger, so it must not
// be called on the event loop.
func (h *History) Update(o hub.Overview) *View {
	h.mu.Lock()
	defer h.mu.Unlock()
	view := h.view.Load()
	isCurrent := o.Revision == h.overview.Revision && view.IsAvailable
	if isCurrent || o.Revision < h.overview.Revision {
		return view
	}

	h.overview = o
	h.readLedger()

	// The wallet has these transactions, so a payment is listed from the moment that it stops being in flight.
	for i, e := range h.spends {
		if tx := o.Mined[e.TxID]; tx != nil && e.tx == nil {
			h.spends[i].tx = summarize(tx)
		}
	}
	h.publish()

	select {
	case h.changed <- struct{}{}:
	default: // Run already has a signal waiting.
	}
	return h.view.Load()
}

// readLedger applies the ledger's rows up to the overview. It stops early if this member is still syncing them.
func (h *History) readLedger() {
	for h.rowsRead < h.overview.LedgerRows {
		rows, more, err := h.cfg.Ledger.Rows(context.Background(), ledger.Query{After: h.rowsRead, Account: hub.Name})
		if err != nil {
			return
		}

		for _, row := range rows {
			if row.Number > h.overview.LedgerRows {
				more = false
				break
			}
			h.apply(row.Row)
			h.rowsRead = row.Number
		}
		if !more {
			h.rowsRead = h.overview.LedgerRows
		}
	}
}

func (h *History) apply(row wallet.Row) {
	var list *[]entry
	switch row.Kind {
	case wallet.KindMiningReward:
		list = &h.rewards
	case hub.KindFanOut, hub.KindBatch, hub.KindRenewal, hub.KindFallbackPayout, wallet.KindCancellation:
		list = &h.spends
	default:
		return
	}

	if row.IsReversal {
		*list = slices.DeleteFunc(*list, func(e entry) bool { return e.ID == row.ID })
	} else {
		*list = append(*list, entry{Entry: &row.Entry})
	}
}

// add fills in transactions that were missing, and returns the new view.
func (h *History) add(txs map[chainhash.Hash]*summary) *View {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, e := range h.spends {
		h.spends[i].tx = cmp.Or(e.tx, txs[e.TxID])
	}
	h.publish()
	return h.view.Load()
}

// publish drops the entries that no longer fit, and replaces the view. The caller must hold mu.
func (h *History) publish() {
	h.rewards = h.rewards[max(0, len(h.rewards)-maxRewardEntries):]
	blocks := 0
	for i, e := range slices.Backward(h.spends) {
		blocks++
		if e.tx != nil {
			blocks += e.tx.size / diskBlock
		}
		if blocks*diskBlock > h.maxSize {
			h.dropped = e.Height
			h.spends = slices.Clone(h.spends[i+1:])
			break
		}
	}

	view := &View{Overview: h.overview}
	if h.rowsRead == h.overview.LedgerRows {
		view = newView(h.overview, h.spends, h.rewards, h.dropped)
	}
	h.view.Store(view)
}
