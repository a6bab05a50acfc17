package lab

import (
	"flag"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/docblock"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

var update = flag.Bool("update", false, "update the tables of attacks instead of checking them")

// The full matrix and the excerpt in docs/multi-hop.md match the code.
func TestMatrix(t *testing.T) {
	level.Need(t, level.CI)
	m := Multihop(1)
	docblock.Check(t, "testdata/multihop.md", "multihop", m.Table().Markdown(), *update)
	docblock.Check(t, "../../docs/multi-hop.md", "multihop", excerpt(m).Markdown(), *update)
}

// excerpt returns a table with a row for each of the main patterns, and mallory's successes in bold.
func excerpt(m Matrix) Table {
	patterns := []string{
		"none", "XX", "XX, any member", "XX, claimed", "KK, untrusted keys", "KK, 0-RTT", "XX, peer ID", "KK",
	}
	attacks := []string{"swap keys", "misroute", "claim", "replay first messages"}

	table := Table{Head: append([]string{"design"}, attacks...)}
	for _, pattern := range patterns {
		row := []string{pattern}
		for _, attack := range attacks {
			cell := m.Cells[slices.IndexFunc(m.Cells, func(c Cell) bool {
				return c.Pattern == pattern && c.Attack == attack
			})]
			if cell.Breach() {
				cell.Outcome = "**" + cell.Outcome + "**"
			}
			row = append(row, cell.Outcome)
		}
		table.Rows = append(table.Rows, row)
	}
	return table
}

// A pattern that binds the session to the intended member resists reading, forgery, replay and misdirection with every
// random seed. It delivers all messages unless mallory blocks everything.
func TestIntendedMemberIsSafe(t *testing.T) {
	level.Need(t, level.CI)
	silenced := []string{"drop all", "misroute", "swap keys"}
	for seed := range level.Pick[uint64](1, 1, 50) {
		for _, p := range Patterns() {
			if p.Name != "XX, peer ID" && p.Name != "IK" && p.Name != "KK" {
				continue
			}
			for _, a := range Attacks() {
				c := runCell(seed, p, a)
				want := "ok"
				if slices.Contains(silenced, a.Name) {
					want = "none"
				}
				if c.Outcome != want {
					t.Errorf("seed %d, %s, %s: %s, want %s", seed, p.Name, a.Name, c.Outcome, want)
				}
			}
		}
	}
}

// Each weaker pattern is broken by its corresponding attack, with every random seed.
func TestWeakPatternsAreBroken(t *testing.T) {
	level.Need(t, level.CI)
	tests := []struct{ pattern, attack, achieved string }{
		{"none", "forward", "READ"},
		{"none", "tamper with data", "FORGE"},
		{"none", "replay", "TWICE"},
		{"none", "misroute", "WRONG"},
		{"XX", "swap keys", "READ+FORGE"},
		{"XX", "misroute", "WRONG"},
		{"XX", "reflect", "FORGE"},
		{"XX", "splice sessions", "FORGE"},
		{"XX", "false link", "READ+FORGE"},
		{"XX, any member", "swap keys", "READ+FORGE"},
		{"XX, any member", "misroute", "WRONG"},
		{"XX, claimed", "claim", "FORGE"},
		{"IK, open", "swap keys", "FORGE"},
		{"KK, 0-RTT", "replay first messages", "TWICE"},
		{"KK, 0-RTT", "stolen key of bob", "FORGE"},
		{"KK, 0-RTT", "keys stolen later", "READ"},
		{"KK, naive", "zero ephemeral", "none"},
		{"KK, untrusted keys", "swap keys", "READ+FORGE"},
	}

	for _, test := range tests {
		for seed := range level.Pick[uint64](1, 1, 5) {
			p, a := find(t, test.pattern, test.attack)
			if c := runCell(seed, p, a); !strings.Contains(c.Outcome, test.achieved) {
				t.Errorf("seed %d, %s, %s: %s, want %s", seed, test.pattern, test.attack, c.Outcome, test.achieved)
			}
		}
	}

	// Without explicit counters, one lost packet breaks the session.
	for _, attack := range []string{"tamper with data", "drop half", "delay", "reorder"} {
		p, a := find(t, "KK, naive", attack)
		if c := runCell(1, p, a); c.Delivered == c.Sent {
			t.Errorf("KK, naive, %s: every message was delivered, want losses", attack)
		}
	}
}

func find(t *testing.T, pattern, attack string) (Pattern, Attack) {
	t.Helper()
	for _, p := range Patterns() {
		for _, a := range Attacks() {
			if p.Name == pattern && a.Name == attack {
				return p, a
			}
		}
	}
	t.Fatalf("no cell %s, %s", pattern, attack)
	return Pattern{}, Attack{}
}
