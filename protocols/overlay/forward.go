package overlay

import (
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// windowSize is the number of frames of a source that may overtake one before it counts as a repetition. 8 KiB for each
// source, 1 MiB for 128.
const windowSize = 1 << 16

// Step takes a frame that a neighbour handed over, and owns it from now on.
//
// The order of the checks matters. What is cheap comes before the signature. Nothing
// is remembered, and nobody but the neighbour is charged, before the signature is
// verified: else a forger could use up the numbers, or the budget, of another.
func (m *Machine) Step(now protocols.Time, from protocols.NodeID, raw []byte) Effects {
	m.now = now
	var e Effects
	at, ok := m.index[from]
	if !ok || at == m.self {
		e.Blame(from, FaultNotMember, "")
		return e
	}
	n := &m.neighbours[at]
	if now < n.muted || !n.bucket.Take(now, int64(len(raw))) {
		m.stats.OverBudget++
		return e
	}
	f, err := decode(raw)
	switch {
	case err != nil:
		e.Blame(from, FaultMalformed, err.Error())
		return e
	case f.epoch != m.cfg.Epoch || f.roster != m.roster:
		// Not the neighbour's fault: rosters change, and not everywhere at once.
		m.stats.OtherContext++
		return e
	case m.nobody(f.src) || f.dst != everybody && m.nobody(f.dst) || slices.ContainsFunc(f.route, m.nobody):
		e.Blame(from, FaultMisrouted, "")
		return e
	case f.src == m.self:
		m.ownEcho(now, at, f, raw, &e)
		return e
	}
	next := -1 // our place on the route, plus one
	if f.kind == kindRouted {
		// The neighbour must be the one before us: else a stranger to the route could
		// have us spend the numbers of its frames where they do not belong.
		i := slices.Index(f.route, m.self)
		if i < 1 || f.route[i-1] != at {
			e.Blame(from, FaultMisrouted, "")
			return e
		}
		next = i + 1
	}
	s := &m.sources[f.src]
	if f.boot < s.boot || f.boot == s.boot && !s.window.Fresh(f.seq) {
		m.stats.Repeated++
		if f.boot < s.boot && f.src == at {
			m.remind(now, at)
			m.drain(now, &e)
		}
		return e
	}
	if !m.worthChecking(now, n, s, &f, len(raw)) {
		return e
	}
	if !verify(m.members[f.src].Identity[:], raw) {
		m.strike(now, at, &e)
		return e
	}
	if f.boot > s.boot {
		s.boot, s.window = f.boot, protocols.NewWindow(windowSize)
	}
	s.window.Mark(f.seq)
	if f.kind != kindLinkState && !s.pay(now, f.seq, int64(len(raw))) {
		m.stats.OverBudget++
		return e
	}
	switch {
	case f.kind == kindLinkState: // has a budget of its own
		m.hear(now, news{f, raw, at}, &e)
	case f.dst == m.self:
		if p := &m.paths[f.src]; f.kind == kindRouted {
			p.heard, p.heardAt = slices.Clone(f.route), now
			slices.Reverse(p.heard)
		} else {
			p.floodedAt = now
		}
		m.stats.Delivered++
		e.Out = append(e.Out, Delivered{From: m.members[f.src].ID, Body: f.body})
	case f.kind == kindFlood:
		m.stats.Forwarded++
		m.enqueue(f.src, raw, m.upBut(at)...)
	default:
		m.stats.Forwarded++
		m.enqueue(f.src, raw, f.route[next])
	}
	m.drain(now, &e)
	m.tellReach(&e)
	return e
}

// nobody reports whether a position lies beyond the roster.
func (m *Machine) nobody(at uint16) bool { return int(at) >= len(m.members) }

// worthChecking reports whether a frame may count if its source signed it. Checking that takes
// longest, and a member can send genuine frames without end.
func (m *Machine) worthChecking(now protocols.Time, n *neighbour, s *source, f *frame, size int) bool {
	if f.kind == kindLinkState && f.boot == s.linkBoot && f.seq <= s.linkSeq {
		m.stats.Repeated++
		return false
	}
	budget := s.bucket // a copy: the source is not charged yet
	affordable := budget.Left(now) >= int64(size)
	if f.kind == kindLinkState {
		affordable = n.links.Take(now, 1)
	}
	if !affordable {
		m.stats.OverBudget++
		return false
	}
	m.stats.Checked++
	return true
}

// Roster returns the first bytes of the Config.Context that a frame belongs to, for callers with machines for several;
// nil if the frame is too short.
func Roster(raw []byte) []byte {
	const at = 1 + 1 + 4
	if len(raw) < at+rosterSize {
		return nil
	}
	return raw[at : at+rosterSize]
}

// ownEcho looks at a frame that says it is ours: most often our own flood that comes
// back. If it is later than anything this member remembers to have sent, its records
// are of before that.
func (m *Machine) ownEcho(now protocols.Time, at uint16, f frame, raw []byte, e *Effects) {
	if f.boot < m.boot || f.boot == m.boot && f.seq <= m.seq || f.boot == maxSeq-1 {
		m.stats.Repeated++
		return
	}
	if !verify(m.members[m.self].Identity[:], raw) {
		m.strike(now, at, e)
		return
	}
	m.setBoot(f.boot+1, e)
	m.linkDue = now // our old link state shadows what we say until we say it as the new boot
	e.Out = append(e.Out, Rebooted{Boot: m.boot})
}

// strike notes a bad signature. Verification is what a neighbour can make us work with,
// so one that hands over a few is not listened to for a while.
func (m *Machine) strike(now protocols.Time, neighbour uint16, e *Effects) {
	m.stats.BadSignatures++
	e.Blame(m.members[neighbour].ID, FaultSignature, "")
	n := &m.neighbours[neighbour]
	if n.strikes++; n.strikes >= strikes {
		n.strikes, n.muted = 0, now+muteFor
	}
}
