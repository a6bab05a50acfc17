// Package history maintains a member's local history of a pool's paydays, rewards and payments to miners.
//
// The ledger already says which of the pool's transactions are confirmed, and follows reorgs. It only lacks their
// inputs and outputs. A [History] therefore reads the ledger, and caches the transactions in a directory, one file per
// txid. The files don't say anything about confirmations, so they can't be out of date. If one is missing or doesn't
// match its name, the transaction is fetched from the Bitcoin node again.
//
// The directory also has a file for each reward's balance table, which the replicated state forgets after its payday.
// These can't be fetched again, so if one is lost, the reward's credits are unknown.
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
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/pool"
)

const (
	// maxSize limits the disk space for the pool's spends, and separately for its rewards. The oldest ones are dropped
	// to make room.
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
	local   atomic.Pointer[Local]
	changed chan struct{} // wakes Run

	isCurrent atomic.Bool // see SetCurrent

	// mu guards the fields below. It's never held while waiting for the Bitcoin node or the history's files.
	mu       sync.Mutex
	overview poolstate.Overview

	// spends and rewards contain the pool's confirmed entries among the ledger's first rowsRead rows, oldest first.
	// rewards also keeps the ones that a reorg removed.
	rowsRead        uint64
	spends, rewards []entry

	// droppedSpend and droppedReward are the greatest heights that were dropped to make room, or 0.
	droppedSpend, droppedReward bitcoin.Height

	// unrecognized has the heights of the pool's confirmed unrecognized spends, oldest first. They're never dropped,
	// because the credits that they put in doubt may be listed for longer than the spends are.
	unrecognized []bitcoin.Height
}

// An entry is a ledger entry. tx summarizes its transaction, or is nil while we don't have that.
type entry struct {
	*wallet.Entry
	tx *summary

	// The remaining fields are only for rewards.
	outPoint   wire.OutPoint
	isOrphaned bool

	// unsaved is the latest split from an overview, until saved has the same contents. saved is nil until the reward's
	// file has been read or written. Both are immutable.
	unsaved *poolstate.Split
	saved   *savedSplit

	// tableSize is the encoded size of the latest balance table, in bytes.
	tableSize int
}

// diskUse returns the space that an entry's files take up, in bytes, or would if we had them.
func (e entry) diskUse() int {
	blocks := 1
	if e.tx != nil {
		blocks += e.tx.size / diskBlock
	}
	if e.Kind == wallet.KindMiningReward {
		blocks += 1 + (splitOverhead+e.tableSize)/diskBlock
	}
	return blocks * diskBlock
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

// amountFor returns the sum of the outputs that pay an account. outputs must be sorted by script.
func amountFor(outputs []output, id pool.AccountID) (sum bitcoin.Sat) {
	wanted := output{script: maphash.Bytes(seed, id.Script())}
	i, _ := slices.BinarySearchFunc(outputs, wanted, byScript)
	for ; i < len(outputs) && outputs[i].script == wanted.script; i++ {
		sum += outputs[i].value
	}
	return sum
}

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
	h.local.Store(new(Local))
	return h
}

// Local contains the conditions that can change without a new overview.
type Local struct {
	// HasLeft is true if this member has left the federation. It won't hear of later payments, so the history isn't
	// served.
	HasLeft bool

	// IsPaused is true if so many members are paused that the rest can't sign.
	IsPaused bool

	// NodeHeight is the last tip that this member's Bitcoin node reported, or 0. IsNodeDown is true if the node isn't
	// answering, in which case there may be later blocks.
	NodeHeight bitcoin.Height
	IsNodeDown bool

	// IsPublished is true if this member's latest public statement lists all of the pool's current balances.
	IsPublished bool
}

// SetCurrent records whether this member is following both the log and the Bitcoin chain. Until it's called, the served
// history says that the member is behind.
func (h *History) SetCurrent(isCurrent bool) { h.isCurrent.Store(isCurrent) }

// SetLocal records the current conditions. It doesn't block, so it can be called on the event loop.
func (h *History) SetLocal(local Local) {
	if *h.local.Load() != local {
		h.local.Store(new(local))
	}
}

// Update catches up with an overview, and returns a view that's at least as recent. It reads the ledger, so it must not
// be called on the event loop.
func (h *History) Update(o poolstate.Overview) *View {
	h.mu.Lock()
	defer h.mu.Unlock()
	isCurrent := o.Revision == h.overview.Revision && h.view.Load().IsAvailable
	if isCurrent || o.Revision < h.overview.Revision {
		return h.current()
	}

	h.overview = o
	h.readLedger()

	// The wallet has these transactions, so a payment is listed from the moment that it stops being in flight.
	for i, e := range h.spends {
		if tx := o.Mined[e.TxID]; tx != nil && e.tx == nil {
			h.spends[i].tx = summarize(tx)
		}
	}
	for i, e := range h.rewards {
		if split, ok := o.Splits[e.outPoint]; ok {
			h.rewards[i].setSplit(split)
		}
	}
	h.publish()

	select {
	case h.changed <- struct{}{}:
	default: // Run already has a signal waiting.
	}
	return h.current()
}

// current returns the latest view, with the latest local conditions.
func (h *History) current() *View {
	view := *h.view.Load()
	view.Local = *h.local.Load()
	view.network = h.cfg.Network
	return &view
}

// readLedger applies the ledger's rows up to the overview. It stops early if this member is still syncing them.
func (h *History) readLedger() {
	for h.rowsRead < h.overview.LedgerRows {
		query := ledger.Query{After: h.rowsRead, Account: poolstate.Name}
		rows, more, err := h.cfg.Ledger.Rows(context.Background(), query)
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
	isSame := func(e entry) bool { return e.ID == row.ID }
	switch row.Kind {
	case wallet.KindMiningReward:
		op, err := wire.NewOutPointFromString(row.ID)
		if err != nil {
			return // A reward's ID is always its outpoint.
		}

		e := entry{outPoint: *op}
		if i := slices.IndexFunc(h.rewards, isSame); i >= 0 {
			e = h.rewards[i]
			h.rewards = slices.Delete(h.rewards, i, i+1)
		}
		e.Entry = &row.Entry
		e.isOrphaned = row.IsReversal
		h.rewards = append(h.rewards, e)
		h.rewards = keepNewest(h.rewards, maxRewardEntries, &h.droppedReward)

	case poolstate.KindPreparation, poolstate.KindBatch, poolstate.KindRenewal, poolstate.KindFallbackPayout,
		wallet.KindCancellation, wallet.KindUnrecognizedSpend:
		if row.IsReversal {
			h.spends = slices.DeleteFunc(h.spends, isSame)
		} else {
			h.spends = append(h.spends, entry{Entry: &row.Entry})
		}
	}

	if row.Kind != wallet.KindUnrecognizedSpend {
		return
	}
	if row.IsReversal { // A reorg removes the whole block.
		h.unrecognized = slices.DeleteFunc(h.unrecognized, func(at bitcoin.Height) bool { return at == row.Height })
	} else {
		h.unrecognized = append(h.unrecognized, row.Height)
	}
}

// add fills in transactions that were missing, and returns the new view.
func (h *History) add(txs map[chainhash.Hash]*summary) *View {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, entries := range [][]entry{h.spends, h.rewards} {
		for i, e := range entries {
			entries[i].tx = cmp.Or(e.tx, txs[e.TxID])
		}
	}
	h.publish()
	return h.view.Load()
}

// publish drops the entries that no longer fit, and replaces the view. The caller must hold mu.
func (h *History) publish() {
	h.spends = keepNewest(h.spends, h.numFitting(h.spends), &h.droppedSpend)
	h.rewards = keepNewest(h.rewards, h.numFitting(h.rewards), &h.droppedReward)

	view := &View{Overview: h.overview}
	if h.rowsRead == h.overview.LedgerRows {
		view = h.newView()
	}
	h.view.Store(view)
}

// numFitting returns how many of the newest entries fit in maxSize.
func (h *History) numFitting(entries []entry) int {
	size := 0
	for i, e := range slices.Backward(entries) {
		size += e.diskUse()
		if size > h.maxSize {
			return len(entries) - 1 - i
		}
	}
	return len(entries)
}

// keepNewest drops all but the last n entries, and raises dropped to their greatest height.
func keepNewest(entries []entry, n int, dropped *bitcoin.Height) []entry {
	excess := max(0, len(entries)-n)
	for _, e := range entries[:excess] {
		*dropped = max(*dropped, e.Height)
	}
	return slices.Delete(entries, 0, excess)
}
