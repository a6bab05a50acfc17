package drive

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// Disk is what survives a crash: the records of all batches that were committed.
type Disk map[string][]byte

// Commit writes a batch as a store does: all of it. It never fails.
func (d Disk) Commit(records []protocols.Record) error {
	for _, r := range records {
		if r.Value == nil {
			delete(d, r.Key)
		} else {
			d[r.Key] = bytes.Clone(r.Value) // a real disk does not change with the memory
		}
	}
	return nil
}

// Records returns copies in order of their keys, as a store does.
func (d Disk) Records() []protocols.Record {
	records := make([]protocols.Record, 0, len(d))
	for _, key := range slices.Sorted(maps.Keys(d)) {
		records = append(records, protocols.Record{Key: key, Value: bytes.Clone(d[key])})
	}
	return records
}

// Shuffled returns copies in an order that r draws: no machine may care about it.
func (d Disk) Shuffled(r *rand.Rand) []protocols.Record {
	records := d.Records()
	r.Shuffle(len(records), func(i, j int) { records[i], records[j] = records[j], records[i] })
	return records
}
