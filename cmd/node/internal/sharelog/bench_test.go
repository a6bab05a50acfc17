package sharelog

import (
	"flag"
	"runtime"
	"strings"
	"testing"
	"time"
)

var shareCount = flag.Int("shares", 1_000_000, "shares that BenchmarkFollow logs; each takes 570 bytes of disk")

// BenchmarkFollow counts the shares of 10,000 miners, half of which are in the window. It then times the poll that
// answers a new block, and a restart, which reads the window again.
func BenchmarkFollow(b *testing.B) {
	const perJob, perWrite = 10_000, 500 // Larger writes would take more memory than the counter.
	miners := make([]string, 10_000)
	for i := range miners {
		miners[i] = minerOf(i)
	}
	timed := func(unit string, f func()) {
		start := time.Now()
		f()
		b.ReportMetric(time.Since(start).Seconds(), unit)
	}
	for b.Loop() {
		r := newRig(b, float64(*shareCount/2))
		for first := 0; first < *shareCount; first += perWrite {
			var text strings.Builder
			for n := first; n < min(first+perWrite, *shareCount); n++ {
				text.WriteString(line(n, miners[n%len(miners)], 1, true))
			}
			r.write(first/perJob, text.String())
		}
		timed("follow-s", func() { check(r.poll(b.Context())) })
		r.height = r.files[len(r.files)-1].Height
		timed("answer-s", func() { must(r.ask(hashOf(*shareCount - perJob/2))) })
		r.restart()
		timed("restart-s", func() { check(r.poll(b.Context())) })
	}
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	b.ReportMetric(float64(memory.Sys)/1e6, "peak-MB")
}
