package overlay

import (
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// graph holds the links of all members: those that both ends claim, and this member's own, which it sees. A link that
// only one end claims would let a liar draw traffic to itself.
type graph [][]link

// disjoint finds up to k routes from one member to another that share no member but
// their ends, of least cost together, cheapest first: successive shortest paths in
// the graph in which each member between is an edge of capacity one (Suurballe 1974).
//
// If k is one more than the number of malicious members, one of k routes has none on
// it, whatever they claim: claims about links between honest members are true, and
// the routes have no member in common.
func (g graph) disjoint(from, to uint16, k int) [][]uint16 {
	f := newFlow(g, from, to)
	for range k {
		if !f.augment() {
			break
		}
	}
	return f.routes()
}

// flow is the residual graph. Member v is node 2v, where frames arrive, and 2v+1,
// where they leave. edges come in pairs: i and i^1 are opposite.
type flow struct {
	from, to int
	first    [][]int32 // edges by node they leave
	edges    []edge
}

type edge struct {
	to   int32
	free bool // can take one unit
	real bool // a link, in its own direction
	cost int32
}

func newFlow(g graph, from, to uint16) *flow {
	f := &flow{from: 2*int(from) + 1, to: 2 * int(to), first: make([][]int32, 2*len(g))}
	for v := range g {
		f.add(2*v, 2*v+1, 0, false)
		for _, l := range g[v] {
			f.add(2*v+1, 2*int(l.to), int32(l.cost), true)
		}
	}
	return f
}

func (f *flow) add(a, b int, cost int32, real bool) {
	f.first[a] = append(f.first[a], int32(len(f.edges)))
	f.edges = append(f.edges, edge{int32(b), true, real, cost})
	f.first[b] = append(f.first[b], int32(len(f.edges)))
	f.edges = append(f.edges, edge{int32(a), false, false, -cost})
}

// augment sends one more unit along the cheapest path left (Bellman and Ford: residual
// costs are negative). Ties go to the earlier edge, so that the result depends on the graph
// alone.
func (f *flow) augment() bool {
	const far = 1 << 30
	dist, via := slices.Repeat([]int32{far}, len(f.first)), make([]int32, len(f.first))
	dist[f.from] = 0
	for better := true; better; {
		better = false
		for v, edges := range f.first {
			for _, i := range edges {
				e := &f.edges[i]
				if d := dist[v] + e.cost; e.free && dist[v] < far && d < dist[e.to] {
					dist[e.to], via[e.to], better = d, i, true
				}
			}
		}
	}
	if dist[f.to] == far {
		return false
	}
	for v := f.to; v != f.from; {
		i := via[v]
		f.edges[i].free, f.edges[i^1].free = false, true
		v = int(f.edges[i^1].to)
	}
	return true
}

// routes reads the units off the links they took.
func (f *flow) routes() [][]uint16 {
	type found struct {
		route []uint16
		cost  int32
	}
	var all []found
	for _, i := range f.first[f.from] {
		if !f.edges[i].real || f.edges[i].free {
			continue
		}
		r := found{route: []uint16{uint16(f.from / 2)}}
		for {
			r.cost += f.edges[i].cost
			at := f.edges[i].to
			r.route = append(r.route, uint16(at/2))
			if int(at) == f.to {
				break
			}
			for _, j := range f.first[at+1] {
				if f.edges[j].real && !f.edges[j].free {
					i = j
				}
			}
		}
		if len(r.route) <= maxRoute {
			all = append(all, r)
		}
	}
	slices.SortStableFunc(all, func(a, b found) int { return int(a.cost - b.cost) })
	return protocols.Map(all, func(r found) []uint16 { return r.route })
}

// collect returns the links that both ends claim.
func (m *Machine) collect() graph {
	claims := protocols.Map(m.sources, func(s source) []link { return s.links })
	claims[m.self] = m.links() // those that are up
	g := make(graph, len(claims))
	for a, links := range claims {
		for _, l := range links {
			back := claims[l.to]
			i, both := slices.BinarySearchFunc(back, uint16(a), func(l link, to uint16) int { return int(l.to) - int(to) })
			if both {
				g[a] = append(g[a], link{l.to, max(l.cost, back[i].cost)})
			}
		}
	}
	return g
}

// from returns the members that can be reached from one, by index.
func (g graph) from(start uint16) []bool {
	reached := make([]bool, len(g))
	reached[start] = true
	for work := []uint16{start}; len(work) > 0; work = work[1:] {
		for _, l := range g[work[0]] {
			if !reached[l.to] {
				reached[l.to] = true
				work = append(work, l.to)
			}
		}
	}
	return reached
}

// paths are the routes to one member.
type paths struct {
	version, ownVersion uint64         // of the graph they were computed from
	searched            protocols.Time // when
	routes              [][]uint16
	failures            []int          // of each route
	failedAt            protocols.Time // when the last of them was noted
	last                int            // the route taken alone; -1: none since a failure was noted
	since               protocols.Time // when it was first taken
	heard               []uint16       // the route, from us, that the last routed frame from there took
	heardAt             protocols.Time // when
	floodedAt           protocols.Time // when a flood from there last came for us
	answeredAt          protocols.Time // when one of those was last answered by a flood
	tried               []uint16       // over whom the last body went there, in all its attempts
}

// recomputeAfter is the least time, in milliseconds, between two searches for routes to
// one member while only others change their links: a liar that does so all the time
// costs at most one search for each member in it.
const recomputeAfter = 2_000

const (
	// answerWithin is the time, in milliseconds, before which a missing answer does not count against a route: package
	// acked waits as long for its first acknowledgement, or longer.
	answerWithin = 1_000
	// forgetAfter the last failure they are forgotten: a member that restarted must not
	// cost a detour for ever, and one that drops a frame now and then gains one time-out.
	forgetAfter = 10 * 60_000
)

// routesTo returns the disjoint routes to a member. They are searched for when they are
// needed and the graph has changed.
func (m *Machine) routesTo(to uint16) *paths {
	p := &m.paths[to]
	if m.now >= p.failedAt+forgetAfter {
		clear(p.failures)
	}
	if p.version == m.version || p.ownVersion == m.ownVersion && m.now < p.searched+recomputeAfter {
		return p
	}
	old := *p
	p.version, p.ownVersion, p.searched, p.last = m.version, m.ownVersion, m.now, -1
	p.routes = m.known.disjoint(m.self, to, m.cfg.disjoint())
	p.failures = make([]int, len(p.routes))
	for i, r := range p.routes {
		if j := slices.IndexFunc(old.routes, func(s []uint16) bool { return slices.Equal(r, s) }); j >= 0 {
			p.failures[i] = old.failures[j]
		}
	}
	return p
}

// best is the route with the fewest failures, of those the cheapest. A failure
// changes the order and never the set: a member that forwards well until it matters must not be
// able to push an honest route out of it.
func (p *paths) best() int {
	if len(p.failures) == 0 {
		return -1
	}
	return slices.Index(p.failures, slices.Min(p.failures))
}

// fail counts against the route taken alone that nothing was acknowledged. If it was
// taken only now, what is missing was sent before, or waited for a session.
func (p *paths) fail(now protocols.Time) {
	if p.last >= 0 && now >= p.since+answerWithin {
		p.failures[p.last]++
		p.failedAt, p.last = now, -1
	}
}

func (p *paths) try(over []uint16) {
	for _, i := range over {
		if !slices.Contains(p.tried, i) {
			p.tried = append(p.tried, i)
		}
	}
}
