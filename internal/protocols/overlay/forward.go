package overlay

import (
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// windowSize is how many of a source's later frames may overtake a frame before it's treated as a replay. The replay
// window grows to 8 KiB per source, or 1 MiB for 128 sources.
const windowSize = 1 << 16

// Step processes a frame from a neighbor and takes ownership of raw.
//
// The order of the checks matters. Cheap checks come before signature verification, and until the signature has been
// verified, nothing is recorded and only the neighbor is charged. Otherwise a forger could use up another member's
// sequence numbers or budget.
func (m *Machine) Step(now protocols.Time, from protocols.NodeID, raw []byte) Effects {
	m.now = now
	var e Effects

	at, ok := m.index[from]
	if !ok || at == m.self {
		e.Blame(from, FaultNotMember, "")
		return e
	}
	n := &m.neighbors[at]
	if !n.admit(now, len(raw)) {
		m.stats.OverBudget++
		return e
	}

	f, err := decode(raw)
	if err != nil {
		e.Blame(from, FaultMalformed, err.Error())
		return e
	}
	if f.roster != m.roster {
		// This isn't a fault, since members don't all switch to a new roster at the same time.
		return e
	}
	if !m.hasValidIndexes(&f) {
		e.Blame(from, FaultMisrouted, "")
		return e
	}
	if f.src == m.self {
		m.handleOwnFrame(now, at, f, raw, &e)
		return e
	}
	if f.isRouted() {
		// The neighbor must be the previous hop. Otherwise a member that isn't on the route could get the frame to us
		// first, and the copy following the route would be dropped as a replay.
		i := slices.Index(f.route, m.self)
		if i < 1 || f.route[i-1] != at {
			e.Blame(from, FaultMisrouted, "")
			return e
		}
	}

	s := &m.sources[f.src]
	if f.incarnation < s.incarnation {
		m.returnNewestLinkState(now, at, f.src, &e)
		return e
	}
	if f.incarnation == s.incarnation && !s.window.Fresh(f.seq) {
		return e // a replay, or another copy of a flood
	}

	if !m.admitToVerification(now, n, s, &f, len(raw)) {
		return e
	}
	if !verify(m.members[f.src].Identity[:], raw) {
		m.strike(now, at, &e)
		return e
	}

	if f.incarnation > s.incarnation {
		s.incarnation = f.incarnation
		s.window = protocols.NewWindow(windowSize)
	}
	s.window.Mark(f.seq)
	if f.kind != kindLinkState { // link states have their own budget
		s.bucket.Spend(now, int64(len(raw)))
	}
	m.stats.Accepted++

	switch {
	case f.kind == kindLinkState:
		m.handleLinkState(now, receivedLinkState{frame: f, raw: raw, from: at}, &e)
	case f.dst == m.self && (f.kind == kindRoutedSalvage || f.kind == kindFloodSalvage):
		m.deliverSalvage(now, &f, &e)
	case f.dst == m.self:
		m.deliver(now, &f, &e)
	default:
		m.forward(at, &f, raw, &e)
	}
	m.reportReach(&e)
	return e
}

// admit charges the neighbor for a frame of the given size. It returns false if the neighbor is over budget or has been
// muted for sending bad signatures.
func (n *neighbor) admit(now protocols.Time, size int) bool {
	if now < n.mutedUntil {
		return false
	}
	return n.bucket.Take(now, int64(size))
}

// hasValidIndexes reports whether f's source, destination and hops are all valid roster indexes.
func (m *Machine) hasValidIndexes(f *frame) bool {
	if f.dst != allMembers && m.outOfRange(f.dst) {
		return false
	}
	return !m.outOfRange(f.src) && !slices.ContainsFunc(f.route, m.outOfRange)
}

// deliver emits the body of a verified frame addressed to this member. It also records how the frame got here, so that
// Originate can reply the same way. Flooded replies aren't recorded, because they must not trigger another flood.
func (m *Machine) deliver(now protocols.Time, f *frame, e *Effects) {
	p := &m.paths[f.src]
	switch f.kind {
	case kindRouted:
		p.reverse = slices.Clone(f.route)
		slices.Reverse(p.reverse)
		p.reverseAt = now
	case kindShortFlood:
		p.floodedAt = now
	case kindFlood:
		p.floodedAt, p.fullFloodAt = now, now
	}

	e.Out = append(e.Out, Delivered{From: m.members[f.src].ID, Body: f.body})
}

// forward passes on a verified frame addressed to another member. from is the neighbor we got it from.
func (m *Machine) forward(from uint16, f *frame, raw []byte, e *Effects) {
	m.stats.Forwarded++

	isShort := f.kind == kindShortFlood || f.kind == kindShortReply
	switch {
	case f.isRouted():
		// Step checked that we're on the route. Routes end at their destination, so there must be a next hop.
		next := slices.Index(f.route, m.self) + 1
		m.send(e, raw, f.route[next])
	case isShort && m.neighbors[f.dst].up:
		// Our link to the destination completes any honest path that led here, so other neighbors don't need a copy.
		m.send(e, raw, f.dst)
	case isShort:
		// Skip the source's neighbors, which got the frame directly.
		hops := slices.DeleteFunc(m.upExcept(from), m.sources[f.src].claims)
		m.send(e, raw, hops...)
	default: // a full flood
		m.send(e, raw, m.upExcept(from)...)
	}
}

// Owns reports whether a frame is for this machine's roster and was received from a member. The frame isn't verified.
func (m *Machine) Owns(from protocols.NodeID, raw []byte) bool {
	_, isMember := m.index[from]
	f, err := decode(raw)
	return isMember && err == nil && f.roster == m.roster
}

// ClaimedSource returns the member that a frame claims as its source, if any. The frame isn't verified.
func (m *Machine) ClaimedSource(raw []byte) (protocols.NodeID, bool) {
	f, err := decode(raw)
	if err != nil || m.outOfRange(f.src) {
		return "", false
	}
	return m.members[f.src].ID, true
}

// SourceIndex returns the roster index that a frame claims as its source, or protocols.MaxRoster if the frame isn't
// valid for any roster. The frame isn't verified.
func SourceIndex(raw []byte) int {
	f, err := decode(raw)
	if err != nil {
		return protocols.MaxRoster
	}
	return min(int(f.src), protocols.MaxRoster)
}

// outOfRange reports whether an index is past the end of the roster.
func (m *Machine) outOfRange(at uint16) bool { return int(at) >= len(m.members) }

// admitToVerification reports whether we'd use the frame if its signature turned out to be valid. We check this first
// because verification is the most expensive step, and a member can produce any number of validly signed frames.
//
// A link state is charged to the neighbor's link state budget. The source is never charged here.
func (m *Machine) admitToVerification(now protocols.Time, n *neighbor, s *source, f *frame, size int) bool {
	if f.kind == kindLinkState && f.incarnation == s.linkIncarnation && f.seq <= s.linkSeq {
		return false // we already have a newer link state
	}

	var affordable bool
	if f.kind == kindLinkState {
		affordable = n.links.Take(now, 1)
	} else {
		affordable = s.canAfford(now, f, size)
	}
	if !affordable {
		m.stats.OverBudget++
		return false
	}

	m.stats.Checked++
	return true
}

// handleOwnFrame handles a frame that has this member as its source. Usually it's just one of our own floods coming
// back. But if it's newer than anything we remember sending, we must have been restored from old records, so we skip
// ahead to a later incarnation.
func (m *Machine) handleOwnFrame(now protocols.Time, at uint16, f frame, raw []byte, e *Effects) {
	isKnown := f.incarnation < m.incarnation || (f.incarnation == m.incarnation && f.seq <= m.seq)
	if isKnown {
		return
	}
	if f.incarnation == maxSeq-1 {
		return // there's no valid incarnation after this one
	}

	if !verify(m.members[m.self].Identity[:], raw) {
		m.strike(now, at, e)
		return
	}

	m.setIncarnation(f.incarnation+1, e)
	m.linkDue = now // peers keep our old link state until the new incarnation replaces it
	e.Out = append(e.Out, IncarnationRaised{Incarnation: m.incarnation})
}

// strike records a bad signature. Each verification costs CPU time, so a neighbor that sends several bad signatures is
// muted for a while.
func (m *Machine) strike(now protocols.Time, neighbor uint16, e *Effects) {
	m.stats.BadSignatures++
	e.Blame(m.members[neighbor].ID, FaultSignature, "")

	n := &m.neighbors[neighbor]
	n.strikes++
	if n.strikes >= maxStrikes {
		n.strikes = 0
		n.mutedUntil = now + muteFor
	}
}
