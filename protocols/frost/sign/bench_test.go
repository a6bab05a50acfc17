package sign

import (
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

// BenchmarkSignature measures one whole signature: the work of all n members together, from Approve to Signed
// everywhere.
func BenchmarkSignature(b *testing.B) {
	sizes := []struct{ t, n int }{{3, 5}, {7, 10}, {14, 20}, {34, 50}, {67, 100}}
	for _, size := range sizes {
		b.Run(fmt.Sprintf("%d-of-%d", size.t, size.n), func(b *testing.B) {
			w := newWorld(b, 30, size.t, size.n, nil)
			w.Delay = func(int, int) protocols.Time { return 1 }
			items := w.items(1)

			b.ReportAllocs()
			n := 0
			for b.Loop() {
				n++
				id := requestID{byte(n), byte(n >> 8), byte(n >> 16)}
				w.approveAll(id, items)
				w.Run(20)
				if w.nodes[0].signed[id] == nil {
					b.Fatal("no signature")
				}
			}
		})
	}
}

// BenchmarkBatch signs one request of 5,000 items with 50 members and a round trip of 100 ms. It reports the network
// traffic and the simulated time, in which computation is free.
func BenchmarkBatch(b *testing.B) {
	const count = 5000
	w := newWorld(b, 32, 34, 50, nil)
	w.Delay = func(from, to int) protocols.Time {
		if from == to {
			return 0
		}
		return 50
	}
	items := w.items(count)
	id := requestID{}

	for b.Loop() {
		id[0]++
		began := w.Now
		w.sent = 0
		w.bytes = 0
		w.approveAll(id, items)
		w.Until(600_000, func() bool {
			return !slices.ContainsFunc(w.nodes, func(nd *node) bool { return nd.signed[id] == nil })
		})

		b.ReportMetric(float64(w.Now-began), "clock-ms")
		b.ReportMetric(float64(w.sent)/count, "msgs/sig")
		b.ReportMetric(float64(w.bytes)/count, "wire-B/sig")
	}
	b.ReportMetric(b.Elapsed().Seconds()*1000/float64(b.N)/count, "ms/sig")
}
