package sim

import (
	"slices"

	"github.com/frostfed/frostfed/internal/drive"
	"github.com/frostfed/frostfed/protocols"
)

// disk is what survives a crash of a member: all batches that were committed,
// each whole, and nothing of the others. As in package store, batches of deferred records wait for the next commit,
// and any crash loses those that still wait.
// A disk that forgets keeps all, to go back to an earlier image.
type disk struct {
	records  drive.Disk
	bytes    int
	commits  int
	forgets  bool
	batches  [][]protocols.Record // only if it forgets
	unsynced [][]protocols.Record // what each batch since the last sync replaced
}

func newDisk() *disk { return &disk{records: make(drive.Disk)} }

// rewind goes back to the image after the first count batches.
func (d *disk) rewind(count int) {
	batches := d.batches[:min(count, len(d.batches))]
	*d = *newDisk()
	d.forgets = true
	for _, b := range batches {
		d.commit(b)
	}
	d.unsynced = nil
}

func (d *disk) commit(records []protocols.Record) {
	if len(records) == 0 {
		return
	}
	d.commits++
	if d.forgets {
		d.batches = append(d.batches, records) // values are never changed once they are given out
	}
	before := d.put(records)
	if protocols.MustSync(records) {
		d.unsynced = nil
	} else {
		d.unsynced = append(d.unsynced, before)
	}
}

// lose takes back the newest batches, which were not synced.
func (d *disk) lose(count int) {
	for _, before := range slices.Backward(d.unsynced[len(d.unsynced)-count:]) {
		d.put(before)
	}
	if d.unsynced = nil; d.forgets {
		d.batches = d.batches[:len(d.batches)-count]
	}
}

// put writes records, and returns what takes them back.
func (d *disk) put(records []protocols.Record) (before []protocols.Record) {
	for _, r := range records {
		old := protocols.Record{Key: r.Key, Value: d.records[r.Key]}
		before = append(before, old)
		d.bytes += size(r) - size(old)
		_ = d.records.Commit([]protocols.Record{r}) // never fails
	}
	slices.Reverse(before)
	return before
}

// size is what a record takes on a disk: nothing if it deletes another one.
func size(r protocols.Record) int {
	if r.Value == nil {
		return 0
	}
	return len(r.Key) + len(r.Value)
}

// fail is what a crash does to a disk that forgets: the last batches were never synced, or
// somebody puts back an older image. known reports whether the operator knows that.
func (d *disk) fail(w *world) (back, known bool) {
	if !d.forgets || len(d.batches) == 0 {
		return false, false
	}
	count := len(d.batches)
	switch {
	case w.rng.Float64() < w.knobs.Unsynced:
		count = max(0, count-1-w.rng.IntN(8))
	case w.rng.Float64() < w.knobs.Restored:
		count, known = w.rng.IntN(count), true
	default:
		return false, false
	}
	w.trace.add(w.now, "disk goes back from batch %d to %d", len(d.batches), count)
	w.check.stats.Rewinds++
	d.rewind(count)
	return true, known
}
