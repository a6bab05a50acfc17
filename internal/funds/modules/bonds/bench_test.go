//go:build unix

package bonds_test

import (
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/cputime"
)

// BenchmarkMembers reports each member's CPU time, including the lower modules and the test cluster, but not consensus
// or threshold signing.
func BenchmarkMembers(b *testing.B) {
	for _, members := range []int{3, 30} {
		b.Run(fmt.Sprint("members=", members), func(b *testing.B) {
			measure := func(name string, times int, action func()) {
				start := cputime.Used()
				for range times {
					action()
				}
				b.ReportMetric((cputime.Used()-start).Seconds()*1000/float64(times*members), name+"-cpu-ms")
			}

			for b.Loop() {
				w := newWorld(b, members)
				w.Unchecked = true
				for _, m := range w.Members {
					w.deposit(m)
				}
				measure("lock", 1, func() { w.mine(6); w.mine(6) })
				measure("block", 3, func() { w.mine(1) })
				measure("idle", 10, w.Settle)
				measure("status", 1, func() {
					for _, m := range w.Members {
						w.status(m)
					}
				})
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}
