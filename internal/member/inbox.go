package member

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/frostfed/frostfed/internal/protocols/overlay"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// WaitOverBudget is the wait reason for peers that recently used up their budget of event loop time.
const WaitOverBudget = "over_budget"

// Limits on how much event loop time and memory peers can use (spec timing-7).
const (
	// budgetRate is how much of each second the loop can spend on one peer after it has used up budgetBurst. It doesn't
	// shrink as the number of peers grows, because a single honest proposer can account for most of the work.
	budgetRate  = time.Second / 2
	budgetBurst = 2 * maxCharge

	// faultFactor multiplies the cost of a frame that reveals a fault by its author. The result can exceed maxCharge,
	// because a frame that fills a gap in a stream can release seconds' worth of forged certificates.
	faultFactor = 10

	// maxCharge caps the measured cost of one event, since the process may have been suspended in the meantime.
	maxCharge = time.Second

	// maxLaneBytes is more than twice what package acked can have in flight. Each event counts an extra eventOverhead
	// bytes.
	maxLaneBytes  = 3 << 20
	eventOverhead = 256

	// maxInboxBytes limits the total size of all lanes. It leaves room in each lane for several maximum-size frames.
	maxInboxBytes = 64 << 20

	// overBudgetFor is the minimum time for which the status lists a peer that overdrew its budget, in milliseconds.
	overBudgetFor = 10_000
)

// An inbox buffers network events until the loop processes them. With a single FIFO queue, one peer could flood the
// loop and delay everyone's votes, so the inbox limits each peer in three ways (spec timing-7).
//
// Order: each peer has two queues, called lanes. The loop measures how long each event takes, and the lane that has
// used the least time is served next.
//
// Rate: that time is also deducted from the event author's token bucket. The author's lanes aren't served while the
// bucket is overdrawn.
//
// Memory: when a lane or the whole inbox is full, the newest frames in the largest queue are dropped. The sender will
// retransmit them.
//
// The inbox never blocks the network, so network heartbeats don't depend on the loop. It's safe for concurrent use.
type inbox struct {
	arrived chan struct{} // signaled when readyAt may have moved earlier

	mu       sync.Mutex
	accounts map[module.MemberID]*account
	waiting  []*lane       // nonempty lanes
	bytes    int           // total size of all lanes
	served   time.Duration // highest lane.used at which any lane has been served
}

// An account is one peer's part of the inbox.
type account struct {
	// forwarded contains overlay frames, and own contains all other events. They're separate so that a peer's votes
	// don't get stuck behind a flood that it's forwarding for another node.
	own, forwarded lane

	budget    protocols.Bucket // in microseconds; neither lane is served while it's overdrawn
	overUntil protocols.Time   // when the status stops listing the peer as over budget; set by charge
}

// A lane queues events from one peer. The lane that has used the least time is served next, as in start-time fair
// queueing (Goyal, Vin and Cheng, 1996).
type lane struct {
	account *account
	flows   []*flow // in serving order; all nonempty
	bytes   int
	used    time.Duration // next raises this to inbox.served, so that idle lanes don't build up credit
}

// A flow queues the events in a lane that claim the same source, so an account's own lane has only one. Flows are
// served round-robin. The source isn't verified, but a peer that makes up sources only subdivides its own lane.
type flow struct {
	source int // see overlay.SourceIndex
	events []p2p.Event
	bytes  int
}

func newInbox() *inbox {
	return &inbox{arrived: make(chan struct{}, 1), accounts: make(map[module.MemberID]*account)}
}

// fill moves events into the inbox until the channel is closed or ctx is done.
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

// put adds an event. If that overfills its lane or the inbox, events are dropped from the largest queue.
func (in *inbox) put(now protocols.Time, event p2p.Event) {
	in.mu.Lock()
	defer in.mu.Unlock()

	l := in.laneOf(event)
	if _, isDown := event.(p2p.PeerDown); isDown && now < l.account.overUntil {
		in.drop(l.account, isExpendable) // Don't make the peer's next process wait behind the rest of the flood.
	}

	if len(l.flows) == 0 { // Otherwise readyAt doesn't change.
		in.waiting = append(in.waiting, l)
		select {
		case in.arrived <- struct{}{}:
		default:
		}
	}
	f := l.flowOf(event)
	f.events = append(f.events, event)
	in.resize(l, f, sizeOfEvent(event))

	for l.bytes > maxLaneBytes {
		in.shed(l)
	}
	for in.bytes > maxInboxBytes {
		in.shed(slices.MaxFunc(in.waiting, func(a, b *lane) int { return a.bytes - b.bytes }))
	}
}

// shed shrinks the largest flow in a full lane by dropping its newest fault or frame. The sender will retransmit the
// frame. If the flow contains neither, only the newest event of each type is kept.
func (in *inbox) shed(l *lane) {
	f := slices.MaxFunc(l.flows, func(a, b *flow) int { return a.bytes - b.bytes })
	counts := make(map[reflect.Type]int)
	for i, event := range slices.Backward(f.events) {
		if isExpendable(event) {
			f.events = slices.Delete(f.events, i, i+1)
			in.resize(l, f, -sizeOfEvent(event))
			return
		}
		counts[reflect.TypeOf(event)]++
	}

	in.drop(l.account, func(event p2p.Event) bool {
		counts[reflect.TypeOf(event)]--
		return counts[reflect.TypeOf(event)] > 0
	})
}

// drop removes matching events from both of an account's lanes. It calls matches once per event, oldest first.
func (in *inbox) drop(a *account, matches func(p2p.Event) bool) {
	for _, l := range []*lane{&a.own, &a.forwarded} {
		for _, f := range slices.Clone(l.flows) {
			var kept []p2p.Event
			for _, event := range f.events {
				if matches(event) {
					in.resize(l, f, -sizeOfEvent(event))
				} else {
					kept = append(kept, event)
				}
			}
			f.events = kept
		}
	}
}

// resize adjusts a flow's size by change bytes. A flow or lane that becomes empty is no longer scheduled.
func (in *inbox) resize(l *lane, f *flow, change int) {
	in.bytes += change
	l.bytes += change
	f.bytes += change

	if f.bytes == 0 {
		l.flows = slices.DeleteFunc(l.flows, func(other *flow) bool { return other == f })
	}
	if l.bytes == 0 {
		in.waiting = slices.DeleteFunc(in.waiting, func(other *lane) bool { return other == l })
	}
}

// next removes and returns the next event to process, or nil. The caller must then call charge.
func (in *inbox) next(now protocols.Time) p2p.Event {
	in.mu.Lock()
	defer in.mu.Unlock()

	select {
	case <-in.arrived: // The caller is awake, and will check readyAt before it sleeps.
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
	first.used = in.served

	// A lane's flows are served round-robin, so move this one to the back.
	f := first.flows[0]
	first.flows = append(slices.Delete(first.flows, 0, 1), f)

	event := f.events[0]
	f.events[0] = nil
	f.events = f.events[1:]
	in.resize(first, f, -sizeOfEvent(event))
	return event
}

// charge records the cost of an event, taking into account any faults it revealed. The cost is added to the lane's used
// time, which delays when the lane is next served. It's also deducted from the author's budget, unless author is empty.
func (in *inbox) charge(
	now protocols.Time, event p2p.Event, author module.MemberID, cost time.Duration, faults []protocols.Fault,
) {
	in.mu.Lock()
	defer in.mu.Unlock()

	cost = min(max(cost, time.Microsecond), maxCharge) // a coarse clock may measure 0
	in.laneOf(event).used += cost
	if author == "" {
		return
	}

	if slices.ContainsFunc(faults, func(f protocols.Fault) bool { return f.Culprit == author }) {
		cost *= faultFactor
	}
	a := in.account(author)
	a.budget.Spend(now, cost.Microseconds())
	if a.budget.Left(now) < 0 {
		a.overUntil = max(now+overBudgetFor, a.budget.When(0))
	}
}

// readyAt returns the earliest time at which next will have an event, or protocols.Never.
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

// forget drops the accounts and events of the peers that match isGone.
func (in *inbox) forget(isGone func(module.MemberID) bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for id, a := range in.accounts {
		if isGone(id) {
			delete(in.accounts, id)
			in.drop(a, func(p2p.Event) bool { return true })
		}
	}
}

// waits reports the peers that recently overdrew their budgets.
func (in *inbox) waits(now protocols.Time) []module.Wait {
	in.mu.Lock()
	defer in.mu.Unlock()

	isWithinBudget := func(id module.MemberID) bool { return now >= in.accounts[id].overUntil }
	over := slices.DeleteFunc(slices.Collect(maps.Keys(in.accounts)), isWithinBudget)
	if len(over) == 0 {
		return nil
	}

	slices.Sort(over)
	const until = "a peer that's over its processing budget sends less; its frames are delayed until then"
	return []module.Wait{{Reason: WaitOverBudget, Until: until, Members: over}}
}

func (in *inbox) account(id module.MemberID) *account {
	if in.accounts[id] == nil {
		a := &account{budget: protocols.Bucket{Rate: budgetRate.Microseconds(), Burst: budgetBurst.Microseconds()}}
		a.own.account = a
		a.forwarded.account = a
		in.accounts[id] = a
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

// flowOf returns the flow that an event belongs to. The caller must add the event to it.
func (l *lane) flowOf(event p2p.Event) *flow {
	source := 0
	if frame, ok := event.(p2p.Frame); ok && frame.Protocol == protocols.Overlay {
		source = overlay.SourceIndex(frame.Body)
	}

	i := slices.IndexFunc(l.flows, func(f *flow) bool { return f.source == source })
	if i < 0 {
		i = len(l.flows)
		l.flows = append(l.flows, &flow{source: source})
	}
	return l.flows[i]
}

// isExpendable reports whether an event can be dropped under load. Frames are retransmitted and faults are only
// reported, but other events change what the member knows about a peer.
func isExpendable(event p2p.Event) bool {
	_, isFrame := event.(p2p.Frame)
	_, isFault := event.(p2p.PeerFault)
	return isFrame || isFault
}

func sizeOfEvent(event p2p.Event) int {
	frame, _ := event.(p2p.Frame)
	return eventOverhead + len(frame.Body)
}

// peerOf returns the peer whose link produced an event.
func peerOf(event p2p.Event) module.MemberID {
	switch event := event.(type) {
	case p2p.Frame:
		return event.From
	case p2p.PeerUp:
		return event.ID
	case p2p.PeerDown:
		return event.ID
	case p2p.PeerRelayed:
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
