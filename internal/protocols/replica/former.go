package replica

import (
	"math"
	"slices"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols/module"
)

// A removed node has to be able to learn about its removal from the log, but shouldn't see what the federation does
// afterward. It therefore stays connected for a while, and its peers serve it the log only up to its departure
// (spec replica-12).
//
// A departed member also gets the next committee's first entry. That entry releases it: it proves that the new
// committee has taken over, so the member can be shut down (spec membership-7).

// wholeLog is the readLimit of a node that hasn't left.
const wholeLog uint64 = math.MaxUint64

// readLimit returns how many entries a peer may read. It doesn't need to reject unknown nodes, because the driver only
// connects to nodes that were admitted at some point.
func (r *Replica) readLimit(id module.MemberID) uint64 {
	if r.committeeChain.newest().Has(id) || r.state.hasGuest(id) {
		return wholeLog
	}
	if slot, ok := r.state.guestRemovedAt(id); ok {
		return slot + 1
	}
	return r.committeeChain.releaseLength(id)
}

// hasGuest reports whether any module accepts direct operations from id as a guest.
func (s *state) hasGuest(id module.MemberID) bool {
	return slices.ContainsFunc(s.modules(), func(m module.Module) bool { return isGuest(m, id) })
}

// guestRemovedAt is [module.Reconfigurer.RemovedAt] across all modules.
func (s *state) guestRemovedAt(id module.MemberID) (slot uint64, ok bool) {
	for _, m := range s.modules() {
		reconfigurer, isReconfigurer := m.(module.Reconfigurer)
		if !isReconfigurer {
			continue
		}
		if slot, ok := reconfigurer.RemovedAt(id); ok {
			return slot, true
		}
	}
	return 0, false
}

// IsRemovedGuest reports whether this node was removed as a guest, as confirmed by f+1 members that don't serve it any
// entries after its removal. Its own state isn't enough, because it may have been readmitted while it was offline.
func (r *Replica) IsRemovedGuest() bool {
	slot, ok := r.state.guestRemovedAt(r.cfg.Self)
	if !ok {
		return false
	}

	endsThere := func(id module.MemberID) bool { return r.peers[id] != nil && r.peers[id].length == slot+1 }
	committee := r.committeeChain.newest()
	return xslices.Count(committee.Members, endsThere) > committee.MaxFaulty()
}

// hasMissedRelease reports whether f+1 members have pruned every entry that this former member may read. At least one
// of them is honest, so the new committee has decided an entry and no longer needs this node (spec membership-7).
//
// A restored node in this position can never obtain a trusted state, so it believes these members as long as its
// committee chain includes the committee from its invitation.
func (r *Replica) hasMissedRelease() bool {
	length := r.committeeChain.releaseLength(r.cfg.Self)
	if length == wholeLog || r.state.slot >= length {
		return false
	}
	if !r.isTrusted && !r.committeeChain.has(r.cfg.Recent) {
		return false
	}

	hasPruned := func(id module.MemberID) bool {
		return r.peers[id] != nil && r.peers[id].extent == extent{first: length, length: length}
	}
	committee := r.committeeChain.newest()
	return xslices.Count(committee.Members, hasPruned) > committee.MaxFaulty()
}

// HasServed reports whether this node has been a member at any point since it last joined. A former member that rejoins
// starts from a state that predates its readmission, and must not mistake that for a release.
func (r *Replica) HasServed() bool {
	return slices.ContainsFunc(r.committeeChain.committees, func(c module.Committee) bool {
		return (r.isRestored || c.Number >= r.cfg.Recent.Number) && c.Has(r.cfg.Self)
	})
}

// release emits Released once this node has left the committee and can be shut down (spec membership-7). A readmitted
// node has to keep running.
func (r *Replica) release(out *Effects) {
	if !r.HasServed() {
		return
	}

	wasReleased := r.isReleased
	switch {
	case r.hasMissedRelease():
		r.isReleased = true
		r.operator.abandon(ErrResultUnknown, out)
	case r.UpToDate() && r.isTrusted:
		r.isReleased = r.state.slot >= r.committeeChain.releaseLength(r.cfg.Self) && !r.state.hasGuest(r.cfg.Self)
	}

	if r.isReleased && !wasReleased {
		out.Out = append(out.Out, Released{})
	}
}
