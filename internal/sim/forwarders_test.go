package sim

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/protocols/overlay"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// Offsets and kinds in the encoding of an overlay frame.
const (
	kindOffset, rosterOffset, srcOffset, dstOffset = 1, 2, 10, 12
	kindRouted, kindLinkState, kindRoutedSalvage   = 0, 2, 6
)

// A siegePlan describes a federation with missing links, and how its f faulty members attack forwarding. They always
// stop voting, signing and acknowledging. Members are numbered with the faulty ones first, and then the honest hubs.
type siegePlan struct {
	members int
	hubs    int // how many members are linked to everyone, or 0 for the line in isLinked
	lie     lie

	// passesSmall makes the attackers delay small frames instead of dropping them, so that their routes seem to work.
	passesSmall bool
}

// isLinked reports whether members i < j have a link. Without hubs, five honest members form a line:
//
//	2 - 3 - 4 - 5 - 6
//	     \     /
//	      0 = 1
func (p siegePlan) isLinked(i, j int) bool {
	switch {
	case p.hubs > 0:
		return i < p.hubs
	case i < 2:
		return j == 1 || j == 3 || j == 5
	}
	return j == i+1
}

// A lie returns the cost that a liar announces to an audience for its link to a neighbor. The honest end of a link
// still announces the cost that it measured.
type lie func(s *siege, liar, audience, neighbor int) byte

const unlisted, cheapLink, costlyLink = 0, 1, 14

// allCheap only lists real links, because a link state isn't forwarded to the members that it lists.
func allCheap(s *siege, liar, _, neighbor int) byte {
	if s.isLinked(min(liar, neighbor), max(liar, neighbor)) {
		return cheapLink
	}
	return unlisted
}

// detour makes a route through an honest hub and then the liar cheaper than the route through that hub alone.
func detour(s *siege, liar, audience, neighbor int) byte {
	honestHub := s.f + liar%(s.hubs-s.f)
	switch {
	case neighbor == audience && s.isLeaf(audience):
		return unlisted
	case neighbor == honestHub || s.isLeaf(neighbor):
		return cheapLink
	}
	return costlyLink
}

// dodge tries to keep the honest route from getting its turn. Liar 0 offers a detour in every other link state, which
// would make the honest route a new one each time. Liar 1 attracts salvages by having the most expensive route until
// one has tried it.
func dodge(s *siege, liar, audience, neighbor int) byte {
	isOdd := s.announcements%2 == 1
	isSalvaging := s.Now() < s.salvagedAt[[2]int{audience, neighbor}]+7*Second
	switch {
	case liar == 0 && isOdd:
		return detour(s, liar, audience, neighbor)
	case !s.isLeaf(neighbor):
		return costlyLink
	case liar != 1 || neighbor == audience || !s.isLeaf(audience) || isSalvaging:
		return cheapLink
	case isOdd:
		return 8
	}
	return 6
}

// A siege carries out a plan, with unlimited bandwidth. The attackers' links have a round trip of 8 ms. Honest links
// have 160 ms, except for 40 ms at the first honest hub and 80 ms at the second.
type siege struct {
	*World
	siegePlan
	f      int
	nodes  []*Node // in the plan's order
	byRank []int   // the member at each roster index

	roster        []byte // the roster hash in overlay frames
	isAttacking   bool
	startedAt     Time
	announcements uint64
	salvagedAt    map[[2]int]Time // when the attackers last dropped a routed salvage, by source and destination
}

// newSiege sets up a federation with a key, and returns it two minutes into the attack.
func newSiege(t testing.TB, plan siegePlan, seed uint64) *siege {
	w := New(t, Config{Seed: seed, Founders: plan.members, Latency: Range{4, 4}, IgnoreAlerts: true})
	w.checkOnlySafety()
	s := &siege{
		World:      w,
		siegePlan:  plan,
		f:          protocols.MaxFaulty(plan.members),
		nodes:      slices.Clone(w.Nodes),
		salvagedAt: map[[2]int]Time{},
	}
	rand.New(rand.NewPCG(seed, 1)).Shuffle(len(s.nodes), func(i, j int) {
		s.nodes[i], s.nodes[j] = s.nodes[j], s.nodes[i]
	})

	for j, n := range s.nodes {
		s.byRank = append(s.byRank, j)
		for i := range j {
			if !plan.isLinked(i, j) {
				w.Cut(s.nodes[i], n, 365*Day)
			}
		}
	}
	slices.SortFunc(s.byRank, func(i, j int) int {
		return strings.Compare(string(s.nodes[i].ID), string(s.nodes[j].ID))
	})
	for _, n := range s.nodes[:s.f] {
		w.Corrupt(n, Tactic{Name: "forwarder", frame: func(_ *agent, f *protocols.Envelope) { s.tamper(n, f) }})
	}
	w.network.observe = s.observe

	usable := map[string]int{}
	w.OnEvent = func(_ *Node, event module.Event) {
		if event, ok := event.(keys.KeyUsable); ok {
			usable[event.Key.Name]++
		}
	}
	w.Until("setup is complete", Hour, func() bool { return usable["treasury/1"] == plan.members })
	w.NewKey("k", keys.Bitcoin, keys.Options{})
	w.Until("the key is usable", Hour, func() bool { return usable["k"] == plan.members })
	w.Run(2 * Minute)

	s.isAttacking = true
	s.startedAt = w.Now()
	s.announce()
	w.Run(2 * Minute)
	return s
}

func (s *siege) isLeaf(i int) bool { return i >= s.hubs }

// observe slows down the honest links, and records the roster hash for announce.
func (s *siege) observe(from *Node, f protocols.Envelope) {
	if f.Protocol == protocols.Overlay && !s.isAttacking {
		s.roster = slices.Clone(f.Body[rosterOffset:srcOffset])
	}

	to := s.byID[f.To]
	if first := min(slices.Index(s.nodes, from), slices.Index(s.nodes, to)); first >= s.f {
		l := s.network.link(from, to)
		end := slices.Index(l.ends[:], to)
		l.lastArrival[end] = max(l.lastArrival[end], s.Now()+Time(20)<<min(first-s.f, 2))
	}
}

// tamper drops everything that an attacker sends, except for honest members' link states and perhaps small frames.
func (s *siege) tamper(attacker *Node, f *protocols.Envelope) {
	if !s.isAttacking {
		return
	}
	original := *f
	f.Body = nil
	if f.Protocol != protocols.Overlay {
		return
	}

	const maxSmallFrame = 600 // enough for polls and acknowledgements
	member := func(offset int) int { return s.byRank[binary.BigEndian.Uint16(original.Body[offset:])] }
	switch kind := original.Body[kindOffset]; {
	case member(srcOffset) < s.f:
	case kind == kindLinkState:
		*f = original
	case kind == kindRoutedSalvage:
		s.salvagedAt[[2]int{member(srcOffset), member(dstOffset)}] = s.Now()
	case kind == kindRouted && s.passesSmall && len(original.Body) <= maxSmallFrame:
		// The delay grows slowly, so that it raises the round-trip estimates without causing timeouts.
		delay := min(1_500, 100+(s.Now()-s.startedAt)/100)
		original.Body = slices.Clone(original.Body)
		s.After(delay, func() { s.network.send(attacker, original) })
	}
}

// announce sends each honest member its own version of each attacker's link state, as often as it will accept one.
func (s *siege) announce() {
	s.announcements++
	for liar, from := range s.nodes[:s.f] {
		for audience := s.f; audience < s.members; audience++ {
			s.network.send(from, protocols.Envelope{
				To:       s.nodes[audience].ID,
				Protocol: protocols.Overlay,
				Body:     s.linkState(liar, audience),
			})
		}
	}
	s.After(2*Second, s.announce)
}

func (s *siege) linkState(liar, audience int) []byte {
	links := []byte{0} // starts with their number
	for rank, neighbor := range s.byRank {
		if cost := s.lie(s, liar, audience, neighbor); neighbor != liar && cost != unlisted {
			links = append(binary.BigEndian.AppendUint16(links, uint16(rank)), cost)
			links[0]++
		}
	}

	const version, everyone, incarnation, routeLength = 1, 0xffff, 1<<62 - 1, 0
	frame := append([]byte{version, kindLinkState}, s.roster...)
	frame = binary.BigEndian.AppendUint16(frame, uint16(slices.Index(s.byRank, liar)))
	frame = binary.BigEndian.AppendUint16(frame, everyone)
	frame = binary.BigEndian.AppendUint64(frame, incarnation)
	frame = binary.BigEndian.AppendUint64(frame, s.announcements)
	frame = append(frame, routeLength)
	frame = binary.BigEndian.AppendUint16(frame, uint16(len(links)))
	frame = append(frame, links...)

	signature := overlay.Sign(s.nodes[liar].keys.Identity, append([]byte("frostfed/overlay-frame/1"), frame...))
	return append(frame, signature[:]...)
}

// requestSignature returns a function that reports whether the request has succeeded, as do the two methods below.
func (s *siege) requestSignature(author *Node) func() bool {
	request := s.Sign(author, "k")
	return func() bool { return request.State == signer.Signed }
}

func (s *siege) openProposal(author *Node) func() bool {
	proposal := s.Post(author, 100)
	return func() bool { return proposal.Outcome == replica.Approved }
}

func (s *siege) removeAttackers(author *Node) func() bool {
	attackers := s.nodes[:s.f]
	for _, n := range attackers {
		s.Propose(author, membership.Name, membership.RemoveProposal(s.Committee().Number, n.ID, s.members-s.f))
	}
	return func() bool { return !slices.ContainsFunc(attackers, (*Node).IsMember) }
}

// With a shared honest neighbor, lies about links don't stop the log. The limit isn't a bound for other attacks.
func TestLyingHubsAreVotedOut(t *testing.T) {
	level.Need(t, level.CI)
	const limit = Minute
	plans := map[string]siegePlan{
		"detour with f+1 hubs": {members: 7, hubs: 3, lie: detour},
		"dodge with 2f+1 hubs": {members: 10, hubs: 7, lie: dodge},
	}

	for name, plan := range plans {
		t.Run(name, func(t *testing.T) {
			s := newSiege(t, plan, 1)
			leaf := s.nodes[s.members-1]

			s.Until("the message is signed", limit, s.requestSignature(leaf))
			s.Until("the proposal is approved", limit, s.openProposal(leaf))
			s.Until("the attackers are removed", limit, s.removeAttackers(leaf))
		})
	}
}

// BenchmarkSiege reports the slowest signature and proposal under a steady load, and the slowest removal of the
// attackers from an idle federation. Each iteration uses a different seed. docs/multi-hop.md has the results of:
//
//	go test -tags exponents ./internal/sim -run '^$' -bench Siege/members -benchtime 5x
//	go test -tags exponents ./internal/sim -run '^$' -bench Siege/line -benchtime 3x
func BenchmarkSiege(b *testing.B) {
	b.Run("line", func(b *testing.B) { measureSiege(b, siegePlan{members: 7, lie: allCheap}, 6*Hour) })

	for _, n := range []int{7, 10, 16} {
		f := protocols.MaxFaulty(n)
		for _, hubs := range []int{n, 2*f + 1, f + 1} {
			measure := func(name string, lie lie, passesSmall bool) {
				plan := siegePlan{members: n, hubs: hubs, lie: lie, passesSmall: passesSmall}
				b.Run(fmt.Sprintf("members=%d/hubs=%d/%s", n, hubs, name), func(b *testing.B) {
					measureSiege(b, plan, 30*Minute)
				})
			}
			measure("detour", detour, false)
			measure("dodge", dodge, false)
			measure("delay", allCheap, true)
		}
	}
}

// measureSiege requests a signature and opens a proposal every five minutes, at each honest member in turn, for the
// given period. Work that's still unfinished 30 minutes later is counted, and left out of the times.
func measureSiege(b *testing.B, plan siegePlan, period Time) {
	const interval, patience = 5 * Minute, 30 * Minute
	metrics := map[string]float64{"ns/op": 0}
	unfinished := 0
	watch := func(s *siege, name string, isDone func() bool) {
		start := s.Now()
		unfinished++
		metrics[name+"s-unfinished"]++

		var poll func()
		poll = func() {
			if !isDone() {
				s.After(100, poll)
				return
			}
			unfinished--
			metrics[name+"s-unfinished"]--
			metrics[name+"-virtual-s"] = max(metrics[name+"-virtual-s"], duration(s.Now()-start).Seconds())
		}
		poll()
	}
	finish := func(s *siege) {
		s.run(patience, func() bool { return unfinished == 0 })
		unfinished = 0
	}

	for seed := uint64(1); b.Loop(); seed++ {
		busy := newSiege(b, plan, seed)
		entries := busy.Entries()
		for i := range int(period / interval) {
			author := busy.nodes[plan.members-1-i%(plan.members-busy.f)]
			watch(busy, "signature", busy.requestSignature(author))
			watch(busy, "proposal", busy.openProposal(author))
			busy.Run(interval)
		}
		finish(busy)
		b.Logf("with seed %d, the log gained %d entries", seed, busy.Entries()-entries)

		idle := newSiege(b, plan, seed)
		watch(idle, "removal", idle.removeAttackers(idle.nodes[plan.members-1]))
		finish(idle)
	}

	for unit, value := range metrics {
		b.ReportMetric(value, unit)
	}
}

// TestDirectLinksEndAStallCausedByForwarders checks the advice in docs/multi-hop.md. A faulty pending member and two
// faulty members fill all three routes between the distant members of a line.
func TestDirectLinksEndAStallCausedByForwarders(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 7, Line: true})
	tactics := []Tactic{DropLargeFrames, SpoilFloods, SendSelectively, WithholdEchoes}
	w.Corrupt(w.Nodes[2], tactics...)
	w.Corrupt(w.Nodes[4], tactics...)
	pending := w.JoinFaulty(nil, append(tactics, NeverAcknowledge)...)
	w.Until("the admission", Hour, func() bool { return pending.isAdmitted })
	w.Run(Minute)

	notice := w.Post(w.Author(), 10_000)
	w.Until("the operators add direct links", Hour, func() bool { return !w.cfg.Line })

	w.Until("the notice is decided", recoveryTime, notice.hasPassed)
}
