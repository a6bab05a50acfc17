package keys

import (
	"fmt"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// Progress is one member's view of the next application key: who it's waiting for, and whether it can be created
// without them (spec keys-12). It's only used in the status.
type Progress struct {
	Name string

	// AwaitsChange is true if a reconfiguration has to finish first (spec keys-7). The other fields then describe that
	// ceremony, which can't skip anyone.
	AwaitsChange bool

	// Missing lists the participants that are unreachable, have owed a step of the key for a minute, or keep being
	// skipped. The participants in a reconfiguration are only listed if they're unreachable.
	Missing []module.MemberID

	// Skipped lists the participants that the ceremony is running without. There can be up to MaxSkipped.
	Skipped    []module.MemberID
	MaxSkipped int

	// Late lists the participants that will be skipped unless they take their next step. It's empty if the ceremony
	// can't do without all of them.
	Late []module.MemberID

	// RestartIn is the time until the members should have voted to skip everyone that owes a step. It's negative after
	// that, and protocols.Never if nobody owes one.
	RestartIn protocols.Time
}

// IsBlocked reports whether more participants are missing than the ceremony can skip.
func (p Progress) IsBlocked() bool { return len(p.Missing) > p.MaxSkipped }

// CanSkip reports whether the ceremony can be expected to get past its missing members without the operators' help.
// That's no longer the case if the vote to skip them is a minute overdue.
func (p Progress) CanSkip() bool {
	return p.MaxSkipped > 0 && !p.IsBlocked() && p.RestartIn > -SkipAfter
}

// When describes RestartIn, as in "within a minute". It's coarse so that the status doesn't keep changing.
func (p Progress) When() string {
	const minute = 60 * 1000
	if p.RestartIn <= minute {
		return "within a minute"
	}
	return fmt.Sprintf("within %d minutes", (p.RestartIn+minute-1)/minute)
}

// Progress returns the progress of the next application key. It returns false if no key is queued, or if this node
// isn't a member.
func (r *Reactor) Progress(local module.Local) (Progress, bool) {
	role := r.currentRole()
	if role == nil || len(r.state.queue) == 0 || !local.Committee().Has(local.Self()) {
		return Progress{}, false
	}

	c := r.state.running
	p := Progress{
		Name:         r.state.queue[0].Name,
		AwaitsChange: c.isReconfiguration(),
		Missing:      r.unreachableParticipants(local.Self()),
		Skipped:      slices.Clone(c.skipped),
		RestartIn:    protocols.Never,
	}
	if p.AwaitsChange {
		return p, true
	}
	p.MaxSkipped = maxSkipped(len(c.participants))

	// After this many restarts, members are taking turns being skipped, so being reachable doesn't mean they'd help.
	if int(c.restarts) > p.MaxSkipped {
		p.Missing = union(p.Missing, c.skipped)
	}

	// A sender that only lacks a restored member's echoes has a deadline too, but isn't to blame.
	awaited := r.AwaitedNodes()
	var deadlines []protocols.Time
	for _, id := range c.participantIDs() {
		skipAt, owes := role.skipAt[id]
		if !owes {
			continue
		}
		// A peer that has restarted waits the full delay again, and we may need its vote.
		deadlines = append(deadlines, max(skipAt, role.reconnectedAt+r.skipDelay(id)))

		hasOwedForAMinute := local.Now() >= skipAt-SkipAfter*protocols.Time(c.restarts)
		if hasOwedForAMinute && slices.Contains(awaited, id) {
			p.Missing = union(p.Missing, []module.MemberID{id})
		}
	}

	if len(deadlines) > 0 {
		p.RestartIn = slices.Max(deadlines) - local.Now()
	}
	if len(union(p.Missing, awaited)) <= p.MaxSkipped {
		p.Late = awaited
	}
	return p, true
}

// unreachableParticipants returns the running ceremony's participants that this node can't reach.
func (r *Reactor) unreachableParticipants(self module.MemberID) []module.MemberID {
	if r.cfg.Reachable == nil {
		return nil
	}
	reachable := r.cfg.Reachable()
	isReachable := func(id module.MemberID) bool { return id == self || reachable[id] }
	return slices.DeleteFunc(r.state.running.participantIDs(), isReachable)
}

// union returns the members that are in either list, in ascending order.
func union(a, b []module.MemberID) []module.MemberID {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// describeProgress returns what to append to the wait reason for a step of an application key's own ceremony.
func (m *Module) describeProgress(p Progress) string {
	var text string
	if len(p.Skipped) > 0 {
		text = ", which has skipped " + m.names(p.Skipped)
	}

	switch {
	case p.IsBlocked() && p.MaxSkipped == 0:
		return text + "; a committee of two can't skip a member, so the operator must bring back " + m.names(p.Missing)
	case p.IsBlocked():
		const format = "; it can only skip %d of the members, so the operators must bring back %s"
		return text + fmt.Sprintf(format, p.MaxSkipped, m.names(p.Missing))
	case !p.CanSkip() || p.RestartIn == protocols.Never:
		return text
	case len(p.Late) > 0:
		return text + ", or the others start creating the key without these members " + p.When()
	}
	return text + ", or the ceremony restarts " + p.When()
}

// names returns a comma-separated list of members' names.
func (m *Module) names(members []module.MemberID) string {
	names := xslices.Map(members, func(id module.MemberID) string { return m.members.Card(id).Name })
	slices.Sort(names)
	return strings.Join(names, ", ")
}
