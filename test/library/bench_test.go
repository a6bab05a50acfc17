//go:build unix

package library

import (
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/cputime"
)

// BenchmarkFlood has 600 callers request a total of b.N signatures from four members, and fails if any call fails (spec
// signer-6). It reports the heap size after the first tenth and at the end; the two should match (spec signer-10). The
// members' caches fill up after about 1,000 signatures, so run it with -benchtime 20000x or more. The rate is per CPU
// second, summed over all members.
func BenchmarkFlood(b *testing.B) {
	key := frostfedtest.NewCluster(b, 4).EnsureKey("benchmark")
	flood := func(count int, unit string) {
		var started atomic.Int64
		var callers sync.WaitGroup
		for range 600 {
			callers.Go(func() {
				for {
					i := int(started.Add(1))
					if i > count {
						return
					}
					option := frostfed.WithIdempotencyKey(unit + strconv.Itoa(i))
					if _, err := key.Sign(b.Context(), make([]byte, 32), option); err != nil {
						b.Error(err)
						return
					}
				}
			})
		}
		callers.Wait()
		b.ReportMetric(float64(liveMemory().HeapAlloc)/(1<<20), unit)
	}

	b.ResetTimer()
	start := cputime.Used()
	flood(b.N/10, "MiB-at-tenth")
	flood(b.N-b.N/10, "MiB-at-end")
	b.ReportMetric(float64(b.N)/(cputime.Used()-start).Seconds(), "signatures/cpu-s")
}

// liveMemory runs a full garbage collection and returns the memory statistics.
func liveMemory() runtime.MemStats {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // A sync.Pool keeps its buffers for one more cycle.
	runtime.ReadMemStats(&stats)
	return stats
}
