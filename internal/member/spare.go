package member

import (
	"context"
	"slices"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// AsSpare returns this node if it's a spare awaiting promotion (spec membership-11).
func (r Report) AsSpare() (Peer, bool) {
	self := xslices.Find(r.PendingMembers, func(p Peer) bool { return p.ID == r.Self })
	return self, self.Spare && r.Role == RolePending
}

// SpareSerial calls [membership.Module.SpareSerial].
func (ms Members) SpareSerial(ctx context.Context, id module.MemberID) (uint64, error) {
	return query(ctx, ms.m, func(lc LoopContext) (uint64, error) { return lc.Core.Membership.SpareSerial(id), nil })
}

// unreadySpares returns the spares that wouldn't be promoted because they aren't ready (spec membership-11).
func (lc LoopContext) unreadySpares() []module.MemberID {
	return lc.Core.MembershipReactor.UnreadySpares(lc.Local(membership.Name))
}

func (v view) isSpare() bool {
	self, _ := v.activeNode(v.Self)
	return self.Spare && v.role() == RolePending
}

// isRestoredSpare computes Report.IsRestoredSpare. A restore requires a fresh invitation, which shows who was seated at
// the time.
func (v view) isRestoredSpare() bool {
	self, _ := v.activeNode(v.Self)
	return v.Core.Replica.IsRestored() && self.SpareSerial != 0 && !v.invited.Has(v.Self)
}

// IsUnusableSpare reports whether this node is a spare that will never be promoted because it was restored
// (spec membership-11).
func (lc LoopContext) IsUnusableSpare() bool { return lc.isSpare() && lc.Core.Replica.IsRestored() }

// spareHealthWait returns the reason this spare wouldn't be promoted, or the zero value.
func (lc LoopContext) spareHealthWait(waits []Wait) module.Wait {
	if !slices.Contains(lc.unreadySpares(), lc.Self) {
		return module.Wait{}
	}
	if wait, ok := findWait(waits, membership.WaitSpareRestored, membership.WaitSpare); ok {
		return wait.Wait
	}
	return module.Wait{Reason: membership.WaitGate, Until: "this spare has a locked bond"}
}

// exposedBySpares computes Report.Exposed.
func (v view) exposedBySpares() []string {
	wasSpare := func(n membership.Node) bool { return n.SpareSerial != 0 }
	if !slices.ContainsFunc(v.Core.Membership.Members(), wasSpare) {
		return nil
	}
	return v.exposedKeys(v.Core.Replica.Committee().Members)
}

// A spareGone event reports that a spare was seated or dropped. A spare can be seated without any operator voting, so
// the event carries the warning that voters would have seen in a preview.
type spareGone struct {
	card     *membership.Card
	isSeated bool
	left     int    // number of spares remaining
	exposure string // result of ExposureWarning
}

// spareGoneFrom derives a spareGone from a log event, if the event implies one.
func (v view) spareGoneFrom(event module.Event) (spareGone, bool) {
	var gone spareGone
	if joined, ok := event.(membership.Joined); ok && joined.WasSpare {
		members := v.Core.Replica.Committee().Members
		exposure := ExposureWarning(v.exposedKeys(members), len(members))
		gone = spareGone{card: joined.Card, isSeated: true, exposure: exposure}
	} else if dropped, ok := event.(membership.Dropped); ok && dropped.WasSpare {
		gone = spareGone{card: dropped.Card}
	} else {
		return spareGone{}, false
	}

	gone.left = xslices.Count(v.Core.Membership.PendingMembers(), func(n membership.Node) bool { return n.Spare })
	return gone, true
}
