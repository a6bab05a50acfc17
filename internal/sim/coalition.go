package sim

import (
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
)

// This file checks that the faulty nodes never gain more power than the operators approved (S7). Only a compromised key
// ends the run immediately, so that a failure shows how far the adversary got.

// colluders returns the subset of nodes that the adversary controls.
func colluders(nodes []*Node) []*Node {
	return filter(nodes, func(n *Node) bool { return !n.IsHonest() })
}

// checkOnlySafety lifts all deadlines, so that any number of honest nodes may fail in addition to the faulty ones. From
// then on, work may fail or never finish, so [World.Settle] may never return.
//
// The caller must keep the number of faulty nodes, including pending members, within f for each membership the
// operators vote for.
func (w *World) checkOnlySafety() { w.isSafetyOnly = true }

// checkRemoval checks that a timeout is never recorded as the cause for removing a member.
func (w *World) checkRemoval(n *Node, reason membership.Reason) {
	if n.IsMember() && (reason == membership.Silent || reason == membership.Stalled || reason == membership.Unbonded) {
		w.t.Errorf("membership-3: after %v a timer removed member %v as %v", duration(w.Now()), n, reason)
	}
}

// checkSeats checks that at most f nodes in the next committee are faulty. This applies even if the committee never
// takes over, because its nodes still receive shares.
func (w *World) checkSeats(targetCommittee []*Node) {
	faulty := colluders(targetCommittee)
	n := len(targetCommittee)
	t := protocols.Threshold(n)

	var power string
	switch {
	case len(faulty) >= t:
		power = "can sign"
	case !w.isSafetyOnly && !w.cfg.OnlySpares:
		return // Deadline tests admit more than f faulty pending members, which never get a seat.
	case len(faulty) >= 2*t-n:
		power = "can fork"
	case len(faulty) > protocols.MaxFaulty(n):
		power = "are more than f"
	default:
		return
	}
	w.t.Errorf("S7: after %v the faulty nodes %v %s in the next committee %v",
		duration(w.Now()), faulty, power, targetCommittee)
}

// checkSecrecy checks that the seeds of all faulty nodes, including former members, yield fewer than t shares of a key.
func (w *World) checkSecrecy(name string, record keyRecord) {
	holders := filter(colluders(w.Nodes), func(n *Node) bool { return record.open(n) == nil })
	if len(holders) >= record.threshold() {
		w.failf("S7: the faulty nodes %v hold enough shares to compute the key %q", holders, name)
	}
}
