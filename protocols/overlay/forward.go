package overlay

import (
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// windowSize is the number of later frames of a source that may overtake a frame before that frame is treated as a
// replay. The window grows to 8 KiB for each source, or 1 MiB for 128 sources.
const windowSize = 1 << 16

// Step processes a frame from a neighbour, and takes ownership of raw.
//
// The order of the checks matters. The cheap checks come before the signature check. Until the signature is verified,
// nothing is remembered and only the neighbour is charged. In any other order, a forger could use up another member's
// sequence numbers or budget.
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
	case f.roster != m.roster:
		// This is not a fault, because members do not all switch to a new roster at the same time.
		return e
	case m.outOfRange(f.src) || f.dst != everybody && m.outOfRange(f.dst) || slices.ContainsFunc(f.route, m.outOfRange):
		e.Blame(from, FaultMisrouted, "")
		return e
	case f.src == m.self:
		m.handleOwnFrame(now, at, f, raw, &e)
		return e
	}
	next := -1 // the position on the route that follows this member
	if f.kind == kindRouted {
		// The neighbour must be the previous hop. Without this check, a member off the route could deliver the frame
		// first, and the copy that follows the route would be dropped as a replay.
		i := slices.Index(f.route, m.self)
		if i < 1 || f.route[i-1] != at {
			e.Blame(from, FaultMisrouted, "")
			return e
		}
		next = i + 1
	}
	s := &m.sources[f.src]
	if f.incarnation < s.incarnation || (f.incarnation == s.incarnation && !s.window.Fresh(f.seq)) {
		if f.incarnation < s.incarnation {
			m.remind(now, at, f.src, &e)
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
	if f.incarnation > s.incarnation {
		s.incarnation, s.window = f.incarnation, protocols.NewWindow(windowSize)
	}
	s.window.Mark(f.seq)
	if f.kind != kindLinkState {
		s.bucket.Spend(now, int64(len(raw)))
	}
	m.stats.Accepted++
	switch isShort := f.kind == kindShortFlood || f.kind == kindShortReply; {
	case f.kind == kindLinkState: // link states have their own budget
		m.handleLinkState(now, receivedLinkState{f, raw, at}, &e)
	case f.dst == m.self:
		switch p := &m.paths[f.src]; f.kind {
		case kindRouted:
			p.reverse, p.reverseAt = slices.Clone(f.route), now
			slices.Reverse(p.reverse)
		case kindShortFlood:
			p.floodedAt = now
		case kindFlood:
			p.floodedAt, p.fullyAt = now, now
		}
		e.Out = append(e.Out, Delivered{From: m.members[f.src].ID, Body: f.body})
	case isShort && m.neighbours[f.dst].up:
		// This member's own link completes every honest path that leads here, so no other neighbour needs a copy.
		m.stats.Forwarded++
		m.send(&e, raw, f.dst)
	case isShort: // the source's neighbours have the frame from the source
		m.stats.Forwarded++
		m.send(&e, raw, slices.DeleteFunc(m.upExcept(at), s.claims)...)
	case f.kind != kindRouted:
		m.stats.Forwarded++
		m.send(&e, raw, m.upExcept(at)...)
	default:
		m.stats.Forwarded++
		m.send(&e, raw, f.route[next])
	}
	m.reportReach(&e)
	return e
}

// Owns reports whether a frame names this machine's roster, and comes from a member of it. It verifies nothing.
func (m *Machine) Owns(from protocols.NodeID, raw []byte) bool {
	_, isMember := m.index[from]
	f, err := decode(raw)
	return isMember && err == nil && f.roster == m.roster
}

// ClaimedSource returns the member that a frame names as its source, if any. It verifies nothing.
func (m *Machine) ClaimedSource(raw []byte) (protocols.NodeID, bool) {
	f, err := decode(raw)
	if err != nil || m.outOfRange(f.src) {
		return "", false
	}
	return m.members[f.src].ID, true
}

// SourceIndex returns the position in the roster that a frame names as its source, or protocols.MaxRoster if no roster
// can accept the frame. It verifies nothing.
func SourceIndex(raw []byte) int {
	f, err := decode(raw)
	if err != nil {
		return protocols.MaxRoster
	}
	return min(int(f.src), protocols.MaxRoster)
}

// outOfRange reports whether a position lies beyond the roster.
func (m *Machine) outOfRange(at uint16) bool { return int(at) >= len(m.members) }

// worthChecking reports whether a frame would be used if its signature is valid. Verification is the most expensive
// step, and a member can send an unlimited number of validly signed frames.
func (m *Machine) worthChecking(now protocols.Time, n *neighbour, s *source, f *frame, size int) bool {
	if f.kind == kindLinkState && f.incarnation == s.linkIncarnation && f.seq <= s.linkSeq {
		return false
	}
	affordable := s.canAfford(now, f, size)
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

// handleOwnFrame handles a frame whose source is this member. Usually it is this member's own flood coming back. If the
// frame is newer than any frame that this member remembers sending, the member was restored from old records, and it
// moves to a later incarnation.
func (m *Machine) handleOwnFrame(now protocols.Time, at uint16, f frame, raw []byte, e *Effects) {
	if f.incarnation < m.incarnation || f.incarnation == m.incarnation && f.seq <= m.seq || f.incarnation == maxSeq-1 {
		return
	}
	if !verify(m.members[m.self].Identity[:], raw) {
		m.strike(now, at, e)
		return
	}
	m.setIncarnation(f.incarnation+1, e)
	m.linkDue = now // peers keep the old link state until the new incarnation sends one
	e.Out = append(e.Out, IncarnationRaised{Incarnation: m.incarnation})
}

// strike records a bad signature. A neighbour that sends several is ignored for a while, because each verification
// costs CPU time.
func (m *Machine) strike(now protocols.Time, neighbour uint16, e *Effects) {
	m.stats.BadSignatures++
	e.Blame(m.members[neighbour].ID, FaultSignature, "")
	n := &m.neighbours[neighbour]
	n.strikes++
	if n.strikes >= strikes {
		n.strikes, n.muted = 0, now+muteFor
	}
}
