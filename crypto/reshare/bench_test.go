//go:build !toygroup

package reshare

import (
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

// BenchmarkResharing measures each of a member's steps for one 11-of-16 key. The cost is linear in the number of keys.
func BenchmarkResharing(b *testing.B) {
	for _, suite := range allSuites {
		c := newCommittee(suite, 0, 11, 16)
		c.generateKey()
		h := c.handOver(11, 16)
		dealing := h.deal(0)
		dealings := h.dealings(last(11, 16)...)
		transcript := must.Get(h.Combine(dealings))

		run := func(step string, f func()) {
			b.Run(fmt.Sprintf("suite=%d/%s", suite, step), func(b *testing.B) {
				for b.Loop() {
					f()
				}
			})
		}
		run("Deal", func() { h.deal(0) })
		run("CheckDealing", func() { must.Get(h.CheckDealing(0, dealing)) })
		run("Combine", func() { must.Get(h.Combine(dealings)) })
		run("Acknowledge", func() { must.Get(transcript.Acknowledge(h.to.hostSecrets[0], [32]byte{})) })
		run("Keys", func() { transcript.Keys() })
	}
}
