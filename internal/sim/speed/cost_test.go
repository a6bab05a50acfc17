package speed

import (
	"fmt"
	"runtime"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// A step is work that leaves history behind.
type step struct {
	name string
	do   func(f *federation)
}

var (
	entry     = step{"entry", appendEntry}
	signature = step{"signature", func(f *federation) { f.sign(0) }}
)

// appendEntry appends an entry containing one direct operation to the log.
func appendEntry(f *federation) {
	must.Get(f.operator(0).Submit(f.Now, pollName, f.unique()))
	f.rest()
}

// A cost is the mean cost of one step on one member, in bytes. Allocated and retained memory include the simulated
// network and disk.
type cost struct{ written, sent, allocated, retained float64 }

// measure repeats a step.
func (s step) measure(f *federation, count int) cost {
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	f.written, f.sent = 0, 0
	for range count {
		s.do(f)
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	steps := float64(count * len(f.Nodes))
	return cost{
		written:   float64(f.written) / steps,
		sent:      float64(f.sent) / steps,
		allocated: float64(after.TotalAlloc-before.TotalAlloc) / steps,
		retained:  (float64(after.HeapAlloc) - float64(before.HeapAlloc)) / steps,
	}
}

// stored returns the size of the first member's records in bytes.
func (f *federation) stored() (size int) {
	for key, value := range f.Nodes[0].Disk {
		size += len(key) + len(value)
	}
	return size
}

// TestCostDoesNotGrowWithHistory compares early steps with late ones. Allocations stand in for CPU time, which isn't
// deterministic.
func TestCostDoesNotGrowWithHistory(t *testing.T) {
	level.Need(t, level.CI)
	const window = 12 // entries that a member keeps, and steps in a measurement
	history := 5 * window
	if level.AtLeast(level.Long) {
		history = 20 * window
	}
	for _, s := range []step{entry, signature} {
		t.Run(s.name, func(t *testing.T) {
			f := newFederation(t, 4, 1, core.Tuning{KeepEntries: window, KeepTime: second})
			s.measure(f, 2*window)
			early := s.measure(f, window)
			storedEarly := f.stored()
			s.measure(f, history)
			late := s.measure(f, window)
			storedLate := f.stored()

			wantSame := func(what string, early, late float64) {
				if late > 1.1*early {
					t.Errorf("bytes %s after %d more steps = %.0f, want about %.0f", what, history, late, early)
				}
			}
			wantSame("written", early.written, late.written)
			wantSame("sent", early.sent, late.sent)
			wantSame("allocated", early.allocated, late.allocated)
			if s.name == entry.name { // A signature is kept for a day (signer-10).
				wantSame("stored", float64(storedEarly), float64(storedLate))
			}
		})
	}
}

// BenchmarkRate reports how many proposals per second four members' policies approve once their burst allowance is used
// up (replica-8). One member keeps a fixed number of proposals open.
func BenchmarkRate(b *testing.B) {
	for _, open := range []int{1, 16, 256} {
		b.Run(fmt.Sprint("open=", open), func(b *testing.B) {
			f := newFederation(b, 4, 1, core.Tuning{})
			opened := 0
			f.approvals = 0
			decided := func() int { return f.approvals / len(f.Nodes) }
			refill := func() bool {
				for ; opened < decided()+open; opened++ {
					proposal := slices.Concat(routine, f.unique())
					must.Get(f.operator(0).Open(f.Now, pollName, proposal, replica.OpenOptions{}))
				}
				return false
			}
			f.Until(2*minute, refill)
			before := decided()
			start := f.Now
			for b.Loop() {
				f.Until(minute, refill)
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(decided()-before)*float64(second)/float64(f.Now-start), "proposals/s")
		})
	}
}
