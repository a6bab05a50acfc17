package daemon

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

	// Lost is the number of events directly before this event that the subscriber was too slow to receive.
	Lost int
}

// Subscribe returns the events that happen from now on. The channel is closed when ctx ends or the daemon stops. The
// daemon never waits for a subscriber.
func (d *Daemon) Subscribe(ctx context.Context) <-chan Event {
	events := d.hub.subscribe()
	go func() {
		select {
		case <-ctx.Done():
		case <-d.ctx.Done():
		}
		d.hub.unsubscribe(events)
	}()
	return events
}

// A hub hands events to subscribers. The zero value is ready for use.
type hub struct {
	mu   sync.Mutex
	lost map[chan Event]int // for each subscriber, the events lost since it last received an event
}

func (h *hub) subscribe() chan Event {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.lost == nil {
		h.lost = make(map[chan Event]int)
	}
	events := make(chan Event, subscriberBuffer)
	h.lost[events] = 0
	return events
}

func (h *hub) unsubscribe(events chan Event) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.lost, events)
	close(events)
}

func (h *hub) publish(value module.Event) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := time.Now()
	for events, lost := range h.lost {
		select {
		case events <- Event{Time: now, Value: value, Lost: lost}:
			h.lost[events] = 0
		default:
			h.lost[events]++
		}
	}
}
