package member

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// WaitOverShare is the reason of the wait for peers that have recently used up their share of the loop's time.
const WaitOverShare = "over_share"

// The share of one peer (E7).
const (
	// shareRate is how much of each second the loop may spend on a peer, after shareBurst. It does not shrink with the
	// number of peers, because one honest proposer can cause most of the work.
	shareRate  = time.Second / 2
	shareBurst = 2 * maxCharge

	// faultFactor multiplies the cost of a frame that shows a fault of its author.
	faultFactor = 10

	// maxCharge bounds the cost of one event, because the process may have been suspended during the measurement.
	maxCharge = time.Second

	// maxLaneBytes is over twice what package acked can have in flight. Each event adds eventOverhead.
	maxLaneBytes  = 3 << 20
	eventOverhead = 256

	// overShareFor is how long a peer is named after it has overdrawn its budget, in milliseconds.
	overShareFor = 10_000
)

// An inbox holds the events of the network until the loop takes them, and shares the loop's time among the peers (E7).
// It never blocks the network, whose heartbeats therefore do not depend on the loop. It is safe for concurrent use.
type inbox struct {
	arrived chan struct{} // receives a value when readyAt may have become earlier

	mu       sync.Mutex
	accounts map[module.MemberID]*account
	waiting  []*lane       // the lanes that have events
	served   time.Duration // the highest lane.used at which a lane has had a turn
}

// An account is one peer's part of the inbox.
type account struct {
	// forwarded holds the frames of the overlay, and own all other events. A peer's votes must not wait behind the
	// flood of another node that it forwards.
	own, forwarded lane

	budget    protocols.Bucket // in microseconds; while it is overdrawn, neither lane has a turn
	overUntil protocols.Time
}

// A lane is a queue of events. The lane that has used the least time has the next turn, as in start-time fair queueing
// (Goyal, Vin and Cheng, 1996).
type lane struct {
	account *account
	events  []p2p.Event
	bytes   int
	used    time.Duration // next raises it to inbox.served, so that an idle lane saves up nothing
}

func newInbox() *inbox {
	return &inbox{arrived: make(chan struct{}, 1), accounts: make(map[module.MemberID]*account)}
}

// fill puts events into the inbox until they or ctx end.
func (in *inbox) fill(ctx context.Context, events <-chan p2p.Event, now func() protocols.Time) {
	for {
		select {
		case event, isOpen := <-events:
			if !isOpen {
				return
			}
			in.put(now(), event)
		case <-ctx.Done():
			return
		}
	}
}

// put adds an event. A full lane drops a frame, which its sender will repeat, and a fault. Any other event then
// replaces the earlier ones of its type.
func (in *inbox) put(now protocols.Time, event p2p.Event) {
	in.mu.Lock()
	defer in.mu.Unlock()
	l := in.laneOf(event)
	if len(l.events) == 0 {
		in.waiting = append(in.waiting, l)
	}
	if _, isDown := event.(p2p.PeerDown); isDown && now < l.account.overUntil {
		l.drop(isExpendable) // The peer's next process must not wait behind the rest of the flood.
	}
	if l.bytes >= maxLaneBytes {
		if isExpendable(event) {
			return
		}
		l.drop(func(e p2p.Event) bool { return reflect.TypeOf(e) == reflect.TypeOf(event) })
	}
	l.events, l.bytes = append(l.events, event), l.bytes+sizeOfEvent(event)
	if len(l.events) == 1 { // Otherwise readyAt has not changed.
		select {
		case in.arrived <- struct{}{}:
		default:
		}
	}
}

// next removes and returns the event whose turn it is, or nil. The caller then calls charge.
func (in *inbox) next(now protocols.Time) p2p.Event {
	in.mu.Lock()
	defer in.mu.Unlock()
	select {
	case <-in.arrived: // The caller is awake, and asks readyAt before it sleeps.
	default:
	}
	var first *lane
	for _, l := range in.waiting {
		if (first == nil || l.used < first.used) && l.account.budget.When(0) <= now {
			first = l
		}
	}
	if first == nil {
		return nil
	}
	in.served = max(in.served, first.used)
	event := first.events[0]
	first.events[0] = nil
	first.events, first.bytes, first.used = first.events[1:], first.bytes-sizeOfEvent(event), in.served
	if len(first.events) == 0 {
		in.waiting = slices.DeleteFunc(in.waiting, func(l *lane) bool { return l == first })
	}
	return event
}

// charge records what an event has cost, and which faults it has shown. Its lane pays with its place in the order, and
// its author with its budget.
func (in *inbox) charge(
	now protocols.Time, event p2p.Event, author module.MemberID, cost time.Duration, faults []protocols.Fault,
) {
	in.mu.Lock()
	defer in.mu.Unlock()
	cost = min(max(cost, time.Microsecond), maxCharge) // a coarse clock may measure 0
	in.laneOf(event).used += cost
	if slices.ContainsFunc(faults, func(f protocols.Fault) bool { return f.Culprit == author }) {
		cost = min(cost*faultFactor, maxCharge)
	}
	a := in.account(author)
	if a.budget.Spend(now, cost.Microseconds()); a.budget.Left(now) < 0 {
		a.overUntil = now + overShareFor
	}
}

// readyAt returns from when next has an event, or protocols.Never.
func (in *inbox) readyAt() protocols.Time {
	in.mu.Lock()
	defer in.mu.Unlock()
	at := protocols.Never
	for _, l := range in.waiting {
		at = min(at, l.account.budget.When(0))
	}
	return at
}

// isOverdrawn reports whether a peer has no budget left.
func (in *inbox) isOverdrawn(now protocols.Time, id module.MemberID) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.account(id).budget.When(0) > now
}

// forget drops the accounts and events of some peers.
func (in *inbox) forget(isGone func(module.MemberID) bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for id, a := range in.accounts {
		if isGone(id) {
			delete(in.accounts, id)
			in.waiting = slices.DeleteFunc(in.waiting, func(l *lane) bool { return l.account == a })
		}
	}
}

// waits names the peers that have recently overdrawn their budgets.
func (in *inbox) waits(now protocols.Time) []module.Wait {
	in.mu.Lock()
	defer in.mu.Unlock()
	isWithin := func(id module.MemberID) bool { return now >= in.accounts[id].overUntil }
	over := slices.DeleteFunc(slices.Collect(maps.Keys(in.accounts)), isWithin)
	if len(over) == 0 {
		return nil
	}
	slices.Sort(over)
	const until = "a peer that exceeds its share of this member's time sends less; meanwhile its frames are delayed"
	return []module.Wait{{Reason: WaitOverShare, Until: until, Members: over}}
}

func (in *inbox) account(id module.MemberID) *account {
	if in.accounts[id] == nil {
		a := &account{budget: protocols.Bucket{Rate: shareRate.Microseconds(), Burst: shareBurst.Microseconds()}}
		a.own.account, a.forwarded.account, in.accounts[id] = a, a, a
	}
	return in.accounts[id]
}

func (in *inbox) laneOf(event p2p.Event) *lane {
	a := in.account(peerOf(event))
	if frame, ok := event.(p2p.Frame); ok && frame.Protocol == protocols.Overlay {
		return &a.forwarded
	}
	return &a.own
}

func (l *lane) drop(matches func(p2p.Event) bool) {
	l.events, l.bytes = slices.DeleteFunc(l.events, matches), 0
	for _, event := range l.events {
		l.bytes += sizeOfEvent(event)
	}
}

func isExpendable(event p2p.Event) bool {
	_, isFrame := event.(p2p.Frame)
	_, isFault := event.(p2p.PeerFault)
	return isFrame || isFault
}

func sizeOfEvent(event p2p.Event) int {
	frame, _ := event.(p2p.Frame)
	return eventOverhead + len(frame.Body)
}

// peerOf returns the peer whose link has caused an event.
func peerOf(event p2p.Event) module.MemberID {
	switch event := event.(type) {
	case p2p.Frame:
		return event.From
	case p2p.PeerUp:
		return event.ID
	case p2p.PeerDown:
		return event.ID
	case p2p.PeerClock:
		return event.ID
	case p2p.PeerFault:
		return event.Fault.Culprit
	case p2p.IdentityInUse:
		return event.Witness
	}
	return ""
}
