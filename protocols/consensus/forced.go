package consensus

import (
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
)

// A member that the operator has forced to vote may have forgotten a precommit, with which faulty members hold a
// decision that they show to nobody. Another honest member is then locked on that entry, and sends its certificate to
// the leader of each round that it asks for (A5). So the member waits for its turn as leader, and inherits that lock
// (A11).

// ForceVoting records that the operator has made sure that no other process runs with this identity, and accepts the
// risk of forgotten votes. The member votes again after some rounds, unless the log has forked. The call does
// nothing unless a restore, a second process or a forgotten vote keeps the member from voting.
func (m *Machine) ForceVoting(now protocols.Time) Effects {
	m.noteInput(now)
	var out Effects
	g := m.guard
	if !g.restored && !g.copied && m.slot >= g.abstainBelow {
		// A repeated or mistaken call must neither make the member sit out rounds, nor excuse a later rollback (A10).
		return out
	}

	// Earlier rounds do not count, because the operators may only just have brought back the locked member.
	for i := range m.ballots[0] {
		m.ballots[0][i].lockReport = 0
	}
	m.guard = guard{forcedBelow: max(g.abstainBelow, g.forcedBelow, m.slot+1), forked: g.forked}
	m.saveGuard(&out)
	return out
}

// sitsOut reports whether forced voting keeps this member from voting in the present round.
func (m *Machine) sitsOut() bool {
	below := m.guard.forcedBelow
	if below == 0 || m.slot > below {
		return false
	}
	if m.slot == below {
		// The lost database may have been one decision ahead of all honest peers. Without them it cannot have left
		// round 0, but it may have prevoted there.
		return m.round == 0
	}

	// reported counts the peers that have reported their locks more than some rounds ago.
	reported := func(rounds int) int {
		return xslices.Count(m.ballots[0], func(b ballot) bool {
			return b.lockReport > 0 && int64(m.round)-int64(b.lockReport) > int64(rounds)
		})
	}
	n := len(m.peers)
	if reported(0) == n-1 && !m.isFetchingLock() {
		return false
	}

	// A missing peer may be faulty, so the wait must end. It may also have skipped this member's round before the two
	// were connected, so the wait lasts until the next such round has passed.
	return reported(n) < m.quorum-1
}

// breaksInheritedLock reports whether a prevote for x could contradict a precommit that this member has forgotten.
func (m *Machine) breaksInheritedLock(x *entry) bool {
	return m.slot < m.guard.forcedBelow && m.prepared != nil && m.prepared.hash != x.hash
}
