package sim

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

const (
	// logLimit is how long the log has to decide something that all honest members vote for.
	logLimit = 3 * Minute

	// recoveryTime is how long nodes may take to reconnect and catch up after a disturbance.
	recoveryTime = Minute

	// absenceSlack is how much earlier an honest node may become overdue than its absence alone would justify.
	absenceSlack = recoveryTime
)

// A goal is something that must happen within a given amount of calm time.
type goal struct {
	what   string
	limit  Time
	since  Time
	isDone func() bool // stays true once it's true
}

// goals tracks a world's deadlines and the conditions that suspend them.
//
// The world is calm while every honest node that isn't gone is running and has all its links. No protocol can guarantee
// progress at other times. The faulty nodes can't do anything to suspend a deadline.
type goals struct {
	pending []*goal

	// faults counts the nodes that have become faulty or been switched off. Each one resets the ceremony deadlines.
	faults int

	// lastSet is when the latest goal was set.
	lastSet Time

	// absent lists the honest nodes that have been offline or cut off since absentSince.
	absent      []*Node
	absentSince Time

	// calmSince is protocols.Never during a disturbance.
	calmSince Time
}

// expect sets a deadline.
func (w *World) expect(what string, limit Time, isDone func() bool) {
	g := &goal{what: what, limit: limit, since: w.Now(), isDone: isDone}
	w.goals.pending = append(w.goals.pending, g)
	w.After(limit, func() { w.checkGoal(g) })

	// The agents slow down while nothing happens. New work makes them move quickly again.
	if w.goals.lastSet < w.Now() {
		w.goals.lastSet = w.Now()
		for _, n := range filter(w.Nodes, func(n *Node) bool { return !n.IsHonest() }) {
			n.agent.planMove()
		}
	}
}

// checkGoal fails the test if a goal has used up its calm time. Otherwise it checks again when the remaining time is
// up.
func (w *World) checkGoal(g *goal) {
	calm := max(0, w.Now()-max(g.since, w.goals.calmSince))
	if w.isSafetyOnly || g.isDone() {
		return
	}
	if calm >= g.limit && w.hasOnlyFaultyRoutes() {
		w.addDirectLinks()
		calm = 0
	}
	if calm < g.limit {
		w.After(g.limit-calm, func() { w.checkGoal(g) })
		return
	}
	w.failf("liveness: after %v of calm, still waiting until %s", duration(calm), g.what)
}

// Settle runs until all work is done and every honest member has applied it. The world must eventually become calm.
func (w *World) Settle() {
	w.t.Helper()
	isDone := func() bool {
		for len(w.goals.pending) > 0 && w.goals.pending[0].isDone() {
			w.goals.pending = w.goals.pending[1:]
		}
		return len(w.goals.pending) == 0
	}

	w.Until("all work is done", 365*Day, isDone)
	for w.economy != nil && len(w.economy.owed()) > 0 {
		w.Run(blockInterval / 8)
		w.Until("all work is done", 365*Day, isDone)
	}

	entries := uint64(w.Entries())
	for _, n := range filter(w.Members(), (*Node).isCorrect) {
		w.expect(fmt.Sprintf("%v has applied %d entries", n, entries), logLimit, func() bool {
			return !n.isCorrect() || n.applied >= entries
		})
	}
	w.Until("all members have caught up", 365*Day, isDone)
}

// noteDisturbances updates the calm period and the nodes' absences after any change to processes or links.
func (w *World) noteDisturbances(cutOff []*Node) {
	g := &w.goals
	for _, n := range g.absent {
		n.absence += w.Now() - g.absentSince
	}

	honest := filter(w.Nodes, (*Node).IsHonest)
	g.absent = filter(honest, func(n *Node) bool { return n.process == nil || slices.Contains(cutOff, n) })
	g.absentSince = w.Now()

	switch {
	case slices.ContainsFunc(g.absent, (*Node).isCorrect):
		g.calmSince = protocols.Never
	case g.calmSince == protocols.Never:
		g.calmSince = w.Now()
	}

	switch {
	case !slices.ContainsFunc(honest, func(n *Node) bool { return n.process != nil }):
		g.absent = nil // A total outage doesn't count against anyone (spec membership-3).
	case w.cfg.Line && g.calmSince == protocols.Never:
		g.absent = honest // Any absent node splits a line.
	}
}

func (w *World) absenceOf(n *Node) Time {
	if slices.Contains(w.goals.absent, n) {
		return n.absence + w.Now() - w.goals.absentSince
	}
	return n.absence
}

// signingLimit returns the time allowed for signing an approved message.
func (w *World) signingLimit() Time { return 2*w.cfg.Validators.Max + 2*Minute }

// ceremonyLimit returns the time allowed for a ceremony. Each faulty node can stall it until that node is overdue and
// the operators have replaced it (L3).
func (w *World) ceremonyLimit() Time {
	blockers := xslices.Count(w.Nodes, func(n *Node) bool { return !n.isCorrect() && !w.ledger.hasLeft(n) })
	perBlocker := w.cfg.Tuning.Timeouts.MemberSteps*5/4 + 3*w.cfg.Operators.Max + 2*logLimit
	if w.economy != nil && w.economy.Bonds {
		perBlocker += paymentLimit * blockInterval // for the replacement's bond
	}
	return logLimit + Time(blockers)*perBlocker
}

// expectCeremony sets the deadline for something that requires a ceremony. Other ceremonies may run first, and each one
// resets the deadline.
func (w *World) expectCeremony(what string, isDone func() bool) {
	progress := func() int { return len(w.ledger.committees) + len(w.ledger.checkedRecords) + w.goals.faults }
	before := progress()
	isRenewed := false
	w.expect(what, w.ceremonyLimit(), func() bool {
		if !isRenewed && !isDone() && progress() != before {
			isRenewed = true
			w.expectCeremony(what, isDone)
		}
		return isRenewed || isDone()
	})
}

// expectConsequences sets deadlines for whatever must follow a log event.
func (w *World) expectConsequences(event module.Event) {
	l := &w.ledger
	switch event := event.(type) {
	case membership.TargetCommitteeChosen:
		number := l.committee.Number
		w.expectCeremony("the next committee takes over", func() bool { return l.committee.Number > number })
	case membership.Admitted:
		n := w.byID[event.Card.NodeID()]
		// The bond comes first, and its deadline is measured in blocks.
		if !event.Spare && (w.economy == nil || !w.economy.Bonds) {
			isDone := func() bool { return n.IsMember() || l.hasLeft(n) }
			w.expectCeremony(fmt.Sprintf("%v enters or is dropped", n), isDone)
		}
	case membership.Promoted:
		n := w.byID[event.Card.NodeID()]
		// The operators can promote a spare that isn't ready (spec membership-11). Its bond then comes first too.
		if e := w.economy; e != nil && e.Bonds && !e.escrow.hasLockedBond(n) {
			e.escrow.requireEntry(n)
			return
		}
		w.expectCeremony(fmt.Sprintf("%v enters or is dropped", n), func() bool { return n.IsMember() || l.hasLeft(n) })
	case membership.Departing:
		n := w.byID[event.Card.NodeID()]
		w.expectCeremony(fmt.Sprintf("%v has departed (L3)", n), func() bool { return l.hasLeft(n) })
	case membership.DepartureWaiting:
		// The scenario decides when the operators deal with a leaver that stops.
		if n := w.byID[event.Card.NodeID()]; !n.isCorrect() && !n.plansToStop {
			w.replaceBlocker(n)
		}
	case keys.CeremonyStarted:
		w.watchEchoes(event.Number)
		if event.Key.Proposal != 0 && !w.isSafetyOnly {
			w.watchKeyGeneration(event.Number)
		}
	case membership.Departed:
		if n := w.byID[event.Card.NodeID()]; n.IsHonest() {
			w.expectRelease(n)
		}
	case keys.KeyCreated:
		w.expect(fmt.Sprintf("the key %q is usable", event.Key.Name), logLimit, l.wasUsable(event.Key.Name))
	case replica.Ended:
		proposal, err := keys.ParseProposal(event.Body)
		isOrder := event.Module == keys.Name && err == nil && proposal.Action == keys.NewKey
		if isOrder && event.Outcome == replica.Approved && event.Err == nil {
			w.expectCeremony(fmt.Sprintf("the key %q is generated", proposal.Name), l.wasUsable(proposal.Name))
		}
	}
}

// expectRelease sets the deadline for a departed member to learn that it can shut down.
func (w *World) expectRelease(n *Node) {
	if n.isAsleep {
		n.atStart = append(n.atStart, func() { w.expectRelease(n) })
		return
	}
	w.expect(fmt.Sprintf("%v is released (membership-7)", n), logLimit, n.IsGone)
	w.After(logLimit/2, n.askForHistory)
}

// askForHistory stands in for the daemon's history/1 protocol: a departed node that can't reach enough members fetches
// closing entries from its neighbors.
func (n *Node) askForHistory() {
	w := n.world
	if n.isGone || !n.IsHonest() || n.IsMember() {
		return
	}
	if n.process != nil && n.isBeyondRelease() {
		n.SwitchOff() // 'frostfed join --restored' has told its operator that the invitation doesn't list it.
		return
	}
	w.After(logLimit/2, n.askForHistory)

	neighbors := filter(w.Members(), func(m *Node) bool { return w.network.link(n, m).connection != nil })
	for _, m := range filter(neighbors, (*Node).IsHonest) {
		if n.process == nil || len(neighbors) >= w.Committee().Threshold() {
			return
		}

		const maxBytes = 1 << 20
		newest := uint32(len(n.Core.Replica.Committees()) - 1)
		entries := m.Core.Replica.Successions(n.ID, newest, maxBytes)
		n.Do(func(now Time) core.Effects { return n.Core.LearnSuccessions(now, entries) })
		if n.process != nil && n.Core.Replica.IsReleased() {
			n.SwitchOff()
		}
	}

	if w.cfg.Line && n.process != nil && n.hasTooFewNeighbors(filter(neighbors, (*Node).IsHonest)) {
		w.logf("the operator of %v connects it to the members that it can't reach", n)
		n.isLinkedToAll = true
		w.network.rewire()
	}
}

// hasTooFewNeighbors reports whether a departed node needs f+1 members to tell it that its entries were pruned, but can
// only hear from fewer, because its roster is too old for forwarding (spec replica-12).
func (n *Node) hasTooFewNeighbors(neighbors []*Node) bool {
	next := n.Core.Replica.Status(n.Now()).Slot
	canHelp := func(m *Node) bool {
		return m.Core.Replica.Status(m.Now()).Oldest <= next || slices.Equal(m.roster(), n.roster())
	}
	isAlone := len(neighbors) == 0
	return !isAlone && len(neighbors) <= n.world.Committee().MaxFaulty() && !slices.ContainsFunc(neighbors, canHelp)
}

// isBeyondRelease reports whether a departed node's invitation keeps the log from releasing it. Either the node may not
// read that committee's entries (spec replica-12), or it looks like a node that's joining again (spec replica-11).
func (n *Node) isBeyondRelease() bool {
	if n.invitation == nil || n.invitation.Committee().Has(n.ID) || n.invitation.Number == 0 {
		return false
	}
	hasNode := func(c module.Committee) bool { return c.Has(n.ID) }
	if slices.ContainsFunc(n.world.ledger.committees[n.invitation.Number:], hasNode) {
		return false // It was readmitted, so it has the log.
	}
	earlier := n.world.ledger.committees[:n.invitation.Number]
	return slices.ContainsFunc(earlier, hasNode) && (!hasNode(earlier[len(earlier)-1]) || !n.Core.Replica.IsRestored())
}

// wasUsable returns a function that reports whether a key with this name has become usable since the call to wasUsable.
func (l *ledger) wasUsable(name string) func() bool {
	known := len(l.everUsable)
	return func() bool { return slices.Contains(l.everUsable[known:], name) }
}

// checkFairness checks that an honest member's command enters the log within 2n entries (L1).
func (w *World) checkFairness(e entry) {
	recovery := 2*Second + w.cfg.Detection.Max
	if w.cfg.Line {
		recovery = recoveryTime
	}
	isTimely := !w.isSafetyOnly && w.Now()-w.goals.calmSince >= recovery

	members := w.Members()
	for i, n := range members {
		p := n.process
		if p == nil || !n.IsHonest() {
			continue
		}

		p.waited++
		isBehind := n.applied+2 < uint64(w.Entries()) // It cannot know its next sequence number.
		if !isTimely || isBehind || e.hasCommandOf(i) || !n.waitsFor(replica.WaitCommand) {
			p.waited = 0
		}
		if p.waited >= 2*len(members) {
			w.failf("L1: %d entries omitted the command from %v", p.waited, n)
		}
	}
}

// waitsFor reports whether the running process shows one of the given wait reasons.
func (n *Node) waitsFor(reasons ...string) bool {
	hasReason := func(wait module.Wait) bool { return slices.Contains(reasons, wait.Reason) }
	return slices.ContainsFunc(n.Core.Waits(n.Now()), hasReason)
}

// checkWaits checks that everything pending in a node's state has a visible wait reason (spec replica-10).
func (n *Node) checkWaits() {
	c := n.Core
	need := func(isPending bool, what string, reasons ...string) {
		if isPending && !n.waitsFor(reasons...) {
			n.world.failf("replica-10: %v shows no wait for %s", n, what)
		}
	}

	need(len(n.world.ledger.open) > 0 && len(c.Replica.Proposals()) > 0, "an open proposal", replica.WaitVotes)

	_, isChanging := c.Membership.Reconfiguration()
	isEntering := func(n membership.Node) bool { return !n.Spare }
	need(isChanging, "the reconfiguration",
		membership.WaitReconfiguration, membership.WaitFounders, replica.WaitClosing)
	need(slices.ContainsFunc(c.Membership.PendingMembers(), isEntering) && !isChanging, "a pending member",
		membership.WaitGate)

	isUnproven := func(key keys.Key) bool { return !key.Usable }
	need(len(c.Keys.Queued()) > 0, "a queued key",
		keys.WaitQueued, keys.WaitGeneration, keys.WaitDealings, keys.WaitTranscript, keys.WaitAcks)
	need(slices.ContainsFunc(c.Keys.Keys(), isUnproven), "a key that is not usable", keys.WaitKeyProof)
}
