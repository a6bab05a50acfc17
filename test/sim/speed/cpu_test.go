//go:build unix

package speed

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/member/drive"
)

// processorTime returns the time that this process has computed. Unlike wall time, it holds on a busy machine.
func processorTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// reportTime reports the processor time since start, for one member and one repetition.
func reportTime(b *testing.B, start time.Duration, members int) {
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(1000*(processorTime(b)-start).Seconds()/float64(b.N*members), "cpu-ms")
}

// benchmark reports what a step costs one member.
func (s step) benchmark(b *testing.B, f *federation) {
	f.TB = b
	start := processorTime(b)
	c := s.measure(f, b.N)
	reportTime(b, start, len(f.Nodes))
	b.ReportMetric(c.written, "written-B")
	b.ReportMetric(c.sent, "sent-B")
	b.ReportMetric(c.allocated, "allocated-B")
	b.ReportMetric(c.retained, "retained-B")
}

// BenchmarkHistory reports the cost of a step after a number of earlier steps. With -benchtime 500x, each measurement
// of entries includes one snapshot.
func BenchmarkHistory(b *testing.B) {
	for _, s := range []step{entry, signature} {
		b.Run("step="+s.name, func(b *testing.B) {
			f := newFederation(b, 4, 1, core.Tuning{})
			first := f.serial
			for _, history := range []uint64{0, 3000} {
				b.Run(fmt.Sprint("history=", history), func(b *testing.B) {
					for f.TB = b; f.serial-first < history; {
						s.do(f)
					}
					s.benchmark(b, f)
				})
			}
		})
	}
}

// BenchmarkSize reports the cost of the founding with one signer key, and of a step, for each size.
func BenchmarkSize(b *testing.B) {
	for _, n := range sizes {
		b.Run(fmt.Sprintf("n=%d/step=founding", n), func(b *testing.B) {
			begin := processorTime(b)
			for b.Loop() {
				start(b, make([]drive.Disk, n), 0, core.Tuning{}, nil).found()
			}
			reportTime(b, begin, n)
		})
		for _, s := range []step{entry, signature} {
			b.Run(fmt.Sprintf("n=%d/step=%s", n, s.name), func(b *testing.B) {
				s.benchmark(b, newFederation(b, n, 1, core.Tuning{}))
			})
		}
	}
}
