package overlay

import "github.com/frostfed/frostfed/protocols"

// Traffic budgets, with rates in bytes per second and bursts in bytes. A source is only charged for a frame after the
// signature has been verified, so members can't spend each other's budgets. A neighbor is charged for every frame it
// sends, valid or not.
const (
	sourceRate  = 128 << 10
	sourceBurst = 4 << 20
	// Flooded salvages may overdraw a source's budget by this much. A forwarder can empty the budget by keeping the
	// source's other frames and releasing them all at once.
	salvageOverdraft = 1 << 20
	// A neighbor's budget is large enough to cover the full budgets of all sources. If it were any smaller, an honest
	// neighbor would have to drop some sources' frames in favor of others.
	neighborRate  = sourceRate                     // multiplied by the number of members
	neighborBurst = sourceBurst + salvageOverdraft // multiplied by the number of members

	// Link states are rate-limited per source, because each one makes every member recompute its routes. The limit is
	// one every two seconds, with a burst of four. An honest source sends at most one every five seconds.
	linkStateEvery = 2000
	linkStateBurst = 4

	// These limit the link states forwarded by one neighbor, across all sources. An honest neighbor forwards each link
	// state once, and at worst sends all the ones it knows when it connects.
	neighborLinksRate  = 1 // multiplied by the number of members
	neighborLinksBurst = 8 // multiplied by the number of members

	// A neighbor that forwards maxStrikes bad signatures is ignored for muteFor milliseconds. Honest neighbors never
	// forward a bad signature.
	maxStrikes = 3
	muteFor    = 60_000
)

// canAfford reports whether the source has enough budget for a fresh frame, without charging it.
//
// After a restart, we don't know which frames we've already seen, so an attacker could replay old ones to drain the
// source's budget. To prevent that, a frame that arrives after a higher-numbered one can only draw on the top half of
// the bucket. Flooded salvages are exempt, or a forwarder could block one by getting a later frame here first. They're
// too rare to drain the bucket for long.
func (s *source) canAfford(now protocols.Time, f *frame, size int) bool {
	bucket := s.bucket // work on a copy, since an unverified frame must not change any state
	if f.kind == kindFloodSalvage {
		return bucket.Left(now)+salvageOverdraft >= int64(size)
	}
	if late := f.incarnation == s.incarnation && f.seq < s.window.Next(); late {
		size = sourceBurst / 2
	}
	return bucket.Left(now) >= int64(size)
}
