package member

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// Wait reasons for incorrect clocks (spec timing-6).
const (
	WaitOwnClock  = "own_clock"
	WaitPeerClock = "peer_clock"
)

// Clock tolerances, in milliseconds.
const (
	// maxSkew is the largest difference at which two members' clocks are still considered to agree.
	maxSkew = 60_000

	// maxDrift is how far the wall clock can drift from the monotonic clock before it has to be confirmed again.
	maxDrift = 1_000
)

// connectTime is how long after startup we expect more members to connect.
const connectTime protocols.Time = 60_000

// A clock protects the member from a wall clock that's wrong or jumps, which could otherwise end retention periods
// early. A wall clock reading only counts once other members' clocks agree with it. The confirmed date is the latest
// such reading plus the monotonic time elapsed since then (spec timing-5). Peers can only accept or reject local
// readings, so they can't choose the date. The same comparison identifies incorrect clocks for the status report
// (spec timing-6).
//
// Each wall clock is represented by its origin: its date minus this process's monotonic time, in milliseconds. The
// origin only changes when that clock jumps or drifts, so readings taken at different times are comparable.
type clock struct {
	wall func() protocols.UnixMilli
	now  func() protocols.Time

	// peers contains the origin claimed by each connected peer. It's written by loop.receive.
	peers map[module.MemberID]int64

	// confirmed is the wall clock's most recently confirmed origin, or 0. Only confirm writes it.
	confirmed int64
}

func (c *clock) origin() int64 { return c.wall() - int64(c.now()) }

func distance(a, b int64) int64 { return max(a-b, b-a) }

// confirmedDate implements ConfirmedDate for [module.Local].
func (c *clock) confirmedDate() protocols.UnixMilli {
	if c.confirmed == 0 {
		return 0
	}

	wall := c.wall()
	extrapolated := c.confirmed + int64(c.now())
	if distance(wall, extrapolated) <= maxDrift {
		return wall // callers base their deadlines on the wall clock
	}
	return extrapolated
}

// date returns the confirmed date, falling back to the wall clock if there isn't one yet.
func (c *clock) date() protocols.UnixMilli { return cmp.Or(c.confirmedDate(), c.wall()) }

// confirm accepts the wall clock if it agrees with another member's clock and skew doesn't flag it as wrong. It reports
// whether the confirmed date jumped.
//
// One member is enough, since we may only have a single connection. During connectTime we require more than f, because
// otherwise a liar that connected first could confirm any clock.
func (c *clock) confirm(committee module.Committee) bool {
	own := c.origin()
	agrees := func(id module.MemberID) bool {
		origin, ok := c.peers[id]
		return ok && distance(origin, own) <= maxSkew
	}
	needed := 1
	if c.now() < connectTime {
		needed += committee.MaxFaulty()
	}

	if distance(own, c.confirmed) <= maxDrift {
		return false // The wall clock hasn't jumped or drifted since it was last confirmed.
	}
	if xslices.Count(committee.Members, agrees) < needed {
		return false
	}
	if skew(own, c.origins(committee, own), committee.MaxFaulty()) != 0 {
		return false
	}

	c.confirmed = own
	return true
}

// origins returns own together with the connected members' origins, in ascending order.
func (c *clock) origins(committee module.Committee, own int64) []int64 {
	origins := []int64{own}
	for _, id := range committee.Members {
		if origin, ok := c.peers[id]; ok {
			origins = append(origins, origin)
		}
	}
	slices.Sort(origins)
	return origins
}

// skew returns how far a wrong clock is ahead (positive) or behind (negative). It returns 0 if the clock isn't wrong.
//
// A clock is wrong if k of the sorted origins are more than maxSkew away from it on the same side. k is greater than f,
// so at least one of those is honest. k is also at least half the number of origins; otherwise, with f = 0, one wrong
// clock would make all the others look wrong.
func skew(origin int64, sorted []int64, f int) int64 {
	k := max(f+1, (len(sorted)+1)/2)
	if k > len(sorted) {
		return 0
	}

	kthEarliest, kthLatest := sorted[k-1], sorted[len(sorted)-k]
	switch {
	case origin > kthEarliest+maxSkew:
		return origin - kthEarliest
	case origin < kthLatest-maxSkew:
		return origin - kthLatest
	}
	return 0
}

// waits returns a wait reason for each wrong clock, starting with this member's.
func (c *clock) waits(committee module.Committee) []module.Wait {
	own := c.origin()
	origins := c.origins(committee, own)
	f := committee.MaxFaulty()

	var waits []module.Wait
	if offset := skew(own, origins, f); offset != 0 {
		waits = append(waits, module.Wait{Reason: WaitOwnClock, Until: "this member's " + describeOffset(offset)})
	} else if c.confirmed == 0 && len(origins) > 1 && c.now() >= connectTime {
		const until = "a connected member's clock agrees with ours; too few are connected to tell which one is wrong"
		waits = append(waits, module.Wait{Reason: WaitPeerClock, Until: until})
	}

	for _, id := range committee.Members {
		origin, ok := c.peers[id]
		if offset := skew(origin, origins, f); ok && offset != 0 {
			until := "another member's " + describeOffset(offset)
			waits = append(waits, module.Wait{Reason: WaitPeerClock, Until: until, Members: []module.MemberID{id}})
		}
	}
	return waits
}

// describeOffset returns the Until text for a clock that's off by offset milliseconds. The offset is rounded so that
// the status doesn't change with every reading.
func describeOffset(offset int64) string {
	direction := "ahead of"
	if offset < 0 {
		offset = -offset
		direction = "behind"
	}

	unit, name := time.Minute.Milliseconds(), "min"
	if day := 24 * time.Hour.Milliseconds(); offset >= 2*day {
		unit, name = day, "days"
	}
	return fmt.Sprintf("clock is corrected: it is %d %s %s the others", (offset+unit/2)/unit, name, direction)
}

// confirmClock tries to confirm the wall clock and notifies the replica if the confirmed date jumped.
func (l *loop) confirmClock() {
	if l.clock.confirm(l.view.newestCommittee()) {
		l.core.Replica.Refresh(l.member.now())
	}
}

// clockWaits returns a wait reason for each wrong clock.
func (v view) clockWaits() []Wait {
	return xslices.Map(v.clock.waits(v.newestCommittee()), v.NameWait)
}

// withClockWaits adds details of any wrong clocks to an error that may have been caused by a deadline. Other errors are
// returned unchanged.
func (v view) withClockWaits(err error) error {
	if !errors.Is(err, replica.ErrExpired) && !errors.Is(err, signer.ErrInvalid) {
		return err
	}
	return withWaits(err, v.clockWaits())
}
