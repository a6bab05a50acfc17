package sign

import (
	"cmp"

	"github.com/frostfed/frostfed/protocols"
)

// No time-out of this package ends a session or excludes a member. A time-out starts more work beside the work that is
// under way, so a time-out that is too short wastes nonces and cannot prevent a signature.

// itemsPerMillisecond gives a large request more time, because its signers compute for longer than messages travel.
const itemsPerMillisecond = 4

// queuesPerTrip counts the queues of jobs that an exchange passes: the coordinator's and a signer's.
const queuesPerTrip = 2

// tripsPerTurn is enough for a coordinator's first session to fail and a second session to succeed.
const tripsPerTurn = 4

// maxBacklog is a minute. A job that takes longer rather shows that the member was frozen, or that its disk hung.
const maxBacklog protocols.Time = 60_000

// noteBacklog extends the time-outs of all open batches by the time that jobs take at present. The estimates lack that
// time, because a member acknowledges a message before its job runs. All members have about the same work, so without
// this an overload would make them all coordinate.
func (m *Machine) noteBacklog() {
	if len(m.jobs) == 0 {
		return
	}
	age := min(m.now-m.jobs[0].since, maxBacklog)
	for _, b := range m.open {
		if age > b.backlog {
			b.next += tripsPerTurn * queuesPerTrip * (age - b.backlog)
			b.backlog = age
		}
	}
}

// isOverloaded reports whether jobs take longer than messages. Work in advance then costs more time than it saves.
func (m *Machine) isOverloaded(b *batch) bool { return b.backlog > 0 && b.backlog > m.pace(b).Bound }

// pace returns the estimated round-trip times between this member and as many members as b's key needs.
func (m *Machine) pace(b *batch) protocols.Pace {
	return m.cfg.Estimate.PaceOf(b.key.T(), m.cfg.Self, m.cfg.Members)
}

// roundTrip returns a time that an exchange between a coordinator and its signers rarely exceeds.
func (m *Machine) roundTrip(b *batch) protocols.Time {
	return m.pace(b).Bound + queuesPerTrip*b.backlog + protocols.Time(len(b.items)/itemsPerMillisecond)
}

// sessionTime returns how long a coordinator lets a session run alone before it opens another session, and how long it
// waits for other signers before it asks a member that it does not trust.
func (m *Machine) sessionTime(b *batch) protocols.Time { return cmp.Or(m.patience, m.roundTrip(b)) }

// turnTime returns how long a signer waits for a coordinator before it also turns to the next coordinator.
func (m *Machine) turnTime(b *batch) protocols.Time {
	return cmp.Or(m.delta, tripsPerTurn*m.roundTrip(b))
}

// lags reports whether a participant answers so much later than a quorum that another coordinator would be faster. If
// no quorum answers in time, this member is probably overloaded itself, and more coordinators would add to the load.
func (m *Machine) lags(b *batch, signerID int) bool {
	pace := m.pace(b)
	lags := func(member int) bool { return member != m.self && pace.LagsFrom(m.peers[member].id) <= m.now }
	return lags(b.key.members[signerID]) && protocols.Count(b.key.members, lags) <= b.key.N()-b.key.T()
}
