package lab

import (
	"encoding/binary"
	"math/rand/v2"
)

// The false claims that Byzantine members can make about links.
const (
	claimsTrue        = iota // the members drop frames, but their link states are true
	claimsAmongFaulty        // false links among themselves, which both ends claim
	claimsToAll              // false links to all members, which the other ends do not claim
	claimKinds
)

var claimNames = [claimKinds]string{"none", "among faulty", "to everyone"}

// FalseLinksRow holds the fraction of frames between honest members that arrived.
type FalseLinksRow struct {
	Degree float64
	Faulty int
	Claims string
	Pairs  int
	// OneSided is the result for one shortest path, if a link counted when only one end claims it.
	OneSided float64
	// These are the results of the first, second and third attempt of internal/protocols/overlay.
	Path  float64
	Paths float64
	Flood float64
	// Connected is the fraction of pairs that are connected through honest members.
	Connected float64
	// Wide is the number of pairs with b+1 disjoint routes in the sender's view. WideDelivered is the fraction of those
	// that the second attempt reached.
	Wide          int
	WideDelivered float64
}

// GraphOptions are the options of FalseLinks. All fields are required.
type GraphOptions struct {
	Seed    uint64
	Members int
	Degrees []float64 // mean numbers of links per member
	Faulty  []int     // b: the numbers of Byzantine members
	Runs    int       // the number of random graphs for each row
}

// FalseLinks simulates Byzantine members that attract routes with false link states, and then drop the frames. It uses
// the link states and routes of internal/protocols/overlay.
func FalseLinks(o GraphOptions) []FalseLinksRow {
	var rows []FalseLinksRow
	for _, degree := range o.Degrees {
		for _, b := range o.Faulty {
			for claims := range claimKinds {
				rows = append(rows, falseLinksRow(o, degree, b, claims))
			}
		}
	}
	return rows
}

func falseLinksRow(o GraphOptions, degree float64, b, claims int) FalseLinksRow {
	row := FalseLinksRow{Degree: degree, Faulty: b, Claims: claimNames[claims]}
	// Every way of advertising false links is tested with the same graphs and the same Byzantine members.
	rng := rand.New(seeded(o.Seed, "false links", o.Members, degree, b))
	var count pairCount
	for run := range o.Runs {
		g := randomGraph(o.Members, degree, rng)
		count.add(sendBetweenPairs(g, o.Seed+uint64(run), rng.Perm(o.Members), b, claims))
	}

	share := func(k, of int) float64 {
		if of == 0 {
			return 0
		}
		return float64(k) / float64(of)
	}
	row.Pairs = count.pairs
	row.Wide = count.wide
	row.OneSided = share(count.oneSided, count.pairs)
	row.Path = share(count.arrived[tryPath], count.pairs)
	row.Paths = share(count.arrived[tryPaths], count.pairs)
	row.Flood = share(count.arrived[tryFlood], count.pairs)
	row.Connected = share(count.connected, count.pairs)
	row.WideDelivered = share(count.wideArrived, count.wide)
	return row
}

// The attempts of internal/protocols/overlay, in order.
const (
	tryPath = iota
	tryPaths
	tryFlood
	tries
)

// pairCount holds the numbers of pairs behind the fractions of a FalseLinksRow.
type pairCount struct {
	pairs, oneSided, connected, wide, wideArrived int
	arrived                                       [tries]int // by attempt
}

func (c *pairCount) add(d pairCount) {
	c.pairs += d.pairs
	c.oneSided += d.oneSided
	c.connected += d.connected
	c.wide += d.wide
	c.wideArrived += d.wideArrived
	for i := range c.arrived {
		c.arrived[i] += d.arrived[i]
	}
}

// sendBetweenPairs sends three attempts between pairs of honest members, and counts the frames that arrive.
// The first b members in order are Byzantine.
func sendBetweenPairs(g graph, seed uint64, order []int, b, claims int) pairCount {
	f := newFleet(g, seed, b)
	faulty := make([]bool, g.size())
	view := newGraph(g.size()) // the graph if one end's claim were enough
	for _, l := range g.links() {
		view.link(l[0], l[1])
	}

	for _, v := range order[:b] {
		faulty[v] = true
		f.interfere[v] = dropping
	}
	for v := range g.size() {
		for w := range g.size() {
			lies := claims == claimsToAll || (claims == claimsAmongFaulty && faulty[w])
			if v == w || !faulty[v] || !lies {
				continue
			}
			f.link(v, w, true)
			view.link(v, w)
		}
	}
	f.run(30_000, nil) // link states spread

	// Each frame's body contains its sender (two bytes) and attempt (one byte).
	type sent struct{ from, to, try int }
	arrived := map[sent]bool{}
	f.frameAt = func(to int, body []byte) {
		arrived[sent{from: int(binary.BigEndian.Uint16(body)), to: to, try: int(body[2])}] = true
	}

	pairs := honestPairs(order[b:])
	wide := map[sent]bool{}
	for try := range tries {
		for _, pair := range pairs {
			p, q := pair[0], pair[1]
			if route, _ := f.nodes[p].overlay.Route(memberID(q)); route.Disjoint > b {
				wide[sent{from: p, to: q, try: try}] = true
			}
			body := append(binary.BigEndian.AppendUint16(nil, uint16(p)), byte(try))
			f.nodes[p].fromOverlay(f.nodes[p].overlay.Originate(f.Now, memberID(q), body, try))
		}
		f.run(2_000, nil)
	}

	var count pairCount
	for _, pair := range pairs {
		p, q := pair[0], pair[1]
		count.pairs++
		if g.component(p, faulty)[q] {
			count.connected++
		}
		if honest(view.shortest(p, q), faulty) {
			count.oneSided++
		}
		for try := range count.arrived {
			if arrived[sent{from: p, to: q, try: try}] {
				count.arrived[try]++
			}
		}
		if wide[sent{from: p, to: q, try: tryPaths}] {
			count.wide++
			if arrived[sent{from: p, to: q, try: tryPaths}] {
				count.wideArrived++
			}
		}
	}
	return count
}

// maxPairs is the maximum number of pairs to try per graph.
const maxPairs = 60

// honestPairs returns pairs of honest members, in the order the members were drawn.
func honestPairs(members []int) [][2]int {
	var pairs [][2]int
	for d := 1; d < len(members); d++ {
		for i, p := range members {
			if len(pairs) == maxPairs {
				return pairs
			}
			pairs = append(pairs, [2]int{p, members[(i+d)%len(members)]})
		}
	}
	return pairs
}

// honest reports whether a path exists and has no faulty member.
func honest(path []int, faulty []bool) bool {
	for _, v := range path {
		if faulty[v] {
			return false
		}
	}
	return len(path) > 0
}
