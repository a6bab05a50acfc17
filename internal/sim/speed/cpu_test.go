//go:build unix

package speed

import (
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/testutil/cputime"
)

// benchmark reports what a step costs one member.
func (s step) benchmark(b *testing.B, f *federation) {
	f.TB = b
	start := cputime.Used()
	c := s.measure(f, b.N)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(1000*(cputime.Used()-start).Seconds()/float64(b.N*len(f.Nodes)), "cpu-ms")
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
