package lab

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
	member, none, claimed, hearsay := named, named, named, sealedPattern(true)
	member.make, member.recipe.check = of(recipe{pattern: noise.HandshakeXX, check: checkMember}), checkMember
	none.make, none.recipe.check = of(recipe{pattern: noise.HandshakeXX}), checkNothing
	claimed.claimed = true
	kk := func(change func(*recipe)) Pattern {
		r := recipe{pattern: noise.HandshakeKK}
		change(&r)
		return noiseOf("", "", r)
	}
	return []struct {
		element, without, attack string
		kept, removed            Pattern
	}{
		{"end-to-end session", "links between neighbours are authenticated", "tamper with data", whole, Patterns()[0]},
		{"the key is compared", "any key will do", "swap keys", named, none},
		{"with that of the intended member", "with those of all members", "misroute", named, member},
		{"the sender is the key's holder", "a field in the message", "claim", named, claimed},
		{"keys come from the roster", "from the forwarder", "swap keys", sealedPattern(false), hearsay},
		{"nothing in the first message", "data at once", "replay first messages", whole,
			kk(func(r *recipe) { r.early = true })},
		{"nothing in the first message", "data at once", "stolen key of bob", whole,
			kk(func(r *recipe) { r.early = true })},
		{"nothing in the first message", "data at once", "keys stolen later", whole,
			kk(func(r *recipe) { r.early = true })},
		{"a handshake state anew for each candidate", "one live state", "zero ephemeral", whole,
			kk(func(r *recipe) { r.live = true })},
		{"counters in packets", "counted implicitly", "drop half", whole, kk(func(r *recipe) { r.implicit = true })},
		{"replay window", "none", "replay", whole, kk(func(r *recipe) { r.noWindow = true })},
		{"the window moves after the tag verified", "before", "forge counters", whole,
			kk(func(r *recipe) { r.markFirst = true })},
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
		add(AblateRow{"frames do not change on their way", "a time to live, the first copy counts",
			fmt.Sprintf("%d of 16 hurry copies with no time left", b),
			"floods that reach all that honest members connect",
			share(floodShare(seed, b, runs, false)), share(floodShare(seed, b, runs, true))})
	}
	add(AblateRow{"the signature is verified before the budget is charged", "after",
		"1,000 forged frames in a second", "of the victim's budget left to it",
		share(budgetShare(seed, true)), share(budgetShare(seed, false))})
	paths, flood := ladderShare(seed, runs)
	add(AblateRow{"the last attempt floods", "b+1 paths are the last", "3 of 16 drop, 3 links for each member",
		"of pairs that honest members connect", share(flood), share(paths)})
	lie := liesRow(GraphOptions{Seed: seed, Members: 16, Runs: min(runs, 4)}, 4, 3, lieAlone)
	add(AblateRow{"a link counts if both ends claim it", "one end", "3 of 16 claim links to everybody",
		"frames that arrive by the first path", share(lie.Path), share(lie.Believed)})
	return r
}

func sealedPattern(hearsay bool) Pattern {
	for _, p := range Patterns() {
		if p.real && p.hearsay == hearsay {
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
		known := false // to the faulty ones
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

// ladderShare returns the fractions of pairs that b+1 disjoint paths and flooding reach on sparse graphs. It counts
// only pairs that are connected through honest members.
func ladderShare(seed uint64, runs int) (paths, flood float64) {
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
