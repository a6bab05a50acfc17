package replica

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/frostfed/frostfed/protocols"
)

// Record kinds written by a Replica. A key consists of the kind, a slash, and the suffix described below. Numbers are
// written as 16 hex digits, so that keys sort numerically.
const (
	recordConsensus  = "agree"    // committee number, a slash, and a key from package consensus
	recordBlob       = "blob"     // blob hash in hex
	recordCheckpoint = "snapshot" // slot that follows the snapshot
	recordEntry      = "entry"    // slot
	recordSeen       = "seen"     // ID of an open proposal
	recordSuccession = "closing"  // number of the committee that closed

	// restoredKey is a complete key. Its record exists while Replica.isRestored is true.
	restoredKey = "restored"
)

// Values of the restoredKey record.
const (
	markRestored = 1
	markForced   = 2
)

func numberedKey(kind string, number uint64) string { return fmt.Sprintf("%s/%016x", kind, number) }

// save adds a record that must be on disk before the messages in the same effects are sent.
func save(out *Effects, key string, value []byte) {
	out.Persist = append(out.Persist, protocols.Record{Key: key, Value: value})
}

// saveLater adds a record that's safe to lose in a crash, because peers also have it or nothing depends on it. A nil
// value deletes the record.
func saveLater(out *Effects, key string, value []byte) {
	out.Persist = append(out.Persist, protocols.Record{Key: key, Value: value, Deferred: true})
}

// load passes records from earlier runs to their owners, in key order. That order puts blobs and entries ahead of the
// checkpoints that refer to them.
func (r *Replica) load(records []protocols.Record) error {
	byKey := func(a, b protocols.Record) int { return strings.Compare(a.Key, b.Key) }
	for _, record := range slices.SortedFunc(slices.Values(records), byKey) {
		if !r.loadRecord(record) {
			return fmt.Errorf("corrupt record %q", record.Key)
		}
	}
	return nil
}

// loadRecord loads one record and reports whether it's well formed.
func (r *Replica) loadRecord(record protocols.Record) bool {
	if record.Key == versionsKey {
		return true // Already read by checkStoredVersions.
	}
	if record.Key == restoredKey {
		r.isRestored = true
		r.isForced = slices.Equal(record.Value, []byte{markForced})
		return true
	}

	kind, rest, _ := strings.Cut(record.Key, "/")
	if kind == recordBlob {
		return r.history.blobs.load(record)
	}
	digits, key, _ := strings.Cut(rest, "/")
	number, err := strconv.ParseUint(digits, 16, 64)
	if err != nil {
		return false
	}

	switch kind {
	case recordConsensus:
		r.voteRecords.set(number, protocols.Record{Key: key, Value: record.Value})
		return true
	case recordCheckpoint:
		return r.history.loadCheckpoint(number, record.Value)
	case recordEntry:
		return r.history.loadEntry(number, record.Value)
	case recordSeen:
		return r.reviewer.load(number, record.Value)
	case recordSuccession:
		return r.committeeChain.load(number, record.Value)
	}
	return false
}
