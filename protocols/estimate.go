package protocols

import "slices"

// Limits for [Estimate.Bound], in milliseconds.
const (
	// MinBound is the lower limit. It leaves room for disk and scheduler stalls, even on a fast network.
	MinBound Time = 100

	// MaxBound is the upper limit. It caps how far slow peers can stretch timeouts when they're needed for a quorum.
	MaxBound Time = 5_000

	// InitialBound is used until there's a measurement.
	InitialBound Time = 500
)

// An Estimate tracks this node's round-trip measurements for one peer (spec timing-1). The acked package times the
// acknowledgements of its own messages and doesn't rely on anything the peer reports. Estimates only affect timeouts,
// never validity. The zero value represents an unmeasured peer.
type Estimate struct {
	// Measured is true if the peer is reachable and has acknowledged a message over its current path.
	Measured bool

	// RTT is the smoothed round-trip time in milliseconds, and Deviation is its mean deviation. Both include the peer's
	// disk latency and load, because a message isn't acknowledged until it's committed to the receiver's database.
	RTT, Deviation Time

	// Owes is true while we're waiting for the peer to acknowledge a message. In that case, it hasn't acknowledged
	// anything new since OwesSince.
	Owes      bool
	OwesSince Time

	observedAt Time // time of the latest sample
}

// staleAfter is the age, in milliseconds, at which an estimate becomes stale. A single faster sample then replaces it
// instead of being averaged in.
const staleAfter = 10_000

// Observe adds a round-trip sample taken at time now, following section 2 of RFC 6298. Smoothing needs dozens of
// samples to recover from a slow period, which can take days in a quiet federation, so a stale estimate is reset if
// that would lower its bound.
func (e *Estimate) Observe(now, rtt Time) {
	fresh := Estimate{Measured: true, RTT: rtt, Deviation: rtt / 2, observedAt: now}
	isStale := now-e.observedAt >= staleAfter
	if !e.Measured || (isStale && fresh.Bound() < e.Bound()) {
		*e = fresh
		return
	}

	e.observedAt = now
	e.Deviation += (max(rtt-e.RTT, e.RTT-rtt) - e.Deviation) / 4
	e.RTT += (rtt - e.RTT) / 8
}

// Bound returns a duration that round trips rarely exceed. It's at least twice the mean, because the deviation drops to
// zero on a steady link.
func (e Estimate) Bound() Time {
	if !e.Measured {
		return InitialBound
	}
	return min(max(e.RTT+4*e.Deviation, 2*e.RTT, MinBound), MaxBound)
}

// An Estimator returns the current estimate for a peer. A nil Estimator treats every peer as unmeasured.
type Estimator func(peer NodeID) Estimate

// Pace returns how quickly a quorum of members responds to self, which doesn't have to be a member (spec timing-2).
func (estimate Estimator) Pace(self NodeID, members []NodeID) Pace {
	return estimate.PaceOf(Threshold(len(members)), self, members)
}

// PaceOf is like [Estimator.Pace], but for a quorum of t members, such as the signers of a key with threshold t.
func (estimate Estimator) PaceOf(t int, self NodeID, members []NodeID) Pace {
	rtts := make([]Time, 0, len(members))
	bounds := make([]Time, 0, len(members))
	for _, id := range members {
		if id == self {
			rtts = append(rtts, 0)
			bounds = append(bounds, MinBound)
		} else if estimate != nil {
			if e := estimate(id); e.Measured {
				rtts = append(rtts, e.RTT)
				bounds = append(bounds, e.Bound())
			}
		}
	}
	if estimate == nil || t == 0 || len(rtts) < t {
		return Pace{Bound: InitialBound}
	}

	slices.Sort(rtts)
	slices.Sort(bounds)
	return Pace{Bound: bounds[t-1], rtt: rtts[t-1], estimate: estimate}
}

// A Pace describes a committee's fastest quorum. It ignores the slowest n-t members, so faulty members can't raise it
// above the slowest honest member's estimate. They also can't lower it below the estimates of the fastest t-f honest
// members.
type Pace struct {
	// Bound is the t-th smallest [Estimate.Bound] in milliseconds, or InitialBound if fewer than t members have been
	// measured. Protocol timeouts are multiples of it.
	Bound Time

	rtt      Time      // the t-th smallest RTT
	estimate Estimator // nil unless a quorum has been measured
}

// LagsFrom returns the time at which a peer will count as lagging unless it responds first, or Never (spec timing-3). A
// peer is lagging if its RTT is more than twice the quorum's, or if it has owed an acknowledgement for Bound. At that
// point, it's faster to try the next member than to keep waiting.
func (p Pace) LagsFrom(peer NodeID) Time {
	if p.estimate != nil {
		if e := p.estimate(peer); e.Measured && e.RTT > 2*p.rtt+MinBound/2 {
			return 0 // already lagging
		}
	}
	return p.SilentFrom(peer, p.Bound)
}

// SilentFrom returns the time at which a peer will have owed an acknowledgement for the given timeout. It returns Never
// if nothing is outstanding, or if a quorum hasn't been measured.
func (p Pace) SilentFrom(peer NodeID, timeout Time) Time {
	if p.estimate != nil {
		if e := p.estimate(peer); e.Owes {
			return e.OwesSince + timeout
		}
	}
	return Never
}
