package consensus

import (
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
)

const (
	// minTimeout and maxTimeout bound the round timeout, in milliseconds.
	minTimeout = 300
	maxTimeout = 30_000

	// maxDoublings limits the backoff, because faulty members can make an honest leader's round fail.
	maxDoublings = 3

	// forgetAfter is how long failed rounds keep affecting the timeouts, in milliseconds. It's much longer than any
	// round, so nothing is forgotten while rounds keep failing.
	forgetAfter = 10 * maxTimeout
)

// A backoff lengthens the timeouts when the round-trip estimates turn out to be too low (spec consensus-7). Faulty
// members can keep the estimates low by acknowledging messages quickly but only voting in the rounds they lead.
//
// The backoff carries over from slot to slot. If it were reset each time, the timeout would always be too short for
// honest leaders, and faulty leaders would get to choose every entry.
type backoff struct {
	doublings int    // number of times each timeout is doubled; if nonzero, leaders are also skipped less readily
	failed    []bool // indexed by member: whether a round it led failed in this observation period
	since     uint64 // slot in which the current observation period began

	failedAt protocols.Time // when a member was last added to failed
}

// restart begins a new observation period.
func (b *backoff) restart(slot uint64, doublings int) {
	b.doublings = min(max(doublings, 0), maxDoublings)
	b.since = slot
	clear(b.failed)
}

// relax undoes one doubling once every member has had two turns as leader without a further doubling.
func (b *backoff) relax(slot uint64) {
	if slot-b.since >= 2*uint64(len(b.failed)) {
		b.restart(slot, b.doublings-1)
	}
}

// forgetOldFailures goes back to the shortest timeouts once rounds have stopped failing. Counting slots isn't enough,
// because a quiet log can take days to get through 2n slots.
func (m *Machine) forgetOldFailures() {
	if m.now-m.backoff.failedAt >= forgetAfter {
		m.backoff.restart(m.slot, 0)
	}
	if m.now-m.roundFailedAt >= forgetAfter {
		m.failedRounds = 0
	}
}

// noteFailedLeaders is called before entering a later round. If rounds have failed for more than f connected leaders,
// then an honest leader wasn't given enough time, so we back off.
func (m *Machine) noteFailedLeaders(next uint32) {
	b := &m.backoff
	for i := range min(next-m.round, uint32(len(m.peers))) {
		leader := m.leader(m.slot, m.round+i)
		isConnected := leader == m.self || m.peers[leader].up
		if isConnected && !b.failed[leader] {
			b.failed[leader] = true
			b.failedAt = m.now
		}
	}
	if xslices.Count(b.failed, func(failed bool) bool { return failed }) > m.maxFaulty {
		b.restart(m.slot, b.doublings+1)
	}
}

// pace returns how quickly a quorum responds to this member.
func (m *Machine) pace() protocols.Pace { return m.cfg.Estimate.Pace(m.cfg.Self, m.cfg.Members) }

// firstTimeout returns the timeout for a slot with no failed rounds. Getting from a command to its decision takes four
// message delays, or two round trips.
func (m *Machine) firstTimeout() protocols.Time {
	return max(2*m.pace().Bound, minTimeout) << m.backoff.doublings
}

// timeout returns how long to wait for a decision in the current round. It depends on the number of failed rounds
// rather than the round number, so skipped rounds don't lengthen it (spec consensus-7).
func (m *Machine) timeout() protocols.Time {
	return min(m.firstTimeout()*protocols.Time(m.failedRounds+1), maxTimeout)
}

// isSkipped reports whether this member would leave the leader's round without waiting for it (spec consensus-6).
func (m *Machine) isSkipped(leader int) bool { return m.skipFrom(leader) <= m.now }

// skipFrom returns when this member will stop waiting for a leader, or protocols.Never. We skip a leader that's down or
// lagging, but only while we can see a quorum that isn't. Without such a quorum, we're probably the one that's cut off,
// overloaded or just starting up, and can't tell anything about our peers.
func (m *Machine) skipFrom(leader int) protocols.Time {
	pace := m.pace()
	var maxSilence protocols.Time
	if m.backoff.doublings > 0 {
		maxSilence = m.firstTimeout()
	}

	lagsFrom := func(i int) protocols.Time {
		switch {
		case i == m.self:
			return protocols.Never
		case !m.peers[i].up:
			return 0
		case m.backoff.doublings > 0:
			// The round-trip estimates turned out to be too low, so they can't tell us who's lagging. Only skip a peer
			// that has been silent for a full timeout.
			return pace.SilentFrom(m.cfg.Members[i], maxSilence)
		}
		return pace.LagsFrom(m.cfg.Members[i])
	}

	from := lagsFrom(leader)
	if from > m.now {
		return from
	}

	connected, timely := 0, 0
	for i, p := range m.peers {
		if i == m.self || p.up {
			connected++
		}
		if lagsFrom(i) > m.now {
			timely++
		}
	}
	if timely >= m.quorum || (!m.peers[leader].up && connected >= m.quorum) {
		return from
	}
	return protocols.Never
}
