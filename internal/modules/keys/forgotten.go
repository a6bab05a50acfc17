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

// lostVotes tracks the ceremonies in which this node may have cast votes that it no longer remembers (K2).
//
// Echo broadcast relies on an honest node echoing only one value for each broadcast. A node that is restored from a
// backup may have lost the record of its echoes, so it echoes no other sender in a ceremony that may have begun before
// the restore. The value is stored, because such a ceremony can outlast the next restart.
type lostVotes struct {
	// last is the number of the last such ceremony: 0 if this node was never restored, and allCeremonies while its
	// state may be older than the restore. Only update changes it.
	last uint64
}

func (f *lostVotes) layout(c *codec.Codec) { codec.Int(c, 8, &f.last) }

// load reads the record that update has written, if there is one, and returns the other records.
func (f *lostVotes) load(records []protocols.Record) ([]protocols.Record, error) {
	var rest []protocols.Record
	for _, record := range records {
		if record.Key != lostVotesKey {
			rest = append(rest, record)
			continue
		}
		if err := codec.Parse(record.Value, f.layout); err != nil {
			return nil, fmt.Errorf("keys: record %q: %w", lostVotesKey, err)
		}
	}
	return rest, nil
}

// update stores each change of [ReactorConfig].IsRestored. newest is the number of the state's newest ceremony. When
// isRestored turns false, the state is newer than the restore, so no votes of a later ceremony can have been lost.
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

// barsEchoes reports whether this node must echo no other sender in a ceremony, because it could contradict an echo
// that it has forgotten (K2). A committee of two is exempt: it needs both echoes, and the other member remembers.
func (f *lostVotes) barsEchoes(ceremony uint64, committee module.Committee) bool {
	return ceremony <= f.last && len(committee.Members) > 2
}
