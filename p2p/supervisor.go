package p2p

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/p2p/internal/discovery"
	"github.com/frostfed/frostfed/p2p/internal/peers"
	"github.com/frostfed/frostfed/p2p/internal/reach"
)

// warnAfter is the number of consecutive failures after which a member is logged as unreachable, once per outage. The
// first few dials normally fail when all members restart together.
const warnAfter = 4

var errNoNeighbor = errors.New("the member is not among this node's configured neighbors")

// errClosedImmediately means that a dial succeeded but the peer closed the connection immediately, perhaps because it
// is at its limit. The peer is dialed again as if the dial had failed.
var errClosedImmediately = errors.New("the peer closed the connection immediately")

// A supervisor maintains the connection to one member. It dials while the member is disconnected and sends heartbeats
// while it's connected. It is the only source of the member's PeerUp, PeerDown, PeerRelayed and PeerClock events.
type supervisor struct {
	link       *link
	self       peer.ID
	isNeighbor bool // false if Config.Neighbors rules out connecting to the member

	// These are shared with the host and the other supervisors.
	finder            *discovery.Finder
	paths             *reach.Manager
	roster            *atomic.Pointer[linkSet]
	searches, guesses *dialThrottle
	timing            *timing
	log               *slog.Logger
	wg                *sync.WaitGroup
	post              func(context.Context, *link, Event) bool
	reportFault       func(ctx context.Context, l *link, kind, detail string)

	// The remaining fields don't need a lock. They belong to the goroutine that calls run, except that dialMember uses
	// away while runDial waits for it.
	away      absence
	pings     outbound // the heartbeat stream
	misses    int      // consecutive timeouts during which nothing arrived; see countMiss
	holePunch reach.HolePunchState
	clock     reportedClock
	relayed   bool // as last reported
}

func (h *Host) newSupervisor(l *link) *supervisor {
	return &supervisor{
		link:        l,
		self:        h.self,
		isNeighbor:  h.gate.admits(l.id),
		finder:      h.finder,
		paths:       h.paths,
		roster:      &h.roster,
		searches:    &h.searches,
		guesses:     &h.guesses,
		timing:      &h.timing,
		log:         h.log,
		wg:          &h.wg,
		post:        h.post,
		reportFault: h.reportFault,
		pings:       h.newOutbound(l, heartbeatID),
	}
}

// run supervises the link until ctx is canceled. The first dial happens after wait.
func (s *supervisor) run(ctx context.Context, wait time.Duration) {
	s.away = absence{since: time.Now()}
	connectedOrMoved := func() bool { return s.paths.Connected(s.link.id) || s.link.moved.Load() }
	failures := 0

	for s.pause(ctx, wait, connectedOrMoved) {
		moved := s.link.moved.Swap(false)
		switch {
		case s.paths.Connected(s.link.id):
			answered := s.heartbeat(ctx)
			if answered {
				failures = 0
				s.away = absence{since: time.Now()}
			}
			s.publishChanges(ctx)

		case !s.isNeighbor:
			s.link.noteError(errNoNeighbor)

		case !moved && !s.away.dialIsDue(time.Now(), *s.timing, s.roster.Load().hasQuorum()):
			wait = s.paths.Delay(failures)
			continue

		default:
			err := s.runDial(ctx, s.dialMember)
			if err == nil && s.paths.Connected(s.link.id) {
				wait = 0
				continue
			}
			if ctx.Err() == nil {
				s.noteFailedDial(cmp.Or(err, errClosedImmediately), failures+1)
			}
		}

		wait = s.paths.Delay(failures)
		failures++
	}
}

// noteFailedDial records why a dial failed. failures is the number of consecutive failures, including this one.
func (s *supervisor) noteFailedDial(err error, failures int) {
	s.link.noteError(err)
	if failures == warnAfter {
		s.log.Warn("member is unreachable", "member", s.link.id, "err", peers.Reason(err))
	}
	if !s.roster.Load().hasQuorum() { // members that each reach a quorum have an honest forwarder in common
		s.paths.NoteIsolation(time.Since(s.away.since))
	}
}

// pause waits until d has elapsed, or until the link changes and done returns true, publishing changes as they happen.
// It returns false if ctx is canceled.
func (s *supervisor) pause(ctx context.Context, d time.Duration, done func() bool) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	for {
		s.publishChanges(ctx)
		select {
		case <-timer.C:
			return true
		case <-s.link.changed:
			if done() {
				return true
			}
		case <-ctx.Done():
			return false
		}
	}
}

// publishChanges posts any pending PeerDown, PeerUp and PeerRelayed events. It must not be called concurrently, or
// PeerDown and PeerUp might not alternate.
func (s *supervisor) publishChanges(ctx context.Context) {
	down, up := s.link.takeChanges()
	if down {
		s.log.Info("member down", "member", s.link.id)
		s.post(ctx, s.link, PeerDown{ID: s.link.node})
	}
	if up {
		s.log.Info("member up", "member", s.link.id)
		s.finder.Refresh(s.link.id)
		s.post(ctx, s.link, PeerUp{ID: s.link.node})
	}

	wasRelayed := s.relayed
	if c, relay, _ := s.paths.Path(s.link.id); c != nil && s.link.isUp() {
		s.relayed = relay != ""
	}
	if up || s.relayed != wasRelayed {
		s.post(ctx, s.link, PeerRelayed{ID: s.link.node, Relayed: s.relayed})
	}
}

// runDial runs dial, which can take many seconds, and keeps publishing link changes in the meantime. The member may
// dial us first, so dial is canceled as soon as a direct connection exists.
func (s *supervisor) runDial(ctx context.Context, dial func(context.Context) error) error {
	dialCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	s.wg.Go(func() { done <- dial(dialCtx) })

	for {
		select {
		case err := <-done:
			if s.paths.Connected(s.link.id) {
				return nil
			}
			return err
		case <-s.link.changed:
			s.publishChanges(ctx)
			if s.paths.Direct(s.link.id) != nil { // with only a relayed connection, dial may still find a direct one
				cancel()
			}
		}
	}
}

// guessedRelays is how many relays a dial tries without knowing whether the member has a reservation there. A dial that
// may be followed by a lookup tries all of them.
const guessedRelays = 3

// dialMember dials the member's known addresses. If that fails and a lookup is due, it dials any new addresses returned
// by the DHT.
func (s *supervisor) dialMember(ctx context.Context) error {
	defer func() { s.away.dialed = time.Now() }()
	// The gater also checks this, but the application's own host doesn't have one.
	isForbidden := func(a ma.Multiaddr) bool { return !s.finder.MayDial(s.link.id, a) }
	known := slices.DeleteFunc(s.finder.Addrs(s.link.id), isForbidden)
	guesses := s.paths.Circuits(s.link.id)

	// A guess is a circuit through a relay where the member may or may not have a reservation. Guesses and lookups both
	// create work for other nodes, so they're throttled; see dialThrottle.
	members := s.roster.Load()
	isSearcher := len(known) == 0 || members.isSearcher(s.self, s.link.id)
	now := time.Now()
	up := time.Duration(members.countUp())
	mayLookUp := s.away.lookupIsDue(now, *s.timing, members.hasQuorum(), isSearcher) &&
		s.searches.allow(now, up*s.timing.searchSpacing)
	switch {
	case mayLookUp: // try all relays before asking the DHT
	case s.guesses.allow(now, up*s.timing.guessSpacing):
		rand.Shuffle(len(guesses), func(i, j int) { guesses[i], guesses[j] = guesses[j], guesses[i] })
		guesses = guesses[:min(len(guesses), guessedRelays)]
	default:
		guesses = nil
	}

	known = append(known, guesses...) // libp2p tries circuits last
	err := s.paths.Connect(ctx, s.link.id, known)
	if err == nil || ctx.Err() != nil || !mayLookUp {
		return err
	}

	s.away.lookedUp = time.Now()
	found, lookupErr := s.finder.Lookup(ctx, s.link.id)
	fresh := slices.DeleteFunc(found, func(a ma.Multiaddr) bool { return ma.Contains(known, a) || isForbidden(a) })
	switch {
	case s.paths.Connected(s.link.id):
		return nil
	case len(fresh) > 0:
		return s.dialHints(ctx, fresh)
	case len(known) == 0 && lookupErr != nil:
		return fmt.Errorf("find address: %w", lookupErr)
	}
	return err
}

// dialHints dials addresses from the DHT, which are sorted best first.
func (s *supervisor) dialHints(ctx context.Context, addrs []ma.Multiaddr) error {
	err := s.paths.Dial(ctx, peer.AddrInfo{ID: s.link.id, Addrs: addrs})
	if err == nil || ctx.Err() != nil {
		return err
	}

	// libp2p dials in its own order, so bogus addresses that never respond may have crowded out the real one.
	if retryErr := s.paths.DialSeparately(ctx, s.link.id, addrs); retryErr == nil {
		return nil
	}
	return err
}
