package keys

import (
	"fmt"
	"math"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

const (
	forgottenKey = "forgotten"

	allCeremonies uint64 = math.MaxUint64
)

// A forgotten value names the ceremonies whose broadcast votes a restore may have lost (K2). It is stored, because a
// ceremony can outlast the process that knew of the restore.
type forgotten struct {
	// last is the number of the last such ceremony: 0 if this node was never restored, and allCeremonies while its
	// state may be older than the restore. Only update changes it.
	last uint64
}

func (f *forgotten) layout(c *codec.Codec) { codec.Int(c, 8, &f.last) }

// load reads the record that update has written, if there is one, and returns the other records.
func (f *forgotten) load(records []protocols.Record) ([]protocols.Record, error) {
	var rest []protocols.Record
	for _, record := range records {
		if record.Key != forgottenKey {
			rest = append(rest, record)
			continue
		}
		if err := codec.Parse(record.Value, f.layout); err != nil {
			return nil, fmt.Errorf("keys: record %q: %w", forgottenKey, err)
		}
	}
	return rest, nil
}

// update stores each change of [ReactorConfig].IsRestored. newest is the number of the state's newest ceremony. When
// isRestored turns false, the state is newer than the restore, so no votes of a later ceremony can have been lost.
func (f *forgotten) update(isRestored bool, newest uint64, out *module.Effects) {
	wasRestored := f.last == allCeremonies
	if isRestored == wasRestored {
		return
	}

	f.last = newest
	if isRestored {
		f.last = allCeremonies
	}
	out.Persist = append(out.Persist, protocols.Record{Key: forgottenKey, Value: codec.Write(f.layout)})
}

// barsEchoes reports whether this node must echo no other sender in a ceremony, because it could contradict an echo
// that it has forgotten (K2). A committee that tolerates no faulty member is exempt, because it may need every echo.
func (f *forgotten) barsEchoes(ceremony uint64, committee module.Committee) bool {
	return ceremony <= f.last && committee.MaxFaulty() > 0
}
