package reach

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
)

// The number of slots that a node keeps filled. Public relays come and go without notice, so nodes on the public
// network have an extra one.
const (
	wantedSlots       = 2
	wantedPublicSlots = 3
)

// slotTag protects the connections to relays where this node has a reservation.
const slotTag = "frostfed/relay"

// A slot holds one of the reservations that this node announces. Each slot has its own goroutine, and on the public
// network its own sources of relays, so that one source can neither fill nor delay the others.
//
// A slot only gives up a reservation once it has a better one. Otherwise, anyone who could make a probe fail, or make
// members unreachable for a while, could leave this node without relays.
type slot struct {
	index int
	wake  signal // something changed that may affect the slot's need

	// These are guarded by Manager.mu, and only written by the slot's goroutine.
	held     *reservation // may be nil
	source   source       // where held's relay came from
	trying   peer.ID      // the candidate that's being tried; empty between attempts
	subnet   netip.Prefix // the subnet of that candidate, or else of held's relay
	searched time.Time    // when the last search ended

	isSuspect bool // guarded by Manager.mu; set by NoteIsolation, and cleared by the next search
}

// newSlots returns the slots for a node. Only the operator can declare that it doesn't need any. AutoNAT's result
// doesn't count, because the peers that report it can lie.
func newSlots(cfg Config) []*slot {
	count := wantedSlots
	switch {
	case cfg.Public:
		count = 0
	case cfg.PublicRelays:
		count = wantedPublicSlots
	}

	slots := make([]*slot, count)
	for i := range slots {
		slots[i] = &slot{index: i, wake: make(signal, 1), source: anyPeer}
	}
	return slots
}

// A need is a reason to look for another relay.
type need int

const (
	satisfied    need = iota
	needsOwn          // the relay works, but no slot has one from this slot's sources
	needsAnother      // the relay passes its probes, but may not be letting members through
	needsAny          // there's no relay that works
)

// needOf returns why a slot should look for another relay. own lists the slot's sources.
func (m *Manager) needOf(s *slot, own []source) need {
	avoided := m.failedRelays()
	isSeedDown := s.source >= 0 && !slices.Contains(m.cfg.Seeds(), int(s.source))

	m.mu.Lock()
	defer m.mu.Unlock()
	if s.held.state() != working {
		return needsAny
	}

	// Keep one relay from a seed node that's down. The remaining sources may all be lying, and would get every slot.
	hasSameSource := func(o *slot) bool { return o.held.state() == working && o.source == s.source }
	if isSeedDown && slices.IndexFunc(m.slots, hasSameSource) == s.index {
		return satisfied
	}

	isFaultless := func(o *slot) bool { return o.held.state() == working && !avoided[o.held.relay] }
	if s.isSuspect || !slices.ContainsFunc(m.slots, isFaultless) {
		return needsAnother
	}

	// The relay may stay if another slot has one from these sources. That way, it isn't given up just because a
	// source has come or gone, which changes how they're dealt out.
	isFromOwn := func(o *slot) bool { return o.held.state() == working && slices.Contains(own, o.source) }
	if len(own) > 0 && !slices.ContainsFunc(m.slots, isFromOwn) {
		return needsOwn
	}
	return satisfied
}

// keepFilled looks for a relay whenever a slot needs one, until ctx is canceled. The pause between searches is half as
// long as the need has lasted, within limits.
func (m *Manager) keepFilled(ctx context.Context, s *slot) {
	var (
		need  need
		own   []source
		began time.Time // when need or own last changed
	)
	for {
		newOwn := m.sourcesOf(s)
		newNeed := m.needOf(s, newOwn)
		if newNeed != need || !slices.Equal(newOwn, own) {
			need = newNeed
			own = newOwn
			began = time.Now()
		}

		longest := m.cfg.Timing.Avoid
		if need == needsAny {
			longest = m.cfg.Timing.MaxRedial
		}
		next := s.searched.Add(min(max(s.searched.Sub(began)/2, m.cfg.Timing.Dial/2), longest))
		if need != satisfied && !time.Now().Before(next) && m.search(ctx, s, need, own) {
			m.mu.Lock()
			s.searched = time.Now()
			s.isSuspect = false
			m.mu.Unlock()
			s.wake.send() // the need may have changed
		}

		if !time.Now().Before(next) || need == satisfied {
			next = time.Now().Add(longest)
		}
		if !s.wake.await(ctx, next) {
			return
		}
	}
}

// search tries relays until one works, and puts it in the slot. It returns false if there was nothing to try.
func (m *Manager) search(ctx context.Context, s *slot, need need, own []source) (hasTried bool) {
	// Sources that share a slot take turns, or the first would always supply its own replacement.
	next := slices.Index(own, s.source) + 1
	sources := slices.Concat(own[next:], own[:next])

	// A working relay from the slot's own sources is never exchanged for an arbitrary peer, which any source could have
	// introduced.
	if need == needsAny || (need == needsAnother && !slices.Contains(own, s.source)) {
		sources = append(sources, anyPeer)
	}

	for _, from := range sources {
		for _, relay := range m.shortlist(s, m.candidatesFrom(ctx, from), need) {
			hasTried = true
			isFilled := m.try(ctx, s, relay, from)
			if isFilled || !slices.Equal(m.sourcesOf(s), own) { // don't let slow relays keep a new source waiting
				return true
			}
		}
	}
	return hasTried || len(own) > 0
}

// try makes a reservation on a relay, and puts it in the slot if it's better than what the slot holds. It reports
// whether the reservation works.
//
// A reservation that fails its probe is better than none, since some relays may only refuse a peer's circuit to itself.
func (m *Manager) try(ctx context.Context, s *slot, relay peer.AddrInfo, from source) bool {
	if ctx.Err() != nil || !m.claim(s, relay) {
		return false
	}
	r := m.awaitVerdict(ctx, relay)

	m.mu.Lock()
	defer m.mu.Unlock()
	defer m.changed.send()
	state := r.state()
	if state == working || (state == failing && s.held.state() == refused) {
		s.held = r
		s.source = from
	}
	s.trying = ""
	s.subnet = netip.Prefix{}
	if s.held.state() != refused {
		s.subnet = m.subnetOf(peer.AddrInfo{ID: s.held.relay})
	}
	return state == working
}

// claim notes that a slot is trying a relay. It returns false if a slot has already claimed that relay.
func (m *Manager) claim(s *slot, relay peer.AddrInfo) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isClaimed(relay.ID) {
		return false
	}
	s.trying = relay.ID
	s.subnet = m.subnetOf(relay)
	return true
}

// isClaimed reports whether a slot holds a reservation on a relay or is trying it. The caller must hold m.mu.
func (m *Manager) isClaimed(relay peer.ID) bool {
	r := m.reservations[relay]
	return slices.ContainsFunc(m.slots, func(s *slot) bool { return s.trying == relay || (r != nil && s.held == r) })
}

// awaitVerdict connects to a relay and returns its reservation once that has been probed. The result may be nil.
func (m *Manager) awaitVerdict(ctx context.Context, relay peer.AddrInfo) *reservation {
	if m.Dial(ctx, relay) != nil || !m.OffersRelay(relay.ID) {
		return nil
	}

	m.mu.Lock()
	r := m.reserve(ctx, relay.ID)
	m.mu.Unlock()
	if r != nil {
		<-r.decided
	}
	return r
}

// NoteIsolation tells the Manager that this node lacks a quorum, and has just failed to dial a member that's been
// absent for the given time. The Manager then probes its reservations again. On the public network, it also replaces
// the ones that no member is using, because a relay can pass every probe and still turn members away. This happens less
// often as the absence grows, since the members may simply be down.
func (m *Manager) NoteIsolation(absent time.Duration) {
	maxAge := min(max(absent/4, m.cfg.Timing.MaxRedial), m.cfg.Timing.Avoid)
	if absent < maxAge {
		return
	}
	inUse := m.relaysInUse()

	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.reservations {
		if r.state() == working && time.Since(r.probed) >= maxAge {
			r.probed = time.Now()
			r.wake.send()
		}
	}
	for _, s := range m.slots {
		isIdle := s.held.state() == working && !inUse[s.held.relay]
		if m.cfg.PublicRelays && isIdle && time.Since(s.searched) >= maxAge {
			s.isSuspect = true
			s.wake.send()
		}
	}
}

// relaysInUse returns the relays of the current connections to members.
func (m *Manager) relaysInUse() map[peer.ID]bool {
	inUse := make(map[peer.ID]bool)
	for _, id := range m.cfg.Relays() {
		if _, relay, _ := m.Path(id); relay != "" && m.cfg.IsMember(id) {
			inUse[relay] = true
		}
	}
	return inUse
}

// Slots returns the relays in this node's slots, including any that failed their last probe.
func (m *Manager) Slots() []peer.ID {
	m.mu.Lock()
	defer m.mu.Unlock()
	var relays []peer.ID
	for _, s := range m.slots {
		if s.held.state() != refused {
			relays = append(relays, s.held.relay)
		}
	}
	return relays
}

// HasSlot reports whether a relay is among [Manager.Slots].
func (m *Manager) HasSlot(relay peer.ID) bool { return slices.Contains(m.Slots(), relay) }
