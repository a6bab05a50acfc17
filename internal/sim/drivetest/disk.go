package drivetest

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/protocols"
)

// Disk is a simulated disk containing the records from all committed batches.
type Disk map[string][]byte

// Commit writes a batch atomically, like a real store. It never fails.
func (d Disk) Commit(records []protocols.Record) error {
	for _, r := range records {
		if r.Value == nil {
			delete(d, r.Key)
		} else {
			d[r.Key] = bytes.Clone(r.Value) // a real disk doesn't alias the caller's memory
		}
	}
	return nil
}

// Records returns copies of all records except the lazily loaded ones, in key order, like a real store.
func (d Disk) Records() []protocols.Record {
	records := make([]protocols.Record, 0, len(d))
	for _, key := range slices.Sorted(maps.Keys(d)) {
		if !strings.HasPrefix(key, protocols.LazyPrefix) {
			records = append(records, protocols.Record{Key: key, Value: bytes.Clone(d[key])})
		}
	}
	return records
}

// Seek implements [protocols.LazyRecords].
func (d Disk) Seek(from string) (protocols.Record, error) {
	var first string
	for key := range d {
		if key >= from && strings.HasPrefix(key, protocols.LazyPrefix) && (first == "" || key < first) {
			first = key
		}
	}
	return protocols.Record{Key: first, Value: bytes.Clone(d[first])}, nil
}

// Shuffled returns copies of the records in random order. Machines must not depend on the order.
func (d Disk) Shuffled(r *rand.Rand) []protocols.Record {
	records := d.Records()
	r.Shuffle(len(records), func(i, j int) { records[i], records[j] = records[j], records[i] })
	return records
}

// Torn returns the part of a batch that a process would have carried out if it crashed after the given number of steps.
// The commit is the first step, and each message is one more.
func Torn[O any](e protocols.Effects[O], steps int) protocols.Effects[O] {
	if steps <= 0 {
		return protocols.Effects[O]{}
	}
	sent := min(steps-1, len(e.Send))
	return protocols.Effects[O]{Persist: e.Persist, Send: e.Send[:sent]}
}
