package membership

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols/module"
)

// A spare is a node that the operators admit ahead of time. Promoting it gives it the seat of a member that's silent or
// waiting to depart. Automatic promotion doesn't involve the operators: each member decides which seats are vacant and
// which spares are ready, and votes accordingly. This file picks those votes. See spare.go for how the log validates
// and applies them.

// maxPairing limits how many spares and how many seats a member pairs up in its votes, since a command can only carry
// 256 observations (spec replica-3).
const maxPairing = 10

// duePromotions returns a promotion for every combination of a ready spare and a vacant seat, up to maxPairing of each
// (spec membership-11).
//
// Members can disagree about which spares are ready and which seats are vacant, so the vote could split if each picked
// a single pair. By voting for all pairs, they ensure that a pair seen by every honest member gets all of their votes,
// even if faulty nodes make some of them see additional pairs.
func (r *Reactor) duePromotions(local module.Local) []message {
	if len(r.readiness.validUntil) == 0 || !local.Committee().Has(local.Self()) {
		return nil
	}
	seats := r.vacantSeats(local.Self())
	if len(seats) == 0 {
		return nil
	}

	unwanted := slices.Concat(r.UnreadySpares(local), votedToRemove(local))
	spares := r.state.spares().filter(func(n *Node) bool {
		return !slices.Contains(unwanted, n.ID) && !r.state.isObsoleteSpare(n.ID)
	})

	var promotions []message
	for _, seat := range seats[:min(len(seats), maxPairing)] {
		for _, spare := range spares[:min(len(spares), maxPairing)] {
			promotion := message{op: opPromote, node: spare.ID, admission: spare.Admission, seat: seat.ID}
			promotions = append(promotions, promotion)
		}
	}
	return promotions
}

// votedToRemove returns the nodes that this member has voted to remove in proposals that are still open. We don't vote
// to promote such a spare. Otherwise a member colluding with the spare could vacate its own seat and hand it to the
// spare before the removal passes.
func votedToRemove(local module.Local) []module.MemberID {
	var ids []module.MemberID
	for _, p := range local.Proposals() {
		if !slices.Contains(p.Yes, local.Self()) {
			continue
		}
		if msg, err := decodeMessage(p.Body); err == nil && msg.op == opRemove {
			ids = append(ids, msg.node)
		}
	}
	return ids
}

// vacantSeats returns the members that need a replacement and don't have one yet. Those that would block the key
// ceremony come first, since there may not be enough spares for all of them.
//
// Stalling a ceremony doesn't count as a vacancy, because faulty members can make an honest member appear to stall by
// preventing its broadcasts from being delivered.
func (r *Reactor) vacantSeats(self module.MemberID) nodes {
	overdue := r.watchdog.overdue()
	silent := r.state.unreplaced().filter(func(n *Node) bool {
		return slices.Contains(overdue, timerID{node: n.ID, admission: n.Admission, reason: Silent})
	})

	blocks := func(n *Node) bool {
		_, isReachable := r.readiness.sendAt[n.ID]
		return n.hasCheated() || (!isReachable && n.ID != self)
	}
	waiting := r.state.stuckMembers().filter(func(n *Node) bool { return silent.find(n.ID) == nil })
	slices.SortStableFunc(waiting, func(a, b *Node) int { return xslices.TrueFirst(blocks(a), blocks(b)) })
	return slices.Concat(silent, waiting)
}

// promotionVotes returns this member's votes for the promotions that are due, encoded as observations.
func (r *Reactor) promotionVotes(local module.Local) [][]byte {
	var observations [][]byte
	for _, promotion := range r.duePromotions(local) {
		if !r.isPaused() && r.state.checkPromotion(promotion.node, promotion.admission, promotion.seat) == nil {
			observations = append(observations, promotion.encode())
		}
	}
	return observations
}

// promotionWaits explains why a due promotion hasn't been decided yet.
func (r *Reactor) promotionWaits(local module.Local) []module.Wait {
	promotions := r.duePromotions(local)
	if len(promotions) == 0 {
		return nil
	}
	if err := r.state.checkHold(); err != nil {
		return []module.Wait{heldWait(err)}
	}

	// Deciding any of the promotions is progress, so we only report the first. The member being replaced isn't expected
	// to vote, so it isn't listed as missing.
	promotion := promotions[0]
	voters := r.voters(promotion.encode())
	missing := slices.DeleteFunc(slices.Clone(local.Committee().Members), func(id module.MemberID) bool {
		return id == promotion.seat || slices.Contains(voters, id)
	})
	until := fmt.Sprintf("%d members vote to promote %s to replace %s",
		local.Committee().Threshold(), r.names(promotion.node), r.names(promotion.seat))
	return []module.Wait{{Reason: WaitPromotionVotes, Until: until, Members: missing}}
}
