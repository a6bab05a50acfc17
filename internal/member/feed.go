package member

import (
	"context"
	"sync"
	"time"

	"github.com/frostfed/frostfed/protocols/module"
)

// subscriberBuffer is the number of events by which a subscriber may lag before it loses events.
const subscriberBuffer = 1024

// An Event is something that has happened at this member.
type Event struct {
	Time time.Time

	// Value is an event of the replica, of a module or of a reactor, a protocols.Fault, an *evidence.Evidence, or
	// the evidence.Verdict that follows when its file is saved. The receiver must not modify it.
	Value module.Event

	// Notice describes the event for people. It is zero if the event is internal.
	Notice Notice

	// Lost is the number of events directly before this event that the subscriber was too slow to receive, or that
	// were withheld because the state was not trusted.
	Lost int
}

// Subscribe returns the events that happen from now on. The channel is closed when ctx ends or the member stops. The
// member never waits for a subscriber.
func (m *Member) Subscribe(ctx context.Context) <-chan Event {
	events := m.feed.subscribe()
	go func() {
		select {
		case <-ctx.Done():
		case <-m.ctx.Done():
		}
		m.feed.unsubscribe(events)
	}()
	return events
}

// A feed hands events to subscribers. The zero value is ready for use.
type feed struct {
	mu   sync.Mutex
	lost map[chan Event]int // for each subscriber, the events lost since it last received an event
}

func (f *feed) subscribe() chan Event {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.lost == nil {
		f.lost = make(map[chan Event]int)
	}
	events := make(chan Event, subscriberBuffer)
	f.lost[events] = 0
	return events
}

func (f *feed) unsubscribe(events chan Event) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.lost, events)
	close(events)
}

// skip counts one event as lost for every subscriber.
func (f *feed) skip() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for events := range f.lost {
		f.lost[events]++
	}
}

func (f *feed) publish(value module.Event, notice Notice) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	for events, lost := range f.lost {
		select {
		case events <- Event{Time: now, Value: value, Notice: notice, Lost: lost}:
			f.lost[events] = 0
		default:
			f.lost[events]++
		}
	}
}
