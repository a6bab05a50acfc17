//go:build legacy

package sim

import (
	"flag"
	"fmt"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

var budget = flag.Duration("for", 0, "how long TestCampaign runs")

// TestSeeds runs a range of seeds on all processors. A campaign that was
// interrupted goes on with the -start that its last line of progress names.
//
//	go test ./internal/legacy/sim -run '^TestSeeds$' -seeds=100000 -start=1 -timeout=0 -v
func TestSeeds(t *testing.T) {
	campaign(t, *seeds, time.Time{}, *twice, func(uint64) string { return *knobs })
}

// TestCampaign runs as many worlds as there is time for, from -start on. In every other one the members
// change. Most are small; one of 32 is as large as its seed says.
//
//	go test ./internal/legacy/sim -tags exponents -run '^TestCampaign$' -for=80m -start=1 -timeout=0 -v
func TestCampaign(t *testing.T) {
	if *budget == 0 {
		t.Skip("it takes as long as -for says")
	}
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // a world is a few megabytes, and soon garbage
	campaign(t, math.MaxInt, time.Now().Add(*budget), 50, func(seed uint64) string {
		list := ""
		if seed%64 > 1 {
			list = "Small=true,"
		}
		if seed%2 == 1 {
			list += "Epochs=true,"
		}
		return list + *knobs
	})
}

// campaign runs so many worlds from -start on, or those for which there is time: until is when no other
// one begins, if it is not zero. It names each that fails at once, and keeps nothing of the others but sums.
// Every so many-th world runs two times.
func campaign(t *testing.T, count int, until time.Time, twice uint64, knobsOf func(seed uint64) string) {
	t.Helper()
	begin := time.Now()
	var next atomic.Uint64
	next.Store(*start)
	var broken atomic.Bool
	var mutex sync.Mutex
	failed := 0
	sum := newSummary()
	fail := func(seed uint64, knobs, format string, args ...any) {
		failed++
		what := fmt.Sprintf("seed %d %s\n  %s", seed, fmt.Sprintf(format, args...), command(seed, knobs))
		fmt.Fprintln(os.Stderr, what)
		if failed <= 20 {
			t.Error(what)
		}
	}
	var group sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		group.Go(func() {
			for {
				seed := next.Add(1) - 1
				if seed-*start >= uint64(count) || *first && broken.Load() || !until.IsZero() && time.Now().After(until) {
					return
				}
				knobs := knobsOf(seed)
				again := twice > 0 && seed%twice == 0
				r := Run(seed, Options{Knobs: knobs, Silent: !again})
				differs := ""
				if again {
					differs = difference(seed, knobs, r.Hash)
				}
				mutex.Lock()
				sum.add(&r)
				if r.Err != nil {
					broken.Store(true)
					fail(seed, knobs, "fails: %v\nknobs %v", r.Err, r.Knobs)
				}
				if differs != "" {
					fail(seed, knobs, "is not deterministic: %s", differs)
				}
				if done := sum.seeds; done%1000 == 0 {
					fmt.Fprintf(os.Stderr, "%d worlds, %d failed, %.1f worlds/s; all below %d are begun\n",
						done, failed, float64(done)/time.Since(begin).Seconds(), seed)
				}
				mutex.Unlock()
			}
		})
	}
	group.Wait()
	took := time.Since(begin)
	t.Logf("%d worlds from seed %d in %v, %.1f worlds/s, %d failed\n%s", sum.seeds, *start, took.Round(time.Second), float64(sum.seeds)/took.Seconds(), failed, sum)
}
