package overlay

import (
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

// These tests check that the routes from member 0 to member 1 include an honest one, whatever faulty members announce.
// See "What routes guarantee" in docs/spec/transport.md.

// A view holds the cost of each link as member 0 sees it, or 0 if there's none. Faulty members control every link that
// touches one of them, which covers links that are withdrawn, invented between two of them, or newly dialed.
type view struct {
	costs  [][]uint8
	faulty uint64 // one bit for each member
}

func newView(n int, faulty uint64) view {
	v := view{costs: make([][]uint8, n), faulty: faulty}
	for i := range v.costs {
		v.costs[i] = make([]uint8, n)
	}
	return v
}

// hubView links members 0 and 1 to f faulty hubs at cost 1, and to f+1 honest hubs at the given cost. The hubs start at
// member 2, with the faulty ones first.
func hubView(n int, honestCost uint8) view {
	f := protocols.MaxFaulty(n)
	v := newView(n, (1<<f-1)<<2)
	for hub := 2; hub < 2*f+3; hub++ {
		cost := honestCost
		if v.isFaulty(hub) {
			cost = 1
		}
		v.set(0, hub, cost)
		v.set(1, hub, cost)
	}
	return v
}

func (v view) isFaulty(member int) bool { return v.faulty&(1<<member) != 0 }

func (v view) set(a, b int, cost uint8) {
	v.costs[a][b] = cost
	v.costs[b][a] = cost
}

// links lists the possible links other than the one from 0 to 1, split by whether they touch a faulty member.
func (v view) links() (honest, lies [][2]int) {
	for b := 2; b < len(v.costs); b++ {
		for a := range b {
			if v.isFaulty(a) || v.isFaulty(b) {
				lies = append(lies, [2]int{a, b})
			} else {
				honest = append(honest, [2]int{a, b})
			}
		}
	}
	return honest, lies
}

// each calls try with every combination of costs for the links, and then removes them.
func (v view) each(links [][2]int, costs []uint8, try func()) {
	if len(links) == 0 {
		try()
		return
	}
	for _, cost := range costs {
		v.set(links[0][0], links[0][1], cost)
		v.each(links[1:], costs, try)
	}
	v.set(links[0][0], links[0][1], 0)
}

// routes returns the routes that member 0 chooses once it has widened its search.
func (v view) routes() [][]uint16 {
	g := make(graph, len(v.costs))
	for a, costs := range v.costs {
		g[a] = make([]link, 0, len(costs))
		for b, cost := range costs {
			if cost != 0 {
				g[a] = append(g[a], link{uint16(b), cost})
			}
		}
	}

	routes, _ := g.chooseRoutes(0, 1, max(protocols.MaxFaulty(len(g))+1, 2))
	return routes
}

// isHonest reports whether a route exists, and has neither a faulty forwarder nor a relay.
func (v view) isHonest(route []uint16) bool {
	for i := 1; i < len(route); i++ {
		cost := v.costs[route[i-1]][route[i]]
		if v.isFaulty(int(route[i])) || cost == 0 || cost >= relayedCost {
			return false
		}
	}
	return len(route) > 0
}

func (v view) hasHonestRoute() bool { return slices.ContainsFunc(v.routes(), v.isHonest) }

func (v view) hasHonestSharedNeighbor() bool {
	for via := range uint16(len(v.costs)) {
		if v.isHonest([]uint16{0, via, 1}) {
			return true
		}
	}
	return false
}

// failuresBeforeHonest counts the first attempts that fail before one takes an honest route, up to 100. It calls lie
// before each attempt.
func (v view) failuresBeforeHonest(lie func(attempt int)) int {
	const limit = 100
	p := &paths{last: noRoute}
	for attempt := range limit {
		now := protocols.Time(attempt) * recomputeAfter
		lie(attempt)

		old := *p // as in routesTo
		p.last = noRoute
		p.routes = v.routes()
		p.inheritRanks(now, &old)

		if v.isHonest(p.pickRoute(now)) {
			return attempt
		}
		p.fail(now + answerWithin)
	}
	return limit
}

// This tries every placement of f faulty members, every graph of the others in which 0 and 1 share a neighbor, and
// every lie. Larger rosters get fewer costs to choose from.
func TestSharedNeighborSurvivesEveryLie(t *testing.T) {
	searches := []struct {
		members                int
		honestCosts, liedCosts []uint8
	}{
		{4, []uint8{0, 1, 5, 14}, []uint8{0, 1, 14, relayedCost, maxCost}},
		{5, []uint8{0, 1, 14}, []uint8{0, 1, 14, relayedCost, maxCost}},
		{6, []uint8{0, 5}, []uint8{0, 1, 14}},
		{7, []uint8{0, 5}, []uint8{0, 1}},
	}

	views := 0
	for _, search := range searches[:level.Pick(1, 3, 4)] {
		n := search.members
		for faulty := uint64(0); faulty < 1<<n; faulty += 1 << 2 { // members 0 and 1 are honest
			if bits.OnesCount64(faulty) != protocols.MaxFaulty(n) {
				continue
			}

			v := newView(n, faulty)
			honest, lies := v.links()
			v.each(honest, search.honestCosts, func() {
				if !v.hasHonestSharedNeighbor() {
					return
				}
				v.each(lies, search.liedCosts, func() {
					views++
					if !v.hasHonestRoute() {
						t.Fatalf("no honest route among %v, with the faulty set %b in %v", v.routes(), faulty, v.costs)
					}
				})
			})
		}
	}
	t.Logf("checked %d views", views)
}

// Larger rosters have an honest shared neighbor, random other links, and new lies before each attempt. The honest route
// has to keep its place in the line, so that at most f attempts fail.
func TestSharedNeighborSurvivesChangingLies(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	costs := []uint8{1, 1, 5, 5, 5, 14, relayedCost, maxCost}

	for trial := range level.Pick(200, 1_000, 20_000) {
		n := 4 + random.IntN(22)
		f := protocols.MaxFaulty(n)
		others := random.Perm(n - 2)
		v := newView(n, 0)
		for _, i := range others[:f] {
			v.faulty |= 1 << (2 + i)
		}
		draw := func(links [][2]int, costs []uint8) {
			density := random.Float64()
			for _, l := range links {
				v.set(l[0], l[1], 0)
				if random.Float64() < density {
					v.set(l[0], l[1], costs[random.IntN(len(costs))])
				}
			}
		}

		honest, lies := v.links()
		draw(honest, costs)
		v.set(0, 2+others[f], 5)
		v.set(1, 2+others[f], 5)
		v.set(0, 1, uint8(random.IntN(2))*maxCost) // perhaps a circuit that they're avoiding

		failures := v.failuresBeforeHonest(func(int) {
			draw(lies, costs[:1+random.IntN(len(costs))])
			if !v.hasHonestRoute() {
				t.Fatalf("trial %d: no honest route among %v, with the faulty set %b", trial, v.routes(), v.faulty)
			}
		})
		if failures > f {
			t.Fatalf("trial %d: %d attempts in a row took faulty routes, want at most %d", trial, failures, f)
		}
	}
}

// Members 2 and 3 are faulty hubs, and 4 to 6 are honest ones. Member 2 alternates between its links to 0 and to 4. If
// that changed which honest route is chosen, the route would always be a new one, at the back of the line.
func TestAlternatingLinksCannotHideAnHonestHub(t *testing.T) {
	v := hubView(7, 5)

	failures := v.failuresBeforeHonest(func(attempt int) {
		v.set(2, 0, uint8(attempt%2))
		v.set(2, 4, uint8(1-attempt%2))
	})

	if failures > 2 {
		t.Errorf("%d attempts in a row took faulty routes, want at most 2", failures)
	}
}

// Honest hubs with round trips of two seconds must not lose their place to a cheaper route that's no use.
func TestSlowHubsKeepTheirPlace(t *testing.T) {
	const slow = 9

	relayed := hubView(8, slow)
	relayed.set(0, 7, relayedCost)
	relayed.set(7, 1, 1)

	const first, last = 37, 37 + maxRoute - 2 // one forwarder too many
	tooLong := hubView(last+1, slow)
	tooLong.set(0, first, 1)
	for i := first; i < last; i++ {
		tooLong.set(i, i+1, 1)
	}
	tooLong.set(last, 1, 1)

	for name, v := range map[string]view{"through a relay": relayed, "too long": tooLong} {
		if !v.hasHonestRoute() {
			t.Errorf("with a cheaper route that's %s, none of %v is honest", name, v.routes())
		}
	}
}
