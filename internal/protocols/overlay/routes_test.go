package overlay

import (
	"math/bits"
	"slices"
	"testing"

	"pgregory.net/rapid"

	_ "github.com/frostfed/frostfed/internal/testutil/fixed"
)

func drawGraph(t *rapid.T, n int) graph {
	g := make(graph, n)
	density := rapid.IntRange(1, 9).Draw(t, "density")
	for a := range n {
		for b := range a {
			if rapid.IntRange(0, 9).Draw(t, "link") < density {
				cost := rapid.Uint8Range(1, 4).Draw(t, "cost")
				g[a] = append(g[a], link{uint16(b), cost})
				g[b] = append(g[b], link{uint16(a), cost})
			}
		}
	}
	for i := range g {
		slices.SortFunc(g[i], func(a, b link) int { return int(a.to) - int(b.to) })
	}
	return g
}

func (g graph) cost(a, b uint16) int {
	for _, l := range g[a] {
		if l.to == b {
			return int(l.cost)
		}
	}
	return 0
}

// connected reports whether to is reachable without going through the members in gone.
func (g graph) connected(from, to int, gone uint) bool {
	seen := uint(1)<<from | gone
	for work := []int{from}; len(work) > 0; work = work[1:] {
		for _, l := range g[work[0]] {
			if int(l.to) == to {
				return true
			}
			if seen&(1<<l.to) == 0 {
				seen |= 1 << l.to
				work = append(work, int(l.to))
			}
		}
	}
	return false
}

// cutSize returns the size of the smallest set of members that separates two members that are not neighbors.
func (g graph) cutSize(from, to int) int {
	least := len(g)
	for gone := uint(0); gone < 1<<len(g); gone++ {
		if gone&(1<<from|1<<to) == 0 && !g.connected(from, to, gone) {
			least = min(least, bits.OnesCount(gone))
		}
	}
	return least
}

// The routes are valid and node-disjoint. There are as many as Menger's theorem allows: the size of the smallest
// separating set, plus one if the ends are neighbors.
func TestDisjointRoutes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(2, 8).Draw(t, "n")
		g := drawGraph(t, n)
		k := rapid.IntRange(1, 5).Draw(t, "k")

		routes := g.disjoint(0, uint16(n-1), k)
		used := map[uint16]bool{}
		for _, r := range routes {
			if r[0] != 0 || r[len(r)-1] != uint16(n-1) {
				t.Fatalf("route %v does not lead from 0 to %d", r, n-1)
			}
			for i := 1; i < len(r); i++ {
				if g.cost(r[i-1], r[i]) == 0 {
					t.Fatalf("route %v uses a link that doesn't exist", r)
				}
				if i < len(r)-1 {
					if used[r[i]] {
						t.Fatalf("routes %v share a member", routes)
					}
					used[r[i]] = true
				}
			}
		}

		// A link between the ends is one route, which no set of members can cut.
		without := make(graph, n)
		most := 0
		for a := range g {
			for _, l := range g[a] {
				if ends := a+int(l.to) == n-1 && (a == 0 || l.to == 0); !ends {
					without[a] = append(without[a], l)
				} else if a == 0 {
					most = 1
				}
			}
		}
		most += without.cutSize(0, n-1)
		if want := min(k, most); len(routes) != want {
			t.Fatalf("%d routes, want %d: %v", len(routes), want, routes)
		}

		if k == 1 && len(routes) == 1 {
			var cost int
			for i := 1; i < len(routes[0]); i++ {
				cost += g.cost(routes[0][i-1], routes[0][i])
			}
			if best := g.shortest(0, n-1); cost != best {
				t.Fatalf("route %v costs %d, the cheapest %d", routes[0], cost, best)
			}
		}

		if !slices.EqualFunc(routes, g.disjoint(0, uint16(n-1), k), slices.Equal[[]uint16]) {
			t.Fatal("a second search of the same graph returned other routes")
		}
	})
}

func (g graph) shortest(from, to int) int {
	const far = 1 << 20
	dist := make([]int, len(g))
	for i := range dist {
		dist[i] = far
	}
	dist[from] = 0
	for range g {
		for a := range g {
			for _, l := range g[a] {
				dist[l.to] = min(dist[l.to], dist[a]+int(l.cost))
			}
		}
	}
	return dist[to]
}

// A route of more than maxRoute members is not used.
func TestLongRoutes(t *testing.T) {
	for _, n := range []int{maxRoute, maxRoute + 1} {
		g := make(graph, n)
		for i := 1; i < n; i++ {
			g[i-1] = append(g[i-1], link{uint16(i), 1})
			g[i] = append(g[i], link{uint16(i - 1), 1})
		}
		if got := len(g.disjoint(0, uint16(n-1), 2)); got != maxRoute+1-n {
			t.Errorf("%d routes on a line of %d", got, n)
		}
	}
}

// These graphs catch the usual mistakes: a member through which all routes lead, a shortest route that blocks two
// disjoint routes, and a route that is cheapest only when used alone.
func TestDisjointOnKnownGraphs(t *testing.T) {
	for _, r := range []struct {
		name  string
		edges [][3]int
		want  [][]uint16
	}{
		{
			"one member between",
			[][3]int{{0, 1, 1}, {0, 2, 1}, {1, 3, 1}, {2, 3, 1}, {3, 4, 1}, {3, 5, 1}, {4, 6, 1}, {5, 6, 1}},
			[][]uint16{{0, 1, 3, 4, 6}},
		},
		{"the shortest route blocks two routes", [][3]int{{0, 1, 1}, {1, 2, 1}, {2, 3, 1}, {0, 2, 4}, {1, 3, 4}},
			[][]uint16{{0, 1, 3}, {0, 2, 3}}},
		{
			"the cheapest pair avoids the cheapest route",
			[][3]int{{0, 1, 1}, {1, 2, 1}, {2, 4, 1}, {0, 2, 4}, {1, 4, 4}, {0, 3, 5}, {3, 4, 4}},
			[][]uint16{{0, 1, 4}, {0, 2, 4}},
		},
	} {
		n := 0
		for _, e := range r.edges {
			n = max(n, e[0]+1, e[1]+1)
		}
		g := make(graph, n)
		for _, e := range r.edges {
			g[e[0]] = append(g[e[0]], link{uint16(e[1]), uint8(e[2])})
			g[e[1]] = append(g[e[1]], link{uint16(e[0]), uint8(e[2])})
		}
		if got := g.disjoint(0, uint16(n-1), 2); !slices.EqualFunc(got, r.want, slices.Equal[[]uint16]) {
			t.Errorf("%s: %v, want %v", r.name, got, r.want)
		}
	}
}
