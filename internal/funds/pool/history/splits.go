package history

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/maphash"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/durable"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

const (
	splitVersion = 1
	splitSuffix  = ".table"

	// splitOverhead is an upper bound on the size of a reward's file without its table, in bytes.
	splitOverhead = 256
)

// ErrNoTable is returned if the history doesn't have a reward's balance table.
var ErrNoTable = errors.New("this member's history doesn't have the reward's balance table")

// A splitHeader is everything in a reward's file but the balance table. See [poolstate.Split] for the first three
// fields.
type splitHeader struct {
	block, spentBy chainhash.Hash
	table          module.Hash

	// redistributed describes the table identified by computed, which is zero if this member never computed one. It's
	// kept when the table changes, since operators often supply the same table again after canceling a payday.
	computed      module.Hash
	redistributed pool.Redistribution
}

func (s *splitHeader) layout(c *codec.Codec) {
	c.Const(splitVersion)
	c.Fixed(s.block[:], s.spentBy[:], s.table[:], s.computed[:])
	for _, portion := range []*pool.Portion{&s.redistributed.NoAddress, &s.redistributed.BelowMinimum} {
		percent := math.Float64bits(portion.Percent)
		codec.Int(c, 8, &percent)
		codec.Int(c, 8, &portion.Amount)
		portion.Percent = math.Float64frombits(percent)
	}
}

// A savedSplit is the part of a reward's file that's kept in memory. It's zero if the file is missing or damaged.
type savedSplit struct {
	splitHeader
	credits   []output // sorted by script
	tableSize int      // in bytes
}

func newSavedSplit(header splitHeader, table pool.BalanceTable) *savedSplit {
	s := &savedSplit{splitHeader: header, credits: make([]output, len(table)), tableSize: encodedSize(table)}
	for i, a := range table {
		s.credits[i] = output{maphash.Bytes(seed, a.ID.Script()), a.Amount}
	}
	slices.SortFunc(s.credits, byScript)
	return s
}

// encodedSize returns the length of table.Encode() without encoding it.
func encodedSize(table pool.BalanceTable) (size int) {
	const rowOverhead = 1 + 8 + 4 // the ID's length, the amount and the height
	for _, a := range table {
		size += rowOverhead + len(a.ID)
	}
	return size
}

// header returns the latest that's known about a reward's split.
func (e entry) header() splitHeader {
	var header splitHeader
	if e.saved != nil {
		header = e.saved.splitHeader
	}
	if e.unsaved == nil {
		return header
	}

	header.block = e.unsaved.Block
	header.spentBy = e.unsaved.SpentBy
	header.table = e.unsaved.Table
	if e.unsaved.Redistributed != nil {
		header.computed = e.unsaved.Table
		header.redistributed = *e.unsaved.Redistributed
	}
	return header
}

// wasUndecided reports whether we've seen a reward, and it was unspent and had no table the last time.
func (e entry) wasUndecided() bool {
	header := e.header()
	return header.block != chainhash.Hash{} && header.spentBy == chainhash.Hash{} && header.table == module.Hash{}
}

// setSplit records a reward's split from an overview. It's held until it has been saved, even if later overviews no
// longer have it.
func (e *entry) setSplit(split poolstate.Split) {
	before := e.header()
	updated := *e
	updated.unsaved = &split
	if updated.header() == before {
		return
	}

	*e = updated
	e.tableSize = 0
	for _, rows := range split.Rows {
		e.tableSize += encodedSize(rows)
	}
}

// syncSplits reads the rewards' files that it hasn't read yet, writes those that have changed, and deletes those of
// rewards that were dropped to make room.
func (h *History) syncSplits() error {
	var diskErr error
	for _, e := range slices.Backward(h.view.Load().rewards) {
		if e.saved != nil && e.unsaved == nil {
			continue
		}
		if e.saved == nil {
			header, table, _ := h.readSplit(e.outPoint) // A file that we can't read counts as missing.
			e.saved = newSavedSplit(header, table)
		}

		if header := e.header(); header != e.saved.splitHeader {
			table := slices.Concat(e.unsaved.Rows...)
			if err := h.writeSplit(e.outPoint, header, table); err != nil {
				diskErr = cmp.Or(diskErr, err) // The split stays in memory, and Run tries again.
				h.setSaved(e.outPoint, e.saved, nil)
				continue
			}
			e.saved = newSavedSplit(header, table)
		}
		h.setSaved(e.outPoint, e.saved, e.unsaved)
	}

	view := h.add(nil)
	if !view.IsAvailable {
		return diskErr
	}
	return cmp.Or(diskErr, h.pruneSplits(view))
}

// setSaved records the contents of a reward's file, and forgets split, which that file covers. A newer split may have
// arrived in the meantime.
func (h *History) setSaved(op wire.OutPoint, saved *savedSplit, split *poolstate.Split) {
	h.mu.Lock()
	defer h.mu.Unlock()
	i := slices.IndexFunc(h.rewards, func(e entry) bool { return e.outPoint == op })
	if i < 0 {
		return
	}

	e := &h.rewards[i]
	e.saved = saved
	if e.unsaved == split {
		e.unsaved = nil
		e.tableSize = saved.tableSize
	}
}

func (h *History) pruneSplits(view *View) error {
	isNeeded := make(map[string]bool)
	for _, e := range view.rewards {
		isNeeded[h.splitPath(e.outPoint)] = true
	}

	files, _ := os.ReadDir(h.cfg.Dir) // If we can't list the files, we can't delete them either.
	for _, file := range files {
		path := filepath.Join(h.cfg.Dir, file.Name())
		isLeftover, _ := filepath.Match(durable.Unfinished, file.Name()) // The pattern is valid.
		isDropped := strings.HasSuffix(path, splitSuffix) && !isNeeded[path]
		if !isLeftover && !isDropped {
			continue
		}
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}
	return nil
}

// A reward's file consists of a checksum, a splitHeader and the encoded balance table. The checksum also covers the
// reward's outpoint, so that one reward's file can't pass for another's.
func splitChecksum(op wire.OutPoint, body []byte) []byte {
	hash := sha256.New()
	hash.Write([]byte(op.String()))
	hash.Write(body)
	return hash.Sum(nil)
}

func (h *History) writeSplit(op wire.OutPoint, header splitHeader, table pool.BalanceTable) error {
	if err := os.MkdirAll(h.cfg.Dir, 0o700); err != nil {
		return err
	}
	body := append(codec.Write(header.layout), table.Encode()...)
	return durable.Replace(h.splitPath(op), append(splitChecksum(op, body), body...), 0o600)
}

// readSplit returns the contents of a reward's file, or zero values and an error.
func (h *History) readSplit(op wire.OutPoint) (splitHeader, pool.BalanceTable, error) {
	raw, err := durable.Read(h.splitPath(op), maxSize)
	if err != nil {
		return splitHeader{}, nil, err
	}
	if len(raw) < sha256.Size || !bytes.Equal(raw[:sha256.Size], splitChecksum(op, raw[sha256.Size:])) {
		return splitHeader{}, nil, errors.New("its file is damaged")
	}

	var header splitHeader
	var encoded []byte
	err = codec.Parse(raw[sha256.Size:], func(c *codec.Codec) {
		header.layout(c)
		c.Rest(&encoded)
	})
	if err != nil {
		return splitHeader{}, nil, err
	}
	table, err := pool.DecodeBalanceTable(encoded)
	if err != nil {
		return splitHeader{}, nil, err
	}
	return header, table, nil
}

func (h *History) splitPath(op wire.OutPoint) string {
	return filepath.Join(h.cfg.Dir, fmt.Sprintf("%v-%d%s", op.Hash, op.Index, splitSuffix))
}

// BalanceTable returns the table that divided a reward, before any fees. It may read the disk. Errors wrap ErrNoTable.
func (h *History) BalanceTable(reward wire.OutPoint) (pool.BalanceTable, error) {
	view := h.view.Load()
	if split := view.Splits[reward]; len(split.Rows) > 0 {
		return slices.Concat(split.Rows...), nil
	}

	i := slices.IndexFunc(view.rewards, func(e entry) bool { return e.outPoint == reward })
	if i < 0 || !view.hasTable(view.rewards[i]) {
		return nil, ErrNoTable
	}
	e := view.rewards[i]
	if e.unsaved != nil {
		return slices.Concat(e.unsaved.Rows...), nil
	}

	header, table, err := h.readSplit(reward)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoTable, err)
	}
	if header.table != e.saved.table {
		return nil, ErrNoTable
	}
	return table, nil
}

// hasTable reports whether the last table that we saw for a reward is the one that counts. If this member was offline
// until the state had forgotten the reward, the table could have been corrected in the meantime. It can be trusted if
// we saw it being spent by a transaction that's still in the ledger.
func (v *View) hasTable(e entry) bool {
	header := e.header()
	if header.table == (module.Hash{}) {
		return false
	}
	if _, isInState := v.Splits[e.outPoint]; isInState || e.isOrphaned {
		return true
	}

	mayBeDropped := header.spentBy != chainhash.Hash{} && e.Height <= v.droppedSpend
	return v.isSpend[header.spentBy] || mayBeDropped
}
