package p2p

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/p2p/internal/peers"
)

// warnAfter is the number of consecutive failures after which a member is logged as unreachable, once per outage. The
// first few dials normally fail when all members restart together.
const warnAfter = 4

var errNoNeighbour = errors.New("the member is not among this node's configured neighbours")

// errClosedAtOnce means that a dial succeeded but the peer closed the connection immediately, perhaps because it is at
// its limit. The peer is dialed again as if the dial had failed.
var errClosedAtOnce = errors.New("the peer closed the connection at once")

// supervise is the supervisor of one member. It dials the member while it is disconnected and pings it while it is
// connected. The first dial happens after wait.
func (h *Host) supervise(ctx context.Context, l *link, wait time.Duration) {
	away := absence{since: time.Now()}
	dial := func(ctx context.Context, l *link) error { return h.dialMember(ctx, l, &away) }
	connectedOrMoved := func() bool { return h.paths.Connected(l.id) || l.moved.Load() }
	failures := 0

	for h.pause(ctx, l, wait, connectedOrMoved) {
		moved := l.moved.Swap(false)
		switch {
		case h.paths.Connected(l.id):
			answered := h.heartbeat(ctx, l)
			if answered {
				failures = 0
				away = absence{since: time.Now()}
			}
			h.publishChanges(ctx, l)

		case !h.gate.admits(l.id):
			l.noteError(errNoNeighbour)

		case !moved && !away.dialIsDue(time.Now(), h.timing, h.hasQuorum()):
			wait = h.paths.Delay(failures)
			continue

		default:
			err := h.runDial(ctx, l, dial)
			if err == nil && h.paths.Connected(l.id) {
				wait = 0
				continue
			}
			if ctx.Err() == nil {
				h.noteFailedDial(l, cmp.Or(err, errClosedAtOnce), failures+1)
			}
		}

		wait = h.paths.Delay(failures)
		failures++
	}
}

// noteFailedDial records why a dial has failed. The count of consecutive failures includes this one.
func (h *Host) noteFailedDial(l *link, err error, failures int) {
	l.noteError(err)
	if failures == warnAfter {
		h.log.Warn("member is unreachable", "member", l.id, "err", peers.Reason(err))
	}
}

// pause waits until d has passed, or until the link changes and done returns true. Meanwhile it publishes the changes.
// It returns false when ctx ends.
func (h *Host) pause(ctx context.Context, l *link, d time.Duration, done func() bool) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	for {
		h.publishChanges(ctx, l)
		select {
		case <-timer.C:
			return true
		case <-l.changed:
			if done() {
				return true
			}
		case <-ctx.Done():
			return false
		}
	}
}

// publishChanges posts the PeerDown, PeerUp and PeerRelayed events that are due. Only the supervisor calls it, so that
// the first two alternate.
func (h *Host) publishChanges(ctx context.Context, l *link) {
	down, up := l.takeChanges()
	if down {
		h.log.Info("member down", "member", l.id)
		h.post(ctx, l, PeerDown{ID: l.node})
	}
	if up {
		h.log.Info("member up", "member", l.id)
		h.finder.Refresh(l.id)
		h.post(ctx, l, PeerUp{ID: l.node})
	}

	wasRelayed := l.relayed
	if c, relay, _ := h.paths.Path(l.id); c != nil && l.isUp() {
		l.relayed = relay != ""
	}
	if up || l.relayed != wasRelayed {
		h.post(ctx, l, PeerRelayed{ID: l.node, Relayed: l.relayed})
	}
}

// runDial runs dial, which may take many seconds, and publishes changes of the link meanwhile. It cancels
// dial once a direct connection exists, because the member may dial this node first.
func (h *Host) runDial(ctx context.Context, l *link, dial func(context.Context, *link) error) error {
	dialCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	h.wg.Go(func() { done <- dial(dialCtx, l) })

	for {
		select {
		case err := <-done:
			if h.paths.Connected(l.id) {
				return nil
			}
			return err
		case <-l.changed:
			h.publishChanges(ctx, l)
			if h.paths.Direct(l.id) != nil { // with only a relayed connection, dial may still find a direct one
				cancel()
			}
		}
	}
}

// guessedRelays is the number of relays that a dial tries without knowing that the member has a reservation there. A
// dial that may end in a look-up tries all relays.
const guessedRelays = 3

// dialMember dials the member's known addresses. If they fail and a look-up is due, it dials the new addresses that the
// DHT returns.
func (h *Host) dialMember(ctx context.Context, l *link, away *absence) error {
	defer func() { away.dialed = time.Now() }()
	known := h.finder.Addrs(l.id)
	guesses := h.paths.Circuits(l.id)

	// A guess is a circuit through a relay at which the member may or may not have a reservation. Guesses and look-ups
	// cost other nodes work, so both are rationed; see spacer.
	isSearcher := len(known) == 0 || h.isSearcher(l.id)
	now := time.Now()
	up := time.Duration(h.countUp())
	mayLookUp := away.lookupIsDue(now, h.timing, h.hasQuorum(), isSearcher)
	if mayLookUp {
		mayLookUp = h.searches.allow(now, up*h.timing.searchSpacing)
	}
	switch {
	case mayLookUp: // try all relays before asking the DHT
	case h.guesses.allow(now, up*h.timing.guessSpacing):
		rand.Shuffle(len(guesses), func(i, j int) { guesses[i], guesses[j] = guesses[j], guesses[i] })
		guesses = guesses[:min(len(guesses), guessedRelays)]
	default:
		guesses = nil
	}

	known = append(known, guesses...) // libp2p tries circuits last
	err := h.paths.Connect(ctx, l.id, known)
	if err == nil || ctx.Err() != nil || !mayLookUp {
		return err
	}

	away.lookedUp = time.Now()
	found, lookupErr := h.finder.Lookup(ctx, l.id)
	fresh := slices.DeleteFunc(found, func(a ma.Multiaddr) bool { return ma.Contains(known, a) })
	switch {
	case h.paths.Connected(l.id):
		return nil
	case len(fresh) > 0:
		return h.dialHints(ctx, l.id, fresh)
	case len(known) == 0 && lookupErr != nil:
		return fmt.Errorf("find address: %w", lookupErr)
	}
	return err
}

// dialHints dials addresses from the DHT, which are sorted best first.
func (h *Host) dialHints(ctx context.Context, id peer.ID, addrs []ma.Multiaddr) error {
	err := h.paths.Dial(ctx, peer.AddrInfo{ID: id, Addrs: addrs})
	if err == nil || ctx.Err() != nil {
		return err
	}

	// libp2p dials in its own order, so false addresses that never answer may have crowded out the true one.
	if apartErr := h.paths.DialApart(ctx, id, addrs); apartErr == nil {
		return nil
	}
	return err
}
