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
	Measure string `json:"measure"` // what the two outcomes measure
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

// A channelAblation compares two channels, which differ in one element, under one attack.
type channelAblation struct {
	element, without, attack string // as in AblateRow
	kept, removed            Pattern
}

// channelAblations each remove one element from an otherwise complete channel.
func channelAblations() []channelAblation {
	xx := func(c check) Pattern {
		return noiseOf("", "", recipe{pattern: noise.HandshakeXX, check: c})
	}
	kk := func(r recipe) Pattern {
		r.pattern = noise.HandshakeKK
		return noiseOf("", "", r)
	}
	whole := kk(recipe{})
	unprotected := Patterns()[0]
	untrustedKeys := sealedPattern(true)
	claimed := xx(checkIntended)
	claimed.claimed = true

	return []channelAblation{
		{
			element: "end-to-end session",
			without: "only neighbors are authenticated",
			attack:  "tamper with data",
			kept:    whole,
			removed: unprotected,
		},
		{
			element: "the received key is checked",
			without: "any key is accepted",
			attack:  "swap keys",
			kept:    xx(checkIntended),
			removed: xx(checkNothing),
		},
		{
			element: "the key must be the intended member's",
			without: "any member's key is accepted",
			attack:  "misroute",
			kept:    xx(checkIntended),
			removed: xx(checkMember),
		},
		{
			element: "the session determines the sender",
			without: "a field of the message does",
			attack:  "claim",
			kept:    xx(checkIntended),
			removed: claimed,
		},
		{
			element: "keys come from the roster",
			without: "the forwarder supplies them",
			attack:  "swap keys",
			kept:    sealedPattern(false),
			removed: untrustedKeys,
		},
		{
			element: "no data in the first message",
			without: "0-RTT data",
			attack:  "replay first messages",
			kept:    whole,
			removed: kk(recipe{early: true}),
		},
		{
			element: "no data in the first message",
			without: "0-RTT data",
			attack:  "stolen key of bob",
			kept:    whole,
			removed: kk(recipe{early: true}),
		},
		{
			element: "no data in the first message",
			without: "0-RTT data",
			attack:  "keys stolen later",
			kept:    whole,
			removed: kk(recipe{early: true}),
		},
		{
			element: "a fresh handshake state for each answer",
			without: "one state",
			attack:  "zero ephemeral",
			kept:    whole,
			removed: kk(recipe{live: true}),
		},
		{
			element: "counters in packets",
			without: "implicit counters",
			attack:  "drop half",
			kept:    whole,
			removed: kk(recipe{implicit: true}),
		},
		{
			element: "replay window",
			without: "no window",
			attack:  "replay",
			kept:    whole,
			removed: kk(recipe{noWindow: true}),
		},
		{
			element: "the window moves after the tag is verified",
			without: "it moves first",
			attack:  "forge counters",
			kept:    whole,
			removed: kk(recipe{markFirst: true}),
		},
	}
}

// Ablate removes the elements of the design one at a time. runs is the number of random graphs on which it tests each
// element of forwarding.
func Ablate(seed uint64, runs int, progress Progress) AblateResult {
	const forwardingRows = 6
	r := AblateResult{Seed: seed}
	channels := channelAblations()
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
		add(AblateRow{
			Element: c.element,
			Without: c.without,
			Attack:  c.attack,
			Measure: "as in lab multihop",
			Kept:    outcome(c.kept),
			Removed: outcome(c.removed),
		})
	}

	share := func(x float64) string { return strconv.FormatFloat(x, 'f', 2, 64) }
	for _, b := range []int{1, 2, 3} {
		add(AblateRow{
			Element: "frames have no hop limit",
			Without: "a hop limit",
			Attack:  fmt.Sprintf("%d of 16 rush copies with no hops left", b),
			Measure: "floods that reach every connected honest member",
			Kept:    share(floodShare(seed, b, runs, false)),
			Removed: share(floodShare(seed, b, runs, true)),
		})
	}

	add(AblateRow{
		Element: "the signature is verified before the budget is charged",
		Without: "it is verified afterwards",
		Attack:  "1,000 forged frames in a second",
		Measure: "genuine frames that pass",
		Kept:    share(budgetShare(seed, true)),
		Removed: share(budgetShare(seed, false)),
	})

	paths, flood := escalationShare(seed, runs)
	add(AblateRow{
		Element: "the last attempt floods",
		Without: "it uses b+1 paths",
		Attack:  "3 of 16 drop frames, at degree 3",
		Measure: "connected pairs that are reached",
		Kept:    share(flood),
		Removed: share(paths),
	})

	links := falseLinksRow(GraphOptions{Seed: seed, Members: 16, Runs: min(runs, 4)}, 4, 3, claimsToAll)
	add(AblateRow{
		Element: "a link counts if both ends claim it",
		Without: "one end is enough",
		Attack:  "3 of 16 claim links to everyone",
		Measure: "frames that arrive by the first path",
		Kept:    share(links.Path),
		Removed: share(links.OneSided),
	})
	return r
}

func sealedPattern(untrustedKeys bool) Pattern {
	for _, p := range Patterns() {
		if p.real && p.untrustedKeys == untrustedKeys {
			return p
		}
	}
	panic("lab: no column for internal/protocols/sealed")
}

// floodShare floods a frame on random graphs of 16 members, b of them faulty, with a mean of four links each.
// It returns the fraction of floods that reach all honest members that have an honest path to the source.
func floodShare(seed uint64, b, runs int, hopLimit bool) float64 {
	const n = 16
	rng := rand.New(seeded(seed, "flood", b, hopLimit))
	whole := 0
	for range runs {
		g := randomGraph(n, 4, rng)
		order := rng.Perm(n)
		faulty := setOf(n, order[:b])
		source := order[b]

		seen := floodOnce(g, faulty, source, hopLimit, rng)
		if coversHonest(seen, g.component(source, faulty), faulty) {
			whole++
		}
	}
	return float64(whole) / float64(runs)
}

// coversHonest reports whether every honest member in wanted is also in seen.
func coversHonest(seen, wanted, faulty []bool) bool {
	for v := range wanted {
		if wanted[v] && !faulty[v] && !seen[v] {
			return false
		}
	}
	return true
}

// A floodCopy is an in-flight copy of a flooded frame.
type floodCopy struct {
	at       int // arrival time in milliseconds
	to       int
	hopsLeft int
}

// floodOnce floods one frame, and returns the honest members that have seen it.
//
// If frames have a hop limit, then as soon as one faulty member has the frame, all of them send it to their neighbors
// with no hops left. A member that receives such a copy first treats the genuine frame as a duplicate, and does not
// forward it. Without a hop limit, the faulty members only drop the frame.
func floodOnce(g graph, faulty []bool, source int, hopLimit bool, rng *rand.Rand) []bool {
	const maxHops = 16
	var inFlight []floodCopy
	send := func(at, from, hopsLeft int) {
		if hopsLeft == 0 {
			return
		}
		for _, w := range g.next[from] {
			arrival := at + 20 + rng.IntN(20)
			inFlight = append(inFlight, floodCopy{at: arrival, to: w, hopsLeft: hopsLeft - 1})
		}
	}

	seen := make([]bool, g.size())
	seen[source] = true
	send(0, source, maxHops)

	rushed := false
	for len(inFlight) > 0 {
		first := 0
		for i, c := range inFlight {
			if c.at < inFlight[first].at {
				first = i
			}
		}
		c := inFlight[first]
		inFlight = slices.Delete(inFlight, first, first+1)

		switch {
		case faulty[c.to]:
			if hopLimit && !rushed {
				rushed = true
				inFlight = append(inFlight, rushedCopies(g, faulty, c.at)...)
			}
		case !seen[c.to]:
			seen[c.to] = true
			send(c.at, c.to, c.hopsLeft)
		}
	}
	return seen
}

// rushedCopies returns a copy with no hops left for each link from a faulty member to an honest one.
func rushedCopies(g graph, faulty []bool, at int) []floodCopy {
	var copies []floodCopy
	for v, neighbors := range g.next {
		for _, w := range neighbors {
			if faulty[v] && !faulty[w] {
				copies = append(copies, floodCopy{at: at, to: w, hopsLeft: 0})
			}
		}
	}
	return copies
}

// budgetShare simulates a rate limit of 128 KiB/s for a source that uses all of it in frames of 1 KiB, while an
// attacker sends 1,000 forged frames a second in that source's name. It returns the fraction of genuine frames
// that pass.
func budgetShare(seed uint64, verifyFirst bool) float64 {
	const (
		rate      = 128 << 10 // bytes per second
		frame     = 1 << 10   // bytes
		forgeries = 1000      // per second
		seconds   = 60
	)
	rng := rand.New(seeded(seed, "budget"))

	var tokens float64
	var sent, passed int
	for range seconds {
		// Genuine and forged frames of one second, in random order.
		arrivals := make([]bool, rate/frame+forgeries)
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
		faulty := setOf(n, rng.Perm(n)[:b])
		viaPaths := reaches(g, faulty, b, wayPaths)
		viaFlood := reaches(g, faulty, b, wayFlood)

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
				if viaPaths[v][w] {
					byPaths++
				}
				if viaFlood[v][w] {
					byFlood++
				}
			}
		}
	}
	return float64(byPaths) / float64(connected), float64(byFlood) / float64(connected)
}
