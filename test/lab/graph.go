package lab

import (
	"math/rand/v2"
	"slices"
)

// unset marks an empty entry in a table of vertices.
const unset = -1

// graph is an undirected graph whose vertices, 0..n-1, are members.
type graph struct {
	next   [][]int // the neighbors of each vertex, in the order in which they were linked
	linked []bool  // the adjacency matrix, row by row
}

func newGraph(n int) graph {
	return graph{next: make([][]int, n), linked: make([]bool, n*n)}
}

func (g graph) size() int { return len(g.next) }

func (g graph) has(a, b int) bool { return g.linked[a*g.size()+b] }

func (g graph) link(a, b int) {
	if a == b || g.has(a, b) {
		return
	}
	g.linked[a*g.size()+b] = true
	g.linked[b*g.size()+a] = true
	g.next[a] = append(g.next[a], b)
	g.next[b] = append(g.next[b], a)
}

// links returns each link once.
func (g graph) links() [][2]int {
	var all [][2]int
	for a, list := range g.next {
		for _, b := range list {
			if a < b {
				all = append(all, [2]int{a, b})
			}
		}
	}
	return all
}

// randomGraph returns a connected graph. It starts from a random tree and adds random links until it reaches the
// requested mean degree.
func randomGraph(n int, degree float64, rng *rand.Rand) graph {
	g := newGraph(n)
	order := rng.Perm(n)
	for i := 1; i < n; i++ {
		g.link(order[i], order[rng.IntN(i)])
	}

	var rest [][2]int
	for a := range n {
		for b := range a {
			if !g.has(a, b) {
				rest = append(rest, [2]int{a, b})
			}
		}
	}
	rng.Shuffle(len(rest), func(i, j int) { rest[i], rest[j] = rest[j], rest[i] })
	missing := int(degree*float64(n)/2+0.5) - (n - 1)
	for _, l := range rest[:min(max(missing, 0), len(rest))] {
		g.link(l[0], l[1])
	}
	return g
}

// ring links each member to the next k members.
func ring(n, k int) graph {
	g := newGraph(n)
	for i := range n {
		for d := 1; d <= k; d++ {
			g.link(i, (i+d)%n)
		}
	}
	return g
}

// shortest returns a shortest path from a to b, including both ends, or nil. The order of the links breaks ties.
func (g graph) shortest(a, b int) []int {
	from := slices.Repeat([]int{unset}, g.size()) // each vertex's predecessor in the search
	from[a] = a
	queue := []int{a}
	for i := 0; i < len(queue) && from[b] == unset; i++ {
		for _, w := range g.next[queue[i]] {
			if from[w] == unset {
				from[w] = queue[i]
				queue = append(queue, w)
			}
		}
	}
	if from[b] == unset {
		return nil
	}

	path := []int{b}
	for v := b; v != a; v = from[v] {
		path = append(path, from[v])
	}
	slices.Reverse(path)
	return path
}

// component returns the vertices that a can reach without passing an excluded vertex.
func (g graph) component(a int, excluded []bool) []bool {
	seen := make([]bool, g.size())
	seen[a] = true
	queue := []int{a}
	for i := 0; i < len(queue); i++ {
		for _, w := range g.next[queue[i]] {
			if !seen[w] && !excluded[w] {
				seen[w] = true
				queue = append(queue, w)
			}
		}
	}
	return seen
}
