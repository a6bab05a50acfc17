//go:build unix

package sharelog

import (
	"fmt"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/cputime"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// BenchmarkPoll measures a tracker whose window has a day of jobs and 10,000 miners, and then ten times as many of
// each. A real tracker polls every five seconds.
func BenchmarkPoll(b *testing.B) {
	for _, size := range []struct{ jobs, miners int }{{2880, 10_000}, {28_800, 10_000}, {2880, 100_000}} {
		b.Run(fmt.Sprintf("jobs=%d/miners=%d", size.jobs, size.miners), func(b *testing.B) {
			perJob := 1 + size.miners/size.jobs
			r := newRig(b, float64(size.jobs*perJob))
			shares := 0
			addShares := func(job int) {
				var text strings.Builder
				for range perJob {
					text.WriteString(line(shares, minerOf(shares%size.miners), 1, true))
					shares++
				}
				r.write(job, text.String())
			}
			for job := range size.jobs {
				addShares(job)
				r.best[int32(job/jobsPerHeight)] = hashOf(-1 - job/jobsPerHeight)
			}
			r.height = int32(1 + (size.jobs-1)/jobsPerHeight)

			measure := func(name string, polls int, prepare func()) {
				start := cputime.Used()
				for range polls {
					prepare()
					must.Do(b, r.poll(b.Context()))
				}
				b.ReportMetric((cputime.Used()-start).Seconds()*1000/float64(polls), name+"-cpu-ms")
			}
			must.Do(b, r.poll(b.Context()))
			for b.Loop() {
				measure("shares", 10, func() { addShares(size.jobs - 1) })
				measure("block", 1, func() { r.best[r.height] = hashOf(shares - 1) })
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}
