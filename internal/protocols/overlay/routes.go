package overlay

import (
	"slices"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
)

// A graph lists each member's links. It only includes links claimed by both ends, since a Byzantine member could
// otherwise attract traffic by claiming to be connected to everyone.
type graph [][]link

// disjoint returns up to k node-disjoint routes between two members, minimizing the total cost, with the cheapest route
// first. It finds successive shortest paths in a flow network where each intermediate member is an edge with capacity
// one (Suurballe 1974).
//
// The routes don't share any intermediate members, so if k exceeds the number of Byzantine members, at least one of k
// routes is entirely honest. That route really exists, because honest members don't claim false links.
func (g graph) disjoint(from, to uint16, k int) [][]uint16 {
	f := newFlow(g, from, to)
	for range k {
		if !f.augment() {
			break
		}
	}
	return f.routes()
}

// flow is the residual graph. Member v is split into an entry node 2v and an exit node 2v+1. Edges come in pairs: edge
// i^1 is the reverse of edge i.
type flow struct {
	from, to int
	outgoing [][]int32 // indexes into edges, by node
	edges    []edge
}

func entryNode(member int) int { return 2 * member }
func exitNode(member int) int  { return 2*member + 1 }
func memberOf(node int) int    { return node / 2 }

type edge struct {
	to     int32
	free   bool // whether the edge has residual capacity
	isLink bool // whether it's the forward edge of a link
	cost   int32
}

// isUsedLink reports whether the edge is a link used by one of the routes.
func (e edge) isUsedLink() bool { return e.isLink && !e.free }

func newFlow(g graph, from, to uint16) *flow {
	f := &flow{from: exitNode(int(from)), to: entryNode(int(to)), outgoing: make([][]int32, 2*len(g))}

	// Preallocate the slices, since growing them would take as long as the search itself.
	edges := 0
	for v, links := range g {
		f.outgoing[entryNode(v)] = make([]int32, 0, len(links)+1)
		f.outgoing[exitNode(v)] = make([]int32, 0, len(links)+1)
		edges += 2 * (len(links) + 1)
	}
	f.edges = make([]edge, 0, edges)

	for v := range g {
		f.add(entryNode(v), exitNode(v), edge{}) // allows only one route through the member
		for _, l := range g[v] {
			f.add(exitNode(v), entryNode(int(l.to)), edge{isLink: true, cost: int32(l.cost)})
		}
	}
	return f
}

// add adds an edge with capacity one from node a to node b, along with its reverse. cost and isLink are taken from e.
func (f *flow) add(a, b int, e edge) {
	f.outgoing[a] = append(f.outgoing[a], int32(len(f.edges)))
	f.edges = append(f.edges, edge{to: int32(b), free: true, isLink: e.isLink, cost: e.cost})
	f.outgoing[b] = append(f.outgoing[b], int32(len(f.edges)))
	f.edges = append(f.edges, edge{to: int32(a), cost: -e.cost})
}

// augment pushes one more unit of flow along the cheapest remaining path, and reports whether there was one. It uses
// Bellman-Ford because residual costs can be negative. Ties go to the earlier edge, so the result depends only on the
// graph.
func (f *flow) augment() bool {
	const infinite = 1 << 30
	dist := slices.Repeat([]int32{infinite}, len(f.outgoing))
	via := make([]int32, len(f.outgoing)) // last edge on the cheapest path to each node
	dist[f.from] = 0

	for improved := true; improved; {
		improved = false
		for v, edges := range f.outgoing {
			for _, i := range edges {
				e := &f.edges[i]
				if d := dist[v] + e.cost; e.free && dist[v] < infinite && d < dist[e.to] {
					dist[e.to] = d
					via[e.to] = i
					improved = true
				}
			}
		}
	}

	if dist[f.to] == infinite {
		return false
	}

	// Saturate each edge on the path and free its reverse, so that a later path can undo the choice.
	for v := f.to; v != f.from; {
		i := via[v]
		f.edges[i].free, f.edges[i^1].free = false, true
		v = int(f.edges[i^1].to)
	}
	return true
}

// routes decomposes the flow into routes, cheapest first. Routes with more than maxRoute members are omitted.
func (f *flow) routes() [][]uint16 {
	type found struct {
		route []uint16
		cost  int32
	}

	var all []found
	for _, i := range f.outgoing[f.from] {
		if !f.edges[i].isUsedLink() {
			continue
		}
		if route, cost := f.trace(i); len(route) <= maxRoute {
			all = append(all, found{route, cost})
		}
	}

	slices.SortStableFunc(all, func(a, b found) int { return int(a.cost - b.cost) })
	return xslices.Map(all, func(r found) []uint16 { return r.route })
}

// trace follows the flow to the destination, starting with edge i out of the source.
func (f *flow) trace(i int32) (route []uint16, cost int32) {
	route = []uint16{uint16(memberOf(f.from))}
	for {
		cost += f.edges[i].cost
		arrival := int(f.edges[i].to)
		route = append(route, uint16(memberOf(arrival)))
		if arrival == f.to {
			return route, cost
		}

		// A forwarder has capacity one, so exactly one used link leaves it.
		for _, j := range f.outgoing[exitNode(memberOf(arrival))] {
			if f.edges[j].isUsedLink() {
				i = j
			}
		}
	}
}

// claims returns the links claimed by each member. Each list is sorted.
func (m *Machine) claims() graph {
	claims := xslices.Map(m.sources, func(s source) []link { return s.links })
	claims[m.self] = m.links() // our own links that are currently up
	return claims
}

// find returns the index of b in a's links, and whether it was found.
func (g graph) find(a, b uint16) (int, bool) {
	return slices.BinarySearchFunc(g[a], b, func(l link, to uint16) int { return int(l.to) - int(to) })
}

// buildGraph returns the links claimed by both ends. Each link gets the higher of the two claimed costs.
func (m *Machine) buildGraph() graph {
	claims := m.claims()
	g := make(graph, len(claims))
	for a, links := range claims {
		for _, l := range links {
			if i, both := claims.find(l.to, uint16(a)); both {
				g[a] = append(g[a], link{l.to, max(l.cost, claims[l.to][i].cost)})
			}
		}
	}
	return g
}

// reach reports, by roster index, which members are reachable over links claimed by both ends. It runs for every link
// state, so it avoids building the graph.
func (m *Machine) reach() []bool {
	claims := m.claims()
	reached := make([]bool, len(m.sources))
	reached[m.self] = true

	// Breadth-first search from this member.
	queue := []uint16{m.self}
	for len(queue) > 0 {
		member := queue[0]
		queue = queue[1:]
		for _, l := range claims[member] {
			if reached[l.to] {
				continue
			}
			if _, isMutual := claims.find(l.to, member); isMutual {
				reached[l.to] = true
				queue = append(queue, l.to)
			}
		}
	}
	return reached
}

// below returns the links that cost less than limit.
func (g graph) below(limit uint8) graph {
	return xslices.Map(g, func(links []link) []link {
		return slices.DeleteFunc(slices.Clone(links), func(l link) bool { return l.cost >= limit })
	})
}

// hasCost reports whether any link on the route costs at least minCost.
func (g graph) hasCost(route []uint16, minCost uint8) bool {
	for i, next := range route[1:] {
		if slices.ContainsFunc(g[route[i]], func(l link) bool { return l.to == next && l.cost >= minCost }) {
			return true
		}
	}
	return false
}

// twoHopRoutes returns up to k routes that have a single forwarder and no relay, cheapest first. It returns nil if the
// two members have a link that they aren't avoiding.
//
// Faulty members can only affect their own places in this order. So if there are fewer than k of them, the cheapest
// honest route with a single forwarder is always included, whatever they announce.
func (g graph) twoHopRoutes(from, to uint16, k int) [][]uint16 {
	if i, isLinked := g.find(from, to); isLinked && g[from][i].cost < maxCost {
		return nil
	}

	var forwarders []link // cost is the sum of both hops
	for _, first := range g[from] {
		j, ok := g.find(first.to, to)
		if !ok {
			continue
		}
		if second := g[first.to][j]; max(first.cost, second.cost) < relayedCost {
			forwarders = append(forwarders, link{first.to, first.cost + second.cost})
		}
	}

	// Break ties with a hash of the three members. Otherwise the first one in the roster would forward for every pair.
	order := func(via link) int { return int(via.cost)<<16 | int((via.to+1)*(from+to)*40503) }
	slices.SortStableFunc(forwarders, func(a, b link) int { return order(a) - order(b) })
	forwarders = forwarders[:min(k, len(forwarders))]
	return xslices.Map(forwarders, func(via link) []uint16 { return []uint16{from, via.to, to} })
}

// chooseRoutes returns the routes to use, best first, and how many of them are disjoint. Routes with no members in
// common can still all depend on the same relay, so if every route has a relayed link, we try to add one that doesn't.
func (g graph) chooseRoutes(from, to uint16, k int) (routes [][]uint16, disjoint int) {
	// Two-hop routes come first, or a faulty member could replace an honest one with a cheaper detour through itself.
	routes = g.twoHopRoutes(from, to, k)
	if len(routes) == k {
		return routes, k
	}

	// Only use avoided links if there's no route without them.
	rest := g.below(maxCost)
	for _, route := range routes {
		rest[route[1]] = nil // keeps the other routes away from this forwarder
	}
	routes = append(routes, rest.disjoint(from, to, k-len(routes))...)
	if len(routes) == 0 {
		routes = g.disjoint(from, to, k)
	}

	hasNoRelay := func(route []uint16) bool { return !g.hasCost(route, relayedCost) }
	if len(routes) == 0 || slices.ContainsFunc(routes, hasNoRelay) {
		return routes, len(routes)
	}
	withoutRelay := g.below(relayedCost).disjoint(from, to, 1)
	return append(withoutRelay, routes...), len(routes)
}

// noRoute is used in place of an index into paths.routes when there's no such route.
const noRoute = -1

// paths tracks the routes to one member and their order of preference.
//
// We can't identify a forwarder that drops frames, so we cycle through the routes until one works. First attempts use
// the route with the lowest rank. When a route fails, it gets the highest rank, which sends it to the back of the line.
type paths struct {
	// Set by routesTo.
	version, ownVersion uint64         // graph versions that routes was computed from
	computedAt          protocols.Time // when routes was computed
	routes              [][]uint16
	disjoint            int // how many of the routes are disjoint
	wanted              int // how many disjoint routes we searched for

	// Failure history, used to order the routes.
	failed   int            // number of failures, including on routes that no longer exist
	ranks    []int          // for each route, the value of failed when it last failed or appeared
	failedAt protocols.Time // time of the last failure
	last     int            // route used for first attempts, or noRoute after a failure
	since    protocols.Time // when that route was first used

	// Set by deliver and Originate. These determine how replies are sent.
	reverse      []uint16       // reversed route of the member's last routed frame
	reverseAt    protocols.Time // when that frame arrived
	floodedAt    protocols.Time // when the member's last flood addressed to us arrived
	fullFloodAt  protocols.Time // likewise, but only counting full floods
	floodReplyAt protocols.Time // when we last replied with a flood

	// Limits on the salvage frames accepted from the member, with one token per millisecond.
	routedSalvages, floodSalvages protocols.Bucket
}

// recomputeAfter is the minimum interval between route computations for one destination, in milliseconds. It doesn't
// apply when our own links change. It limits how much CPU time a Byzantine member can waste by constantly changing its
// links.
const recomputeAfter = 2_000

const (
	// answerWithin is how long a route must have been in use before a missing response counts against it, in
	// milliseconds. Package acked waits at least this long for its first acknowledgement.
	answerWithin = 1_000
	// forgetAfter is how long after the last failure we clear the failure history, in milliseconds. This way, a
	// forwarder that restarted once doesn't cause a permanent detour, while one that always drops frames only gets one
	// new turn per period.
	forgetAfter = 10 * 60_000
)

// We compute at most fewRoutes disjoint routes to a member until its routes have failed widenAfter times. Each route
// adds a copy to every retry, and takes a graph search unless twoHopRoutes finds it. With 100 members, there could be
// as many as 34.
const (
	fewRoutes  = 4
	widenAfter = 4
)

// routesTo returns the routes to a member, recomputing them if the graph or the desired number of routes has changed.
func (m *Machine) routesTo(to uint16) *paths {
	p := &m.paths[to]

	// Keep the failure history while we're using a route that only the wider search finds. Otherwise we'd lose that
	// route, and faulty forwarders could force us to repeat the search every period.
	usesWiderRoute := p.last >= fewRoutes
	if m.now >= p.failedAt+forgetAfter && !usesWiderRoute {
		clear(p.ranks)
		p.failed = 0
	}

	wanted := max(m.cfg.Faulty+1, 2)
	if p.failed < widenAfter {
		wanted = min(wanted, fewRoutes)
	}
	isRecent := p.ownVersion == m.ownVersion && m.now < p.computedAt+recomputeAfter
	if p.wanted == wanted && (p.version == m.version || isRecent) {
		return p
	}

	old := *p
	p.wanted = wanted
	p.version = m.version
	p.ownVersion = m.ownVersion
	p.computedAt = m.now
	p.last = noRoute
	p.routes, p.disjoint = m.graph().chooseRoutes(m.self, to, wanted)
	p.inheritRanks(m.now, &old)
	return p
}

// inheritRanks ranks newly computed routes. A faulty forwarder can withdraw and re-announce a link at will, and must
// not benefit from doing so. Losing the current route therefore counts as a failure, and new routes go to the back of
// the line. Routes added by a wider search are the exception, since the others have just failed.
func (p *paths) inheritRanks(now protocols.Time, old *paths) {
	if old.last != noRoute {
		p.last = p.indexOf(old.routes[old.last])
		if p.last == noRoute {
			p.failed++
			p.failedAt = now
		}
	}

	p.ranks = make([]int, len(p.routes))
	for i, route := range p.routes {
		if j := old.indexOf(route); j != noRoute {
			p.ranks[i] = old.ranks[j]
		} else if p.wanted == old.wanted {
			p.ranks[i] = p.failed
		}
	}
}

// indexOf returns the index of a route, or noRoute.
func (p *paths) indexOf(route []uint16) int {
	return slices.IndexFunc(p.routes, func(other []uint16) bool { return slices.Equal(route, other) })
}

// best returns the index of the lowest-ranked route, with ties going to the first. Failures never remove a route, so
// Byzantine members can't use them to push an honest one out of the set.
func (p *paths) best() int {
	if len(p.ranks) == 0 {
		return noRoute
	}
	return slices.Index(p.ranks, slices.Min(p.ranks))
}

// pickRoute returns the route for a single-route send, and remembers the choice for fail. If the link states don't
// provide a route, it returns the reversed route.
func (p *paths) pickRoute(now protocols.Time) []uint16 {
	if len(p.routes) == 0 {
		return p.reverse
	}
	if best := p.best(); best != p.last {
		p.last = best
		p.since = now
	}
	return p.routes[p.last]
}

// fail counts a missing acknowledgement against the route last chosen by pickRoute. It does nothing if that route was
// chosen less than answerWithin ago, since the message must then have been sent over an earlier route, or been waiting
// for a session.
func (p *paths) fail(now protocols.Time) {
	if p.last != noRoute && now >= p.since+answerWithin {
		p.failed++
		p.ranks[p.last] = p.failed
		p.failedAt = now
		p.last = noRoute
	}
}

// graph returns the links claimed by both ends. The result is cached until a link state changes.
func (m *Machine) graph() graph {
	if m.cachedGraph == nil || m.cachedVersion != m.version {
		m.cachedGraph = m.buildGraph()
		m.cachedVersion = m.version
	}
	return m.cachedGraph
}
