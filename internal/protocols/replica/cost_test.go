package replica

import (
	"fmt"
	"runtime"
	"testing"
)

// newAgedCluster returns four members with a log of at least the given length, in which proposals and blobs have come
// and gone. They keep 200 entries.
func newAgedCluster(tb testing.TB, entries int) *cluster {
	c := newCluster(tb, 4, 1)
	c.configure = func(_ int, cfg *Config) { cfg.KeepEntries, cfg.KeepTime = 200, 1 }
	c.startAll()
	c.work(entries)
	return c
}

// work adds at least count entries, with approved proposals and short-lived blobs.
func (c *cluster) work(count int) {
	for end := len(c.states) + count; len(c.states) < end; {
		author := len(c.states) % 4
		c.vote(c.open(author, vaultName, fmt.Append(nil, "proposal ", c.Now)), true, 0, 1, 2)
		c.state(author, vaultClear, "")
		c.state(author, vaultPut, fmt.Sprint("blob ", c.Now))
		for _, m := range c.members {
			m.events = nil // The test's own memory must not grow either.
			clear(m.ended)
			clear(m.tickets)
		}
	}
}

// BenchmarkEntry measures one entry across all four members, after histories of different lengths. The results must not
// depend on the length (spec replica-9).
func BenchmarkEntry(b *testing.B) {
	for _, history := range []int{300, 3000, 30000} {
		b.Run(fmt.Sprint("history=", history), func(b *testing.B) {
			c := newAgedCluster(b, history)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			start := len(c.states)
			for b.Loop() {
				c.work(50)
			}
			runtime.ReadMemStats(&after)
			entries := float64(len(c.states) - start)
			disk := 0
			for key, value := range c.Nodes[0].Disk {
				disk += len(key) + len(value)
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(b.Elapsed().Microseconds())/entries, "µs/entry")
			b.ReportMetric(float64(after.Mallocs-before.Mallocs)/entries, "allocs/entry")
			b.ReportMetric(float64(after.TotalAlloc-before.TotalAlloc)/entries, "B/entry")
			b.ReportMetric(float64(disk), "B-on-disk")
		})
	}
}
