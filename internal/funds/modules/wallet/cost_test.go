//go:build unix

package wallet_test

import (
	"runtime"
	"testing"
	"time"

	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/cputime"
)

// BenchmarkPayment reports one member's CPU time for a payment, from its decision to its block. It includes the modules
// below the wallet and the test cluster, but not consensus or threshold signing. Each iteration measures 75 payments,
// each in its own block, so the earlier ones are still unsettled.
func BenchmarkPayment(b *testing.B) {
	const (
		members      = 2
		payments     = 75
		blocksPerDay = 144
	)

	unsettled := func(n int) func(*world) {
		return func(w *world) {
			w.fundFlood(n)
			for ; n > 0; n -= wallet.MaxUnconfirmed {
				w.flood(min(n, wallet.MaxUnconfirmed))
				w.mine(1)
			}
		}
	}

	tenYears := func(w *world) {
		for range 3650 {
			w.pay("alice", 1_000)
			w.market.Mine(1)
			w.skip(blocksPerDay - 1)
			w.Events = nil
		}
	}

	cases := []struct {
		name    string
		history func(*world)
	}{
		{"unsettled=10", unsettled(10)},
		{"unsettled=5000", unsettled(5000)},
		{"years=10", tenYears},
	}

	for _, c := range cases {
		b.Run(c.name, func(b *testing.B) {
			var spent time.Duration
			for range b.N {
				w := newWorldWith(b, moduletest.Config{Founders: members, Unchecked: true}, false)
				w.fund(shop, 1e9)
				c.history(w)

				runtime.GC()
				start := cputime.Used()
				for range payments {
					w.pay("bob", 1_000)
					w.mine(1)
				}
				spent += cputime.Used() - start
				b.ReportMetric(float64(len(w.wallet().Snapshot())), "snapshot-bytes")
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(1000*spent.Seconds()/float64(b.N*members*payments), "cpu-ms")
		})
	}
}
