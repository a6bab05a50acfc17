//go:build linux || darwin

package sim

import (
	"testing"

	"github.com/frostfed/frostfed/internal/modules/keys"
)

// BenchmarkMissingLinks reports what a federation pays if some of its members have no links to each other, so that the
// other members forward for them. docs/multi-hop.md has the results.
func BenchmarkMissingLinks(b *testing.B) {
	cases := []struct {
		name  string
		apart func(n, f int) int // how many members have no links to each other
	}{
		{"none", func(_, _ int) int { return 0 }},
		{"two", func(_, _ int) int { return 2 }},
		{"most", func(n, f int) int { return n - (f + 1) }},
	}

	for _, c := range cases {
		b.Run("apart="+c.name, func(b *testing.B) {
			forSizes(b, func(m *measured) {
				n := m.cfg.Founders
				apart := m.Nodes[n-c.apart(n, (n-1)/3):]
				for i, x := range apart {
					for _, y := range apart[:i] {
						m.Cut(x, y, Day)
					}
				}

				m.step("founding", func() { m.awaitKey("treasury/1") })
				m.Run(30 * Second)
				m.step("key", func() {
					m.NewKey("k", keys.Bitcoin, keys.Options{})
					m.awaitKey("k")
				})

				m.sign() // Members open their new shares when they first need them.
				m.Run(aftermath)
				m.step("signature", m.sign)
				m.step("idle-minute", func() { m.Run(Minute - aftermath) })
				m.step("replacement", m.replace)
			})
		})
	}
}
