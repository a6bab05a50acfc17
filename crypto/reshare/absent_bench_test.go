//go:build !toygroup && unix

package reshare

import (
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/cputime"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// BenchmarkProofs measures the CPU time that each member spends verifying one session's proofs for absent receivers.
// Each committee skips as many members as rule keys-12 allows. 32 members have the most pairs of a dealer and an absent
// receiver, and 128 members have the most dealers.
func BenchmarkProofs(b *testing.B) {
	sizes := []struct{ t, n, absent int }{{3, 4, 1}, {11, 16, 5}, {22, 32, 4}, {86, 128, 1}}
	for _, suite := range allSuites {
		for _, size := range sizes {
			b.Run(fmt.Sprintf("suite=%d/members=%d", suite, size.n), func(b *testing.B) {
				// Every proof takes the same work, so one can stand in for all t of them.
				h := withAbsent(suite, size.t, size.n, last(size.absent, size.n)...)
				dealings := slices.Repeat(h.dealings(0), size.t)

				start := cputime.Used()
				for b.Loop() {
					must.Get(h.verifyEncryptions(dealings))
				}
				b.ReportMetric((cputime.Used()-start).Seconds()/float64(b.N), "cpu-s/op")
			})
		}
	}
}
