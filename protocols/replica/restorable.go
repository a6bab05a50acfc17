package replica

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/protocols/module"
)

// This file checks that modules can restore their own snapshots. A member that kept only a snapshot which it cannot
// restore would never start again, and neither would the others, since they all take the same snapshots (R9).

var errLossySnapshot = errors.New("the snapshot changes when it is restored and taken again")

// checkRestorable restores a module's present snapshot into a blank copy, and compares the two. It changes no state.
func (s *state) checkRestorable(instance module.Instance) error {
	m := instance.Module
	if instance.Blank == nil || s.versions.of(m.Name()) == 0 {
		return nil
	}
	return contain(func() error {
		blank, snapshot := instance.Blank(), m.Snapshot()
		if err := blank.Restore(bytes.Clone(snapshot)); err != nil {
			return err
		}
		if cache, ok := blank.(module.BlobCache); ok {
			if err := cache.Load(s.loadingView(m)); err != nil {
				return err
			}
		}
		if !bytes.Equal(blank.Snapshot(), snapshot) || !slices.Equal(sortedBlobs(blank), sortedBlobs(m)) {
			return errLossySnapshot
		}
		return nil
	})
}

func sortedBlobs(m module.Module) []module.Hash {
	return slices.SortedFunc(slices.Values(blobsOf(m)), func(a, b module.Hash) int { return bytes.Compare(a[:], b[:]) })
}

// mayCheckpoint reports whether all modules can restore the present state. If not, the status says why.
func (r *Replica) mayCheckpoint(out *Effects) bool {
	var problems problemSet
	for _, m := range r.cfg.Modules {
		problems.add(m.Module.Name(), "the log is not pruned until its developer corrects Snapshot or Restore",
			r.state.checkRestorable(m))
	}
	problems.emitNew(r.badSnapshots, out)
	r.badSnapshots = problems
	return len(problems.order) == 0
}

// testSnapshots serves [module.Instance.BadSnapshot].
func (r *Replica) testSnapshots() {
	for _, m := range r.cfg.Modules {
		if m.BadSnapshot == nil {
			continue
		}
		if err := r.state.checkRestorable(m); err != nil {
			m.BadSnapshot(fmt.Errorf("module %q after entry %d: %w", m.Module.Name(), r.state.slot-1, err))
		}
	}
}
