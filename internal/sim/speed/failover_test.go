package speed

import (
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// entry has a member submit a direct operation, and returns how many round trips pass before it applies the next entry.
func (f *federation) entry(author int) float64 {
	slot := f.Nodes[author].M.Replica.Slot()
	must.Get(f.operator(author).Submit(f.Now, pollName, f.unique()))
	return f.await("an entry", func() bool { return f.Nodes[author].M.Replica.Slot() > slot })
}

// TestFailoverForgetsPastTrouble checks rules consensus-7 and timing-1. Ten idle minutes after a disruption, the next f
// leaders go silent. Only one member sends a command, so the others have no acknowledgements to miss.
func TestFailoverForgetsPastTrouble(t *testing.T) {
	level.Need(t, level.CI)
	congestion := func(rtt protocols.Time) func(*federation) {
		return func(f *federation) {
			slow(rtt).begin(f, f.living())
			for range 6 {
				for _, i := range f.living() {
					must.Get(f.operator(i).Submit(f.Now, pollName, f.unique()))
				}
				f.Run(20 * second)
			}
		}
	}

	pauses := func(f *federation) {
		for range len(f.Nodes) {
			leader := f.nextLeaders()[0]
			f.slowness[leader] = 2 * second
			f.entry((leader + 1) % len(f.Nodes))
			clear(f.slowness)
			f.Run(20 * second)
		}
	}

	n := level.Pick(7, 7, 16)
	histories := map[string]func(*federation){
		"none":   func(*federation) {},
		"pauses": pauses,
		"200ms":  congestion(200),
		"900ms":  congestion(900),
		"3s":     congestion(3 * second),
	}
	for name, trouble := range histories {
		t.Run(name, func(t *testing.T) {
			f := newFederation(t, n, 1, core.Tuning{})
			trouble(f)
			clear(f.slowness)
			f.Run(10 * minute)
			silent.begin(f, f.nextLeaders())
			trips := f.entry(slices.Max(f.living()))
			t.Logf("%d members: %v", n, trips)
			wantAtMost(t, "the failover", trips, 20)
		})
	}
}
