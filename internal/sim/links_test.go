//go:build linux || darwin

package sim

import (
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
)

// BenchmarkMissingLinks reports the overhead when some members have no links to each other and the rest have to forward
// for them. docs/multi-hop.md has the results for -benchtime 1x -members 16.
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

				m.step("setup", func() { m.awaitKey("treasury/1") })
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

// BenchmarkSilentHubs reports how long ten members with 1 Mbit/s uplinks take to vote out three hubs that acknowledge
// messages but neither forward nor vote. Each iteration uses a different seed. docs/multi-hop.md has the results
// for -benchtime 9x.
func BenchmarkSilentHubs(b *testing.B) {
	for _, hubs := range []int{4, 7, 10} {
		b.Run(fmt.Sprint("hubs=", hubs), func(b *testing.B) {
			var seconds []float64
			for b.Loop() {
				took := voteOutSilentHubs(b, uint64(len(seconds)), hubs)
				seconds = append(seconds, duration(took).Seconds())
			}

			slices.Sort(seconds)
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(seconds[len(seconds)/2], "median-virtual-s")
			b.ReportMetric(slices.Max(seconds), "max-virtual-s")
		})
	}
}

// voteOutSilentHubs returns the time from proposing the removals until the new committee takes over.
func voteOutSilentHubs(b *testing.B, seed uint64, hubs int) Time {
	const members, faulty = 10, 3
	w := New(b, Config{Seed: seed, Founders: members, Uplink: Mbit, IgnoreAlerts: true})
	w.Settle()
	w.NewKey("k", keys.Bitcoin, keys.Options{})
	w.Settle()

	silent, leaves := w.Nodes[:faulty], w.Nodes[hubs:]
	for _, n := range silent {
		w.Corrupt(n, Tactic{
			Name: "silent hub",
			send: func(_ *agent, m *message) { m.body = nil },
			frame: func(_ *agent, f *protocols.Envelope) {
				if f.Protocol == protocols.Overlay {
					f.Body = nil
				}
			},
		})
	}
	for i, x := range leaves {
		for _, y := range leaves[:i] {
			w.Cut(x, y, Day)
		}
	}
	w.Run(2 * Minute) // Let the members find the honest routes.

	for _, n := range silent {
		w.Propose(w.Author(), membership.Name, membership.RemoveProposal(w.Committee().Number, n.ID, members-faulty))
	}
	areRemoved := func() bool { return !slices.ContainsFunc(silent, (*Node).IsMember) }
	return w.Until("the hubs are voted out", Hour, areRemoved)
}
