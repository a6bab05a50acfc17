package sim

import (
	"slices"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols/membership"
)

// Spare starts an honest node and proposes admitting it as a spare.
func (w *World) Spare() *Node {
	n := w.addNode()
	n.isSpare = true
	return w.admit(n, nil)
}

// PromoteManually proposes giving a member's seat to a spare.
func (w *World) PromoteManually(spare, replaced *Node) *Proposal {
	w.logf("the operators want to promote %v in place of %v", spare, replaced)
	replaced.isReplaced = true
	proposal := membership.AdmitProposal(w.Committee().Number, spare.Card, replaced.ID, spare.spareSerial)
	return w.Propose(w.Author(), membership.Name, proposal)
}

// renumber mirrors how membership.Node.SpareSerial is assigned.
func (l *ledger) renumber(spare *Node) {
	l.spareSerial++
	spare.spareSerial = l.spareSerial
}

// recordPromotion checks that a spare only replaces an honest member after a real absence or at the operators' request
// (S6).
func (w *World) recordPromotion(spare, replaced *Node) {
	w.logf("slot %d: %v is promoted in place of %v", w.Entries()-1, spare, replaced)
	spare.isSpare = false
	spare.successorOf = replaced
	w.ledger.renumber(spare)
	if replaced == nil || !replaced.IsHonest() || replaced.isReplaced || w.ledger.hasCause[replaced] {
		return
	}
	if replaced.process != nil && replaced.waitsFor(replica.WaitStopped) {
		return
	}

	// Silence is measured from the last message, which an idle member may have sent a full heartbeat before it went
	// away.
	tuning := w.cfg.Tuning
	if absence := w.absenceOf(replaced); absence+tuning.Heartbeat+absenceSlack < tuning.Timeouts.Silence {
		w.failf("S6: %v is honest and was absent for %v, but a spare replaced it", replaced, duration(absence))
	}
}

// checkSpares checks that spares don't get shares before they're promoted (spec membership-11). With
// [Config.OnlySpares], it also checks that each takes exactly the seat it was promoted to. The guarantee depends on
// this, and counting faulty seats can't verify it in a world with only f faulty nodes.
func (w *World) checkSpares(targetCommittee []*Node) {
	if n := xslices.Find(targetCommittee, func(n *Node) bool { return n.isSpare }); n != nil {
		w.failf("membership-11: spare %v is in the next committee %v", n, targetCommittee)
	}
	if !w.cfg.OnlySpares {
		return
	}

	want := filter(w.Members(), func(n *Node) bool { return !w.ledger.isDeparting[n] })
	for _, n := range filter(targetCommittee, func(n *Node) bool { return !slices.Contains(w.Members(), n) }) {
		seat := slices.Index(want, n.successorOf)
		if seat < 0 {
			w.failf("membership-11: %v is in the next committee %v without being promoted to its own seat",
				n, targetCommittee)
		}
		want[seat] = n
	}
	if !sameNodes(targetCommittee, want) {
		w.failf("membership-11: the next committee is %v, want %v from the promotions", targetCommittee, want)
	}
}

func sameNodes(a, b []*Node) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(n *Node) bool { return !slices.Contains(b, n) })
}
