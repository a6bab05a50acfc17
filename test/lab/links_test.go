package lab

import (
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
)

// Flooding in internal/protocols/overlay reaches exactly the members that are connected through honest members. If the
// sender's view has b+1 disjoint routes, the frame arrives despite any false link states.
func TestFalseLinks(t *testing.T) {
	level.Need(t, level.CI)
	o := GraphOptions{Seed: 2, Members: 9, Degrees: []float64{2.5, 5}, Faulty: []int{1, 2}, Runs: 2}
	if level.AtLeast(level.Long) {
		o = GraphOptions{Seed: 1, Members: 16, Degrees: []float64{4, 6, 8}, Faulty: []int{1, 2, 3}, Runs: 10}
	}

	var wide, cut, weaker int
	for _, row := range FalseLinks(o) {
		if row.Flood != row.Connected {
			t.Errorf("%+v: the flood reached %v of pairs, want %v", row, row.Flood, row.Connected)
		}
		if row.Wide > 0 && row.WideDelivered != 1 {
			t.Errorf("%+v: some pairs with b+1 routes were not reached", row)
		}
		if row.Path > row.Paths || row.Paths > row.Flood {
			t.Errorf("%+v: a later attempt reached fewer pairs", row)
		}

		wide += row.Wide
		if row.Connected < 1 {
			cut++
		}
		if row.Claims == claimNames[claimsToAll] && row.OneSided < row.Path {
			weaker++
		}
	}

	if wide == 0 || cut == 0 || weaker == 0 {
		t.Errorf("%d pairs with b+1 routes, %d rows with a cut, %d where one-sided links harm; want some of each",
			wide, cut, weaker)
	}
}
