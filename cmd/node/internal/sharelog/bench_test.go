package sharelog

import (
	"flag"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

var shareCount = flag.Int("shares", 1_000_000, "shares that BenchmarkFollow logs; each takes 570 bytes of disk")

// BenchmarkFollow counts the shares of 10,000 miners, half of which are in the window. It then times the poll that
// answers a new block, and a restart, which reads the window again.
func BenchmarkFollow(b *testing.B) {
	const perJob = 10_000
	var text strings.Builder // Every job has the same lines, because formatting them costs more than tracking them.
	for n := range perJob {
		text.WriteString(line(n, minerOf(n), 1, true))
	}

	timed := func(unit string, f func()) {
		start := time.Now()
		f()
		b.ReportMetric(time.Since(start).Seconds(), unit)
	}

	for b.Loop() {
		r := newRig(b, float64(*shareCount/2))
		for job := range *shareCount / perJob {
			r.write(job, text.String())
		}
		timed("follow-s", func() { must.Do(b, r.poll(b.Context())) })

		block := chainhash.Hash{1} // A block has a lower hash than other shares.
		r.write(len(r.files)-1, strings.Replace(plain(0), hashOf(0).String(), block.String(), 1))
		r.height = r.files[len(r.files)-1].Height
		timed("answer-s", func() { must.Get(r.ask(block)) })

		r.restart()
		timed("restart-s", func() { must.Do(b, r.poll(b.Context())) })
	}

	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	b.ReportMetric(float64(memory.Sys)/1e6, "peak-MB")
}
