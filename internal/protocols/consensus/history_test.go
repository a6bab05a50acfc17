package consensus

import (
	"maps"
	"strconv"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

// TestHistories checks rules consensus-1, consensus-4, consensus-9 and consensus-15 in random runs. Committees of 1 to
// 10 members go through crashes, partitions and a disk rollback, with up to f Byzantine members. No honest member may
// vote twice, decide differently or be blamed. Once the network recovers, every command must be decided even though the
// attack continues. To repeat a run:
//
//	FROSTFED_TEST_SEED=7 go test ./internal/protocols/consensus -run 'TestHistories/^7$'
func TestHistories(t *testing.T) {
	var total tally
	for seed := range level.Seeds(level.Pick(10, 100, 1000)) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) { newHistory(t, seed).runHistory(&total) })
	}
	t.Logf("%+v", total)
}

// A tally counts what happened to honest members.
type tally struct{ decided, laterRounds, ahead, missing, forced int }

func newHistory(t *testing.T, seed uint64) *world {
	n := []int{4, 4, 7, 4, 5, 6, 3, 10, 2, 1}[seed%10]
	w := newWorld(t, seed, n)
	w.maxDelay = 1 + w.Rand.IntN(300)
	w.lossOneIn = 3 + w.Rand.IntN(20)
	w.hasParts = seed%3 == 0
	for range w.Rand.IntN(protocols.MaxFaulty(n) + 1) {
		a := &attacker{node: w.nodes[w.Rand.IntN(n)]}
		a.byzantine = a.distort
	}
	w.onFault = w.wantGuilty
	return w
}

// wantGuilty fails the test if one honest member blames another.
func (w *world) wantGuilty(by *node, f protocols.Fault) {
	culprit := w.nodes[w.Index(f.Culprit)]
	if culprit.byzantine == nil && by.byzantine == nil && (!culprit.hasLostState || f.Kind != FaultDoubleVote) {
		w.Errorf("%s blames an honest member: %+v", by.ID, f)
	}
}

func (w *world) runHistory(total *tally) {
	w.start()
	w.disturb()
	w.calmDown()
	w.decide(1, 60_000)

	for _, x := range w.honest() {
		missing := eventsOf[MissingVote](x.events)
		if forks := eventsOf[Forked](x.events); len(forks) > 0 || (len(missing) > 0 && !x.hasLostState) {
			w.Errorf("%s reports %+v and %+v, want neither", x.ID, forks, missing)
		}

		total.decided += len(x.log)
		total.ahead += len(eventsOf[Ahead](x.events))
		total.missing += len(missing)
		for slot := range x.log {
			if x.decidedRound(uint64(slot)) > 0 {
				total.laterRounds++
			}
		}

		if x.hasLostState && x.M.checkMayVote() != nil {
			total.forced++
			x.do(x.M.ForceVoting(w.Now))
			x.restored = false
			w.Run(protocols.Time(2*len(w.nodes)+1) * maxTimeout) // the rounds that it may skip (spec consensus-11)
		}
	}

	w.Run(120_000)
	w.wantAllApplied()
}

// disturb submits commands amid random crashes and partitions, and rolls back at most one member's disk.
func (w *world) disturb() {
	r := w.Rand
	n := len(w.nodes)
	backups := make([]map[string][]byte, n)
	mayRollBack := n > 2
	byzantine := xslices.Count(w.nodes, func(x *node) bool { return x.byzantine != nil })

	for range 300 {
		w.Run(protocols.Time(r.IntN(400)))
		x, y := w.nodes[r.IntN(n)], w.nodes[r.IntN(n)]
		k := r.IntN(60)
		switch {
		case k < 20:
			w.submit()
		case k < 23:
			x.crash = beforeWrite + crashPoint(r.IntN(3))
		case k < 24:
			x.kill()
		case k < 42 && x.M == nil:
			x.start()
		case k >= 42 && k < 45:
			w.cutLink(x, y)
		case k < 52:
			w.healLink(x, y)
		case k < 54 && backups[x.i] == nil:
			backups[x.i] = maps.Clone(x.Disk)
		case k == 54 && mayRollBack && backups[x.i] != nil && x.byzantine == nil:
			mayRollBack = false
			x.rollBack(backups[x.i])
			// A member whose operator does not set Restored counts among the f faulty members.
			x.startAs(byzantine == protocols.MaxFaulty(n) || r.IntN(2) == 0)
		}
	}
}

// calmDown ends all faults in the network and in honest members.
func (w *world) calmDown() {
	w.maxDelay = min(w.maxDelay, 100)
	w.lossOneIn = 0
	for _, x := range w.nodes {
		x.crash = noCrash
		for _, y := range w.nodes {
			w.healLink(x, y)
		}
		if x.M == nil {
			x.start()
		}
	}
}

// An attacker is a Byzantine member. It sees every member's state and distorts its own machine's messages, using a
// different strategy in each slot.
type attacker struct {
	*node
	slot   uint64
	manner int
}

func (a *attacker) distort(to int, body []byte) {
	w, r := a.w, a.w.Rand
	if a.M == nil {
		return
	}
	if a.slot != a.M.slot {
		a.slot = a.M.slot
		a.manner = r.IntN(7)
	}
	if kind(body[0]) == kindPart && r.IntN(2) == 0 {
		return
	}

	switch a.manner {
	case 0: // silent
		return
	case 1: // selective
		if r.IntN(3) == 0 {
			return
		}
	case 2: // late
		w.After(protocols.Time(r.IntN(1500)), a.i, func() { w.send(a.node, to, body) })
		return
	case 3, 4:
		a.equivocate(w.nodes[to])
	case 5:
		a.sendNonsense(to)
	case 6:
		a.flap(w.nodes[to])
	}
	w.send(a.node, to, body)
}

// equivocate sends the victim a proposal or a vote that other members do not get.
func (a *attacker) equivocate(victim *node) {
	w, r := a.w, a.w.Rand
	other := w.nodes[r.IntN(len(w.nodes))].M
	if victim.M == nil || other == nil || other.slot != victim.M.slot {
		return
	}

	slot, round := victim.M.slot, victim.M.round
	if victim.M.leader(slot, round) == a.i && r.IntN(2) == 0 {
		x := victim.state.entry(uint32(100+r.IntN(2)), victim.known...)
		if pending := victim.Propose(w.Now); pending != nil {
			x = victim.state.entry(uint32(100+r.IntN(2)), commandsOf(pending)...)
		}
		if r.IntN(2) == 0 && other.prepared != nil && other.prepared.round < round {
			x = other.prepared
		}
		w.send(a.node, victim.i, proposal(a.i, slot, round, x).encode())
	} else if x := other.proposal(); x != nil {
		w.send(a.node, victim.i, voteMessage(a.i, kindPrevote+kind(r.IntN(2)), slot, other.round, x).encode())
	}
}

// flap closes the connection to the victim for a while.
func (a *attacker) flap(victim *node) {
	w := a.w
	if w.Rand.IntN(8) == 0 {
		w.After(0, -1, func() { w.cutLink(a.node, victim) })
		w.After(protocols.Time(1+w.Rand.IntN(3000)), -1, func() { w.healLink(a.node, victim) })
	}
}

// sendNonsense sends a message that should have no effect.
func (a *attacker) sendNonsense(to int) {
	r := a.w.Rand
	slot := a.M.slot + uint64(r.IntN(5))
	round := a.M.round + uint32(r.IntN(1000))
	x := a.state.entry(1, 9999)
	large := a.state.largeEntry(1, 9999)
	messages := []*message{
		roundChange(slot, round, nil),
		roundChange(slot, round, forged(x, a.M.quorum)),
		proposal(a.i, slot, round, x),
		voteMessage(a.i, kindPrecommit, slot+1<<40, round, x),
		{vote: vote{kind: kindPrevote, slot: slot, hash: x.hash}},
		statusMessage(slot+uint64(r.IntN(1000)), hash{}, vote{}),
		statusMessage(a.M.slot, hash{1}, vote{}),
		decision(slot, forged(x, a.M.quorum)),
		a.M.withCompactEntry(decision(slot, forged(large, a.M.quorum))),
		a.M.withCompactEntry(roundChange(slot, round, forged(large, a.M.quorum))),
		partMessage(largeCommand(9999)),
	}
	a.w.send(a.node, to, messages[r.IntN(len(messages))].encode())
}
