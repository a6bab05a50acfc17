package main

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

// setOf returns a flag for each of n vertices, which is true for the listed ones.
func setOf(n int, vertices []int) []bool {
	set := make([]bool, n)
	for _, v := range vertices {
		set[v] = true
	}
	return set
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

// line links each member to the next, without closing the ring.
func line(n int) graph {
	g := newGraph(n)
	for i := 1; i < n; i++ {
		g.link(i-1, i)
	}
	return g
}

// mesh links every pair of members.
func mesh(n int) graph { return ring(n, n/2) }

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

// disjoint finds up to k paths from a to b that share only their endpoints and avoid the excluded vertices. It runs
// Ford-Fulkerson with a capacity of one on each intermediate vertex.
func (g graph) disjoint(a, b, k int, excluded []bool) [][]int {
	n := g.size()
	// For the paths found so far, succ[v] and pred[v] are the vertices after and before v, and started[w] is true if a
	// path begins with the link from a to w.
	succ := slices.Repeat([]int{unset}, n)
	pred := slices.Repeat([]int{unset}, n)
	started := make([]bool, n)

	// Each vertex v is split into an entry (2v) and an exit (2v+1).
	entry := func(v int) int { return 2 * v }
	exit := func(v int) int { return 2*v + 1 }
	parent := make([]int, 2*n) // predecessor of each entry and exit in the search
	var queue []int
	push := func(s, from int) {
		if parent[s] == unset {
			parent[s] = from
			queue = append(queue, s)
		}
	}

	for range k {
		// Search breadth first for an augmenting path.
		for i := range parent {
			parent[i] = unset
		}
		queue = queue[:0]
		push(exit(a), exit(a))
		for i := 0; i < len(queue) && parent[entry(b)] == unset; i++ {
			s := queue[i]
			v := s / 2
			if s == entry(v) {
				if pred[v] == unset {
					push(exit(v), s)
				} else if pred[v] != a { // go backward along the path that arrives here
					push(exit(pred[v]), s)
				}
				continue
			}

			for _, w := range g.next[v] {
				taken := succ[v] == w || (v == a && started[w])
				if w != a && !taken && (w == b || !excluded[w]) {
					push(entry(w), s)
				}
			}
			if v != a && pred[v] != unset { // go backward along the path through v
				push(entry(v), s)
			}
		}
		if parent[entry(b)] == unset {
			break
		}

		// Add the links that the walk takes forward and remove those it takes backward. Do all removals first, because
		// a vertex can lose one path and gain another.
		var add [][2]int
		for s := entry(b); s != exit(a); s = parent[s] {
			from, to := parent[s]/2, s/2
			switch {
			case from == to: // a step inside a vertex doesn't use a link
			case s == entry(to):
				add = append(add, [2]int{from, to})
			default:
				succ[to] = unset
				pred[from] = unset
			}
		}
		for _, l := range add {
			if l[0] == a {
				started[l[1]] = true
			} else {
				succ[l[0]] = l[1]
			}
			if l[1] != b {
				pred[l[1]] = l[0]
			}
		}
	}

	var paths [][]int
	for _, w := range g.next[a] {
		if !started[w] {
			continue
		}
		path := []int{a, w}
		for v := w; v != b; {
			v = succ[v]
			path = append(path, v)
		}
		paths = append(paths, path)
	}
	return paths
}

// disjointFrom returns the number of paths to b from different sources that share no vertex except b.
func (g graph) disjointFrom(sources []int, b, k int, excluded []bool) int {
	// Add a vertex that is linked to every source, and count the disjoint paths from there.
	above := newGraph(g.size() + 1)
	for v, list := range g.next {
		for _, w := range list {
			above.link(v, w)
		}
	}
	for _, s := range sources {
		above.link(g.size(), s)
	}
	return len(above.disjoint(g.size(), b, k, append(slices.Clone(excluded), false)))
}

// connectivity returns the minimum number of vertices whose removal separates two others, or n-1 for a complete graph.
func (g graph) connectivity() int {
	n := g.size()
	least := n - 1
	none := make([]bool, n)
	for a := range n {
		for b := range a {
			if !g.has(a, b) {
				least = min(least, len(g.disjoint(a, b, least, none)))
			}
		}
	}
	return least
}
