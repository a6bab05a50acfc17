package sim

import (
	"encoding/hex"
	"strconv"
	"strings"

	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A recorder saves a world's entries; see package recording. It does nothing if log is nil.
type recorder struct {
	log   *recording.Log
	blobs map[string][]byte // by hash in hex
}

func newRecorder(w *World) recorder {
	if !hasRealCurve {
		return recorder{} // No release could replay mock cryptography.
	}
	params := [][]byte{w.Charter.Bytes(), []byte(strconv.Itoa(w.cfg.Tuning.KeepBindings))}
	log := recording.New(w.t, recording.Setup{Name: "sim", Params: params})
	return recorder{log: log, blobs: make(map[string][]byte)}
}

// keepBlob remembers a stored blob, since entries only refer to observations by hash.
func (r recorder) keepBlob(record protocols.Record) {
	if r.log == nil || record.Value == nil {
		return
	}
	if hash, ok := strings.CutPrefix(record.Key, "log/blob/"); ok {
		r.blobs[hash] = record.Value[1:]
	}
}

// add records an entry, given the state and the events that it produced.
func (r recorder) add(e entry, state module.Hash, events []module.Event) {
	if r.log == nil {
		return
	}

	saved := recording.Entry{Data: e.encode(), State: recording.Short(state)}
	for _, event := range events {
		if o, ok := event.(replica.Observed); ok {
			saved.Observations = append(saved.Observations, r.blobs[hex.EncodeToString(o.Observation[:])])
		}
	}
	r.log.Entries = append(r.log.Entries, saved)
}
