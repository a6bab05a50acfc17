package membership

import (
	"cmp"
	"slices"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols/module"
)

// A Notice tells the operator that a member may need to be replaced or removed (spec membership-9).
type Notice struct {
	Member *Card

	// Problem is a phrase meant to follow the member's name, such as "has asked to leave".
	Problem string

	// Proved is true if the member asked to leave or provably misbehaved. Any other problem could be the result of an
	// attack on the member.
	Proved bool

	// Left is true if the member asked to leave, and so can't be blamed for being offline.
	Left bool

	// Due is true if the operator should act now. It's false for an unresponsive member that isn't overdue and isn't
	// blocking anything.
	Due bool

	// Irreplaceable is true until a federation with bonds has generated its first key. New members can't join before
	// then, because there's no address for their deposits.
	Irreplaceable bool

	// Spare is a spare that it would help to give this seat to, either by promoting it or by reassigning it from
	// another seat (spec membership-11). It's nil if there is none.
	Spare *Card

	// Successor is a pending member that was admitted without replacing anyone. It can't be admitted again
	// (spec membership-2), but takes this member's place if the operators remove the member. It's nil unless that's the
	// best way out.
	Successor *Card

	// RemoveAfter is the member whose removal should be decided first. It's nil for the most urgent notice, which is
	// the only one that suggests a removal. If two removal proposals were open at the same time, the first to pass
	// would invalidate the other (spec membership-2).
	RemoveAfter *Card
}

// problems maps each reason that can apply to a staying member to its Notice.Problem.
var problems = map[Reason]string{
	Left:     "has asked to leave, but keeps its seat until it's replaced or removed",
	Cheated:  "was caught misbehaving, but can't depart without a replacement or a vote",
	Silent:   "is overdue because it has been silent for too long",
	Stalled:  "is overdue because it has blocked key generation or a membership change for too long",
	Unbonded: "is overdue because it has gone too long without a bond",
}

// Notices returns at most one notice per member, in committee order. It skips members that will leave anyway once the
// pending members join. absent lists the members that are currently unresponsive, and skippable lists those that
// the current key ceremony can do without (spec keys-12).
func (r *Reactor) Notices(absent, skippable []module.MemberID) []Notice {
	overdue := r.watchdog.overdue()
	awaitedNodes := r.awaitedNodes()
	culprits := r.oversizedProofCulprits()

	var notices []Notice
	for _, n := range r.state.unreplaced() {
		notice := Notice{
			Member:        n.Card,
			Left:          n.AskedToLeave(),
			Due:           true,
			Irreplaceable: r.state.isInSetupWithBonds(),
			Spare:         r.spareFor(n, slices.Concat(absent, awaitedNodes)),
		}

		i := slices.IndexFunc(overdue, func(id timerID) bool { return id.node == n.ID })
		switch {
		case n.hasCheated():
			notice.Problem = problems[Cheated]
			notice.Proved = true
		case slices.Contains(culprits, n.ID):
			notice.Problem = "was caught misbehaving, but the evidence is too large for the log"
			notice.Proved = true
		case n.AskedToLeave():
			notice.Problem = problems[Left]
			notice.Proved = true
		case i >= 0:
			notice.Problem = problems[overdue[i].reason]
		case !slices.Contains(absent, n.ID):
			continue
		case slices.Contains(awaitedNodes, n.ID) && !slices.Contains(skippable, n.ID):
			notice.Problem = "is not responding and is blocking key generation or a membership change"
		default:
			notice.Problem = "is not responding"
			notice.Due = false
		}
		notices = append(notices, notice)
	}

	for i := range notices {
		if first := slices.MinFunc(notices, byUrgency).Member; first != notices[i].Member {
			notices[i].RemoveAfter = first
		} else if notices[i].Spare == nil && !notices[i].Irreplaceable {
			notices[i].Successor = r.state.successor()
		}
	}
	return notices
}

// successor returns the card for [Notice.Successor], or nil if there is none or the committee is too small for a
// removal.
func (s *state) successor() *Card {
	additional := s.entering().filter(func(n *Node) bool { return n.Replaces == "" })
	if len(additional) == 0 || len(s.staying()) <= MinMembers {
		return nil
	}
	return additional[0].Card
}

// spareFor returns a spare that should be given seat, or nil. That's either an idle spare that's ready, or a promoted
// one that should be reassigned, because seat is blocking the key ceremony and the member that the spare is currently
// replacing isn't.
//
// missing lists the nodes that are unresponsive or that the ceremony is waiting for.
func (r *Reactor) spareFor(seat *Node, missing []module.MemberID) *Card {
	m := r.state
	blocks := func(n *Node) bool { return n != nil && (n.hasCheated() || slices.Contains(missing, n.ID)) }
	candidates := m.pending.filter(func(n *Node) bool {
		if !n.isAdmittedAsSpare() || !m.mayEnter(n.ID) || m.isObsoleteSpare(n.ID) {
			return false
		}
		if n.Spare {
			_, hasReported := r.readiness.validUntil[n.ID]
			return hasReported
		}
		return blocks(seat) && !blocks(m.staying().find(n.Replaces))
	})
	if len(candidates) == 0 {
		return nil
	}
	return candidates[0].Card
}

func byUrgency(a, b Notice) int {
	return cmp.Or(xslices.TrueFirst(a.Proved, b.Proved), xslices.TrueFirst(a.Due, b.Due))
}

// unreplaced returns the members that would stay even if all pending members other than idle spares joined. The
// operators haven't made a decision about them yet.
func (m *Module) unreplaced() nodes {
	if len(m.pending) == 0 || m.isInSetupWithBonds() {
		return m.staying()
	}
	next := m.chooseTargetCommittee(m.entering())
	return m.members.filter(func(n *Node) bool { return slices.Contains(next, n.ID) })
}

// isInSetupWithBonds reports whether the federation uses bonds and is still generating its first key.
func (m *Module) isInSetupWithBonds() bool {
	running, _ := m.Reconfiguration() // Change is 0 if there isn't one
	return m.escrow != nil && running.Change == 1
}
