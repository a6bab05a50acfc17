package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/flynn/noise"
)

// AblateRow compares the outcome of an attack with and without one element of the design.
type AblateRow struct {
	Element string `json:"element"`
	Without string `json:"without"` // the replacement for the element
	Attack  string `json:"attack"`
	Measure string `json:"measure"` // of the two outcomes
	Kept    string `json:"kept"`
	Removed string `json:"removed"`
}

// AblateResult is the result of Ablate.
type AblateResult struct {
	Seed uint64      `json:"seed"`
	Rows []AblateRow `json:"rows"`
}

// Table has a row for each element.
func (r AblateResult) Table() Table {
	t := Table{Head: []string{"element", "instead", "attack", "measure", "with it", "without"}}
	for _, row := range r.Rows {
		t.Rows = append(t.Rows, []string{row.Element, row.Without, row.Attack, row.Measure, row.Kept, row.Removed})
	}
	return t
}

// channelAblations each remove one element from an otherwise complete channel.
func channelAblations() []struct {
	element, without, attack string
	kept, removed            Pattern
} {
	whole := noiseOf("", "", recipe{pattern: noise.HandshakeKK})
	named := noiseOf("", "", recipe{pattern: noise.HandshakeXX, check: checkIntended})
	member, none, claimed, untrustedKeys := named, named, named, sealedPattern(true)
	member.make, member.recipe.check = of(recipe{pattern: noise.HandshakeXX, check: checkMember}), checkMember
	none.make, none.recipe.check = of(recipe{pattern: noise.HandshakeXX}), checkNothing
	claimed.claimed = true
	kk := func(r recipe) Pattern {
		r.pattern = noise.HandshakeKK
		return noiseOf("", "", r)
	}
	return []struct {
		element, without, attack string
		kept, removed            Pattern
	}{
		{"end-to-end session", "only neighbours are authenticated", "tamper with data", whole, Patterns()[0]},
		{"the received key is checked", "any key is accepted", "swap keys", named, none},
		{"the key must be the intended member's", "any member's key is accepted", "misroute", named, member},
		{"the session determines the sender", "a field of the message does", "claim", named, claimed},
		{"keys come from the roster", "the forwarder supplies them", "swap keys", sealedPattern(false), untrustedKeys},
		{"no data in the first message", "0-RTT data", "replay first messages", whole, kk(recipe{early: true})},
		{"no data in the first message", "0-RTT data", "stolen key of bob", whole, kk(recipe{early: true})},
		{"no data in the first message", "0-RTT data", "keys stolen later", whole, kk(recipe{early: true})},
		{"a fresh handshake state for each answer", "one state", "zero ephemeral", whole, kk(recipe{live: true})},
		{"counters in packets", "implicit counters", "drop half", whole, kk(recipe{implicit: true})},
		{"replay window", "no window", "replay", whole, kk(recipe{noWindow: true})},
		{"the window moves after the tag is verified", "it moves first", "forge counters", whole,
			kk(recipe{markFirst: true})},
	}
}

// Ablate removes the elements of the design one at a time. runs is the number of random graphs on which it tests each
// element of forwarding.
func Ablate(seed uint64, runs int, progress Progress) AblateResult {
	const forwardingRows = 6
	r, channels := AblateResult{Seed: seed}, channelAblations()
	add := func(row AblateRow) {
		r.Rows = append(r.Rows, row)
		progress.report(len(r.Rows), len(channels)+forwardingRows)
	}
	attacks := map[string]Attack{}
	for _, a := range Attacks() {
		attacks[a.Name] = a
	}
	for _, c := range channels {
		outcome := func(p Pattern) string {
			return runCell(seed, p, attacks[c.attack]).Outcome
		}
		add(AblateRow{c.element, c.without, c.attack, "as in lab multihop", outcome(c.kept), outcome(c.removed)})
	}
	share := func(x float64) string { return strconv.FormatFloat(x, 'f', 2, 64) }
	for _, b := range []int{1, 2, 3} {
		add(AblateRow{"frames have no hop limit", "a hop limit",
			fmt.Sprintf("%d of 16 rush copies with no hops left", b),
			"floods that reach every connected honest member",
			share(floodShare(seed, b, runs, false)), share(floodShare(seed, b, runs, true))})
	}
	add(AblateRow{"the signature is verified before the budget is charged", "it is verified afterwards",
		"1,000 forged frames in a second", "genuine frames that pass",
		share(budgetShare(seed, true)), share(budgetShare(seed, false))})
	paths, flood := escalationShare(seed, runs)
	add(AblateRow{"the last attempt floods", "it uses b+1 paths", "3 of 16 drop frames, at degree 3",
		"connected pairs that are reached", share(flood), share(paths)})
	links := falseLinksRow(GraphOptions{Seed: seed, Members: 16, Runs: min(runs, 4)}, 4, 3, claimsToAll)
	add(AblateRow{"a link counts if both ends claim it", "one end suffices", "3 of 16 claim links to everybody",
		"frames that arrive by the first path", share(links.Path), share(links.OneSided)})
	return r
}

func sealedPattern(untrustedKeys bool) Pattern {
	for _, p := range Patterns() {
		if p.real && p.untrustedKeys == untrustedKeys {
			return p
		}
	}
	panic("lab: no column for protocols/sealed")
}

// floodShare floods frames on random graphs of 16 members with four links each. If frames have a time to live, the
// faulty members immediately send each frame to all members with that time used up. A member that receives such a copy
// first treats the genuine frame as a duplicate, and does not forward it.
func floodShare(seed uint64, b, runs int, mutable bool) float64 {
	const n, timeToLive = 16, 16
	rng := rand.New(seeded(seed, "flood", b, mutable))
	whole := 0
	for range runs {
		g := randomGraph(n, 4, rng)
		order := rng.Perm(n)
		faulty := make([]bool, n)
		for _, v := range order[:b] {
			faulty[v] = true
		}
		source := order[b]
		seen := make([]bool, n)
		seen[source] = true
		type copy struct{ at, to, left int }
		var air []copy
		send := func(at, from, left int) {
			if left > 0 {
				for _, w := range g.next[from] {
					air = append(air, copy{at + 20 + rng.IntN(20), w, left - 1})
				}
			}
		}
		send(0, source, timeToLive)
		known := false // whether the faulty members have seen the frame
		for len(air) > 0 {
			first := 0
			for i, c := range air {
				if c.at < air[first].at {
					first = i
				}
			}
			c := air[first]
			air = slices.Delete(air, first, first+1)
			switch {
			case faulty[c.to]:
				if mutable && !known {
					known = true
					for v := range n {
						for _, w := range g.next[v] {
							if faulty[v] && !faulty[w] {
								air = append(air, copy{c.at, w, 0})
							}
						}
					}
				}
			case !seen[c.to]:
				seen[c.to] = true
				send(c.at, c.to, c.left)
			}
		}
		connected := g.component(source, faulty)
		if reached := func() bool {
			for v := range n {
				if connected[v] && !faulty[v] && !seen[v] {
					return false
				}
			}
			return true
		}(); reached {
			whole++
		}
	}
	return float64(whole) / float64(runs)
}

// budgetShare simulates a rate limit of 128 KiB/s for a source that uses all of it in frames of 1 KiB, while an
// attacker sends 1,000 forged frames in that source's name.
func budgetShare(seed uint64, verifyFirst bool) float64 {
	const rate, frame, seconds = 128 << 10, 1 << 10, 60
	rng := rand.New(seeded(seed, "budget"))
	tokens, sent, passed := 0.0, 0, 0
	for range seconds {
		// Genuine and forged frames of one second, in random order.
		arrivals := make([]bool, rate/frame+1000)
		for i := range rate / frame {
			arrivals[i] = true
		}
		rng.Shuffle(len(arrivals), func(i, j int) { arrivals[i], arrivals[j] = arrivals[j], arrivals[i] })
		for _, genuine := range arrivals {
			tokens = min(tokens+float64(rate)/float64(len(arrivals)), rate)
			if genuine {
				sent++
			} else if verifyFirst {
				continue
			}
			if tokens >= frame {
				tokens -= frame
				if genuine {
					passed++
				}
			}
		}
	}
	return float64(passed) / float64(sent)
}

// escalationShare returns the fractions of pairs that b+1 disjoint paths and flooding reach on sparse graphs. It counts
// only pairs that are connected through honest members.
func escalationShare(seed uint64, runs int) (paths, flood float64) {
	const n, b = 16, 3
	rng := rand.New(seeded(seed, "ladder"))
	var connected, byPaths, byFlood int
	for range runs {
		g := randomGraph(n, 3, rng)
		faulty := make([]bool, n)
		for _, v := range rng.Perm(n)[:b] {
			faulty[v] = true
		}
		p, f := reaches(g, faulty, b, wayPaths), reaches(g, faulty, b, wayFlood)
		for v := range n {
			if faulty[v] {
				continue
			}
			together := g.component(v, faulty)
			for w := range n {
				if v == w || faulty[w] || !together[w] {
					continue
				}
				connected++
				if p[v][w] {
					byPaths++
				}
				if f[v][w] {
					byFlood++
				}
			}
		}
	}
	return float64(byPaths) / float64(connected), float64(byFlood) / float64(connected)
}
