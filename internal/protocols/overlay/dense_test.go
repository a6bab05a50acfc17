package overlay

import (
	"slices"
	"testing"
)

// When 100 members lose a tenth of their links, the routes must be cheap to find, and must not all use one forwarder.
func TestRoutesInADenseGraph(t *testing.T) {
	const (
		n, wanted     = 100, 4
		slow, relayed = 1, 2 // two members with bad links
	)
	costs := slices.Repeat([]uint8{1}, n)
	costs[slow] = 5
	costs[relayed] = relayedCost
	g := make(graph, n)
	for a := range uint16(n) {
		for b := range uint16(n) {
			if a%10 != b%10 {
				g[a] = append(g[a], link{b, max(costs[a], costs[b])})
			}
		}
	}

	load := make([]int, n)
	for from := uint16(10); from < n; from++ {
		for to := from + 10; to < n; to += 10 {
			routes, _ := g.chooseRoutes(from, to, wanted)
			good := make(map[uint16]bool)
			for _, route := range routes {
				if via := route[1]; len(route) == 3 && via%10 != to%10 && costs[via] == 1 {
					good[via] = true
				}
			}
			if len(good) != wanted {
				t.Fatalf("got the routes %v, want %d different forwarders with fast links", routes, wanted)
			}
			load[routes[0][1]]++
		}
	}

	if most := slices.Max(load); most > 36 {
		t.Errorf("one member forwards for %d of 360 pairs, want at most a tenth", most)
	}
	if got := testing.AllocsPerRun(1, func() { g.chooseRoutes(10, 20, wanted) }); got >= n {
		t.Errorf("choosing routes allocated %v times, so it searched the whole graph", got)
	}
}
