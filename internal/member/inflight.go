package member

import (
	"maps"
	"slices"
	"sync"
)

// changesInFlight tracks the changes that running calls want to propose. A call can wait a long time for room in a
// quota, and until then the replica doesn't know about it.
type changesInFlight struct {
	mu    sync.Mutex
	calls map[*Change]Change // keyed by a pointer that's unique to the call
}

// add records a change until the caller calls done.
func (f *changesInFlight) add(c Change) (done func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.calls == nil {
		f.calls = make(map[*Change]Change)
	}
	f.calls[&c] = c

	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.calls, &c)
	}
}

// InFlight returns the changes that calls on this member are proposing or approving by content, in no particular order.
// They may or may not have been submitted yet.
func (ps Proposals) InFlight() []Change {
	f := &ps.m.inFlight
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Collect(maps.Values(f.calls))
}
