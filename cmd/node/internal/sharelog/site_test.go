package sharelog

import (
	"fmt"
	"slices"
	"testing"
)

func TestRankShowsTheLargestPartsInOrder(t *testing.T) {
	for _, count := range []int{0, 1, maxRows - 1, maxRows, maxRows + 1, 10 * maxRows} {
		percents := make(map[string]float64)
		var want []part
		for i := range count {
			p := part{fmt.Sprintf("%03d", i), float64(count - i/3)} // Ties are ordered by name.
			percents[p.Name] = p.Percent
			if i < maxRows {
				want = append(want, p)
			}
		}

		got := rank(percents)

		if !slices.Equal(got.Parts, want) || got.More != count-len(want) {
			t.Errorf("the ranking of %d parts = %v, want %v and %d more", count, got, want, count-len(want))
		}
	}
}
