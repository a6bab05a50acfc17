package overlay

import (
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// Times in milliseconds.
const (
	// A link state is repeated after linkStateMin, and the interval then doubles up to linkStateRefresh, as in Trickle
	// (RFC 6206). This repairs lost updates quickly while keeping an idle federation almost silent.
	linkStateMin     = 5_000
	linkStateRefresh = 5 * 60_000
	// linkStateExpiry is how long we remember a silent member's links. It's measured from when its last link state
	// arrived, so it doesn't depend on the member's clock.
	linkStateExpiry = 15 * 60_000
)

// neighbor is the state of the direct link to one member, which may be down.
type neighbor struct {
	// Set by Link.
	up   bool
	cost uint8

	bucket     protocols.Bucket // rate limit on bytes from the neighbor
	links      protocols.Bucket // rate limit on the link states it forwards
	strikes    int              // bad signatures since it was last muted
	mutedUntil protocols.Time   // its frames are ignored until then

	syncDue  bool           // whether syncLinkStates has work to do
	syncAt   protocols.Time // earliest time for the next sync
	resynced bool           // whether Resync has been called; only the first call bypasses syncAt

	remindAt map[uint16]protocols.Time // when returnNewestLinkState may send again, by source
}

// source tracks the frames originated by one member.
type source struct {
	// Step updates these fields, but only for frames with a valid signature.
	incarnation uint64           // latest incarnation seen
	window      protocols.Window // sequence numbers seen in that incarnation
	bucket      protocols.Bucket // rate limit on bytes, excluding link states

	linkIncarnation, linkSeq uint64             // ID of the latest link state received
	pendingLinks             *receivedLinkState // that link state, while it's waiting for linkTokens
	links                    []link             // links claimed in linkFrame, sorted by member
	linkFrame                []byte             // signed link state currently in effect, or nil
	newest                   []byte             // most recent linkFrame, kept even after it expires
	linkAt                   protocols.Time     // when linkFrame was applied
	linkTokens               protocols.Bucket   // refills at one token per ms; a link state costs linkStateEvery
}

// A receivedLinkState is a link state frame along with the neighbor that sent it.
type receivedLinkState struct {
	frame
	raw  []byte
	from uint16
}

// Special round-trip times for links that go through a relay. costOf maps them to the two highest costs.
const (
	Relayed protocols.Time = 4 << relayedCost // routes without relayed links are preferred
	Avoided protocols.Time = 4 << maxCost     // only used for floods, or when there's no other route
)

// Link must be called when a neighbor connects or disconnects, and when its round-trip time changes. rtt is in
// milliseconds, or is one of 0 (unknown), [Relayed] and [Avoided]. The caller must have authenticated the neighbor.
// Peers that aren't in the roster are ignored.
func (m *Machine) Link(now protocols.Time, id protocols.NodeID, up bool, rtt protocols.Time) Effects {
	var e Effects
	at, ok := m.index[id]
	if !ok || at == m.self {
		return e
	}

	n := &m.neighbors[at]
	cost := costOf(rtt)
	if rtt == 0 && n.up && n.cost < relayedCost {
		cost = n.cost // an earlier measurement is better than none
	}
	if n.up == up && (!up || isSimilarCost(n.cost, cost)) {
		return e
	}

	// Announce the change as soon as possible if the link went up or down, or involves a relay. A new round-trip time
	// can wait for the next regular link state: round-trip times vary with load, and extra link states would add to it.
	if n.up != up || max(n.cost, cost) >= relayedCost {
		earliest := max(now, m.linkSent+linkStateMin)
		m.linkDue = min(m.linkDue, earliest)
		m.linkWait = linkStateMin
	}

	if !n.up {
		n.syncDue = true
	}
	n.up = up
	n.cost = cost
	m.syncLinkStates(now, at, &e)

	m.now = now
	m.version++
	m.ownVersion++
	m.reportReach(&e)
	return e
}

// Resync must be called when a neighbor has lost or dropped its link states, so that Tick resends them. The first call
// for a neighbor takes effect immediately. After that, resends are limited to one every 5 seconds, because the neighbor
// can trigger these calls.
func (m *Machine) Resync(id protocols.NodeID) {
	at, ok := m.index[id]
	if !ok {
		return
	}

	n := &m.neighbors[at]
	n.syncDue = true
	if !n.resynced {
		n.resynced = true
		n.syncAt = m.now
	}
}

// syncLinkStates sends a newly connected neighbor the link states it won't get directly from their sources. It also
// sends ours, and the neighbor's own, which is how the neighbor finds out if its records are stale. A neighbor that
// keeps reconnecting is synced at most once per linkStateMin.
func (m *Machine) syncLinkStates(now protocols.Time, to uint16, e *Effects) {
	n := &m.neighbors[to]
	if !n.up || !n.syncDue || now < n.syncAt {
		return
	}

	n.syncDue = false
	n.syncAt = now + linkStateMin
	for i := range m.sources {
		if s := &m.sources[i]; s.linkFrame != nil && !s.claims(to) {
			m.send(e, s.linkFrame, to)
		}
	}
}

// returnNewestLinkState sends src's latest link state to a neighbor that gave us a frame from an earlier incarnation of
// src. That way the link state makes its way back to a source with stale records, even if the source's own neighbors
// have forgotten it.
func (m *Machine) returnNewestLinkState(now protocols.Time, to, src uint16, e *Effects) {
	n := &m.neighbors[to]
	s := &m.sources[src]
	if n.up && s.newest != nil && now >= n.remindAt[src] {
		n.remindAt[src] = now + linkStateMin
		m.send(e, s.newest, to)
	}
}

// isSimilarCost reports whether two costs differ by at most one. We ignore such changes so that a round-trip time on
// the boundary between two costs doesn't cause constant updates. Costs for relayed links aren't measured, so they must
// match exactly.
func isSimilarCost(a, b uint8) bool {
	low, high := min(a, b), max(a, b)
	return low == high || (high-low == 1 && high < relayedCost)
}

// links returns those of our own links that are up.
func (m *Machine) links() []link {
	var out []link
	for i, n := range m.neighbors {
		if n.up {
			out = append(out, link{uint16(i), n.cost})
		}
	}
	return out
}

// floodLinks floods this member's link state.
func (m *Machine) floodLinks(now protocols.Time, e *Effects) {
	m.linkSent = now
	m.linkDue = now + m.linkWait
	m.linkWait = min(2*m.linkWait, linkStateRefresh)

	raw := m.sign(frame{kind: kindLinkState, dst: allMembers, body: encodeLinks(m.links())})
	m.sources[m.self].linkFrame = raw
	m.send(e, raw, m.upExcept(m.self)...)
}

// upExcept returns all connected neighbors other than excluded.
func (m *Machine) upExcept(excluded uint16) []uint16 {
	var out []uint16
	for i, n := range m.neighbors {
		if n.up && uint16(i) != excluded {
			out = append(out, uint16(i))
		}
	}
	return out
}

// handleLinkState processes a link state with a verified signature. Step has already dropped frames from earlier
// incarnations.
//
// Outdated link states aren't charged to their source. Otherwise an attacker could drain the source's budget by
// replaying old ones after we restart.
func (m *Machine) handleLinkState(now protocols.Time, state receivedLinkState, e *Effects) {
	s := &m.sources[state.src]
	if state.incarnation == s.linkIncarnation && state.seq <= s.linkSeq {
		return
	}

	if s.pendingLinks != nil {
		m.stats.OverBudget++ // the pending link state is being replaced before it was applied
	}
	s.linkIncarnation = state.incarnation
	s.linkSeq = state.seq
	s.pendingLinks = &state
	m.applyLinkState(now, state.src, e)
}

// applyLinkState applies and forwards src's pending link state, if its budget allows.
func (m *Machine) applyLinkState(now protocols.Time, src uint16, e *Effects) {
	s := &m.sources[src]
	state := s.pendingLinks
	if state == nil {
		return
	}
	if !s.linkTokens.Take(now, linkStateEvery) {
		return
	}
	s.pendingLinks = nil

	links, err := decodeLinks(state.body, src, len(m.members))
	if err != nil {
		e.Blame(m.members[src].ID, FaultLinkState, err.Error())
		return
	}

	if !slices.Equal(s.links, links) {
		m.version++
	}
	s.links = links
	s.linkFrame = state.raw
	s.newest = state.raw
	s.linkAt = now

	// Skip the source's neighbors, since an honest source has already sent them its link state. Sending it again would
	// cost n³ frames in a full mesh instead of n². A faulty source can give members inconsistent views of its links
	// either way.
	hops := slices.DeleteFunc(m.upExcept(state.from), s.claims)
	m.send(e, state.raw, hops...)
}

// claims reports whether the source's link state lists a link to member, not counting Avoided links.
func (s *source) claims(member uint16) bool {
	return slices.ContainsFunc(s.links, func(l link) bool { return l.to == member && l.cost < maxCost })
}

// expire forgets the links of members whose link state has expired.
func (m *Machine) expire(now protocols.Time) {
	for i := range m.sources {
		s := &m.sources[i]
		if uint16(i) != m.self && s.linkFrame != nil && now >= s.linkAt+linkStateExpiry {
			s.links, s.linkFrame = nil, nil
			m.version++
		}
	}
}

// reportReach emits a Reach event for each member whose reachability has changed. It's called at the end of every step
// that could change the graph.
func (m *Machine) reportReach(e *Effects) {
	if m.reachedVersion == m.version {
		return
	}

	before := m.reached
	m.reached = m.reach()
	m.reachedVersion = m.version
	for i, up := range m.reached {
		if up != before[i] {
			e.Out = append(e.Out, Reach{m.members[i].ID, up})
		}
	}
}
