package keys

import (
	"fmt"
	"math"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

const (
	lostVotesKey = "forgotten"

	allCeremonies uint64 = math.MaxUint64
)

// lostVotes tracks the ceremonies in which this node may have cast votes that it no longer has a record of
// (spec keys-2).
//
// Echo broadcast assumes that an honest node echoes only one value per broadcast. A node restored from a backup may
// have lost track of its echoes, so it doesn't echo other senders in any ceremony that could have started before the
// restore. This is persisted because the ceremony may still be running after the next restart.
type lostVotes struct {
	// last is the number of the latest affected ceremony. It's 0 if this node was never restored, and allCeremonies
	// while its state may predate the restore. Only update modifies it.
	last uint64
}

func (f *lostVotes) layout(c *codec.Codec) { codec.Int(c, 8, &f.last) }

// load reads the record written by update, if there is one, and returns the remaining records.
func (f *lostVotes) load(records []protocols.Record) ([]protocols.Record, error) {
	var rest []protocols.Record
	for _, record := range records {
		if record.Key != lostVotesKey {
			rest = append(rest, record)
			continue
		}
		if err := codec.Parse(record.Value, f.layout); err != nil {
			return nil, fmt.Errorf("keys: parse record %q: %w", lostVotesKey, err)
		}
	}
	return rest, nil
}

// update persists changes to [ReactorConfig].IsRestored. newest is the latest ceremony number in the state. Once
// isRestored becomes false, the state is newer than the restore, so votes in later ceremonies can't have been lost.
func (f *lostVotes) update(isRestored bool, newest uint64, out *module.Effects) {
	wasRestored := f.last == allCeremonies
	if isRestored == wasRestored {
		return
	}

	f.last = newest
	if isRestored {
		f.last = allCeremonies
	}
	out.Persist = append(out.Persist, protocols.Record{Key: lostVotesKey, Value: codec.Write(f.layout)})
}

// mustSkipEchoes reports whether this node must not echo other senders in a ceremony, because it might contradict a
// forgotten echo (spec keys-2). Two-member committees are exempt: they need both echoes, and the other member
// remembers.
func (f *lostVotes) mustSkipEchoes(ceremony uint64, committee module.Committee) bool {
	return ceremony <= f.last && len(committee.Members) > 2
}
