package drivetest

import (
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// Clock is a simulated clock with a queue of scheduled events.
type Clock[E any] struct {
	Now   protocols.Time
	Queue Queue[E]
}

// Until advances the clock until done returns true or the end time is reached, and reports whether done returned true.
// Each event is passed to happen when it's due. next returns the earliest deadline across all machines, along with a
// function that ticks the machine it belongs to.
func (c *Clock[E]) Until(
	end protocols.Time, done func() bool, next func() (deadline protocols.Time, tick func()), happen func(E),
) bool {
	for !done() {
		at, tick := next()
		planned := len(c.Queue) > 0 && c.Queue[0].At <= at
		if planned {
			at = c.Queue[0].At
		}

		c.Now = max(c.Now, min(at, end))
		switch {
		case at > end:
			return false
		case planned:
			happen(c.Queue.Next().Event)
		default:
			tick()
		}
	}
	return true
}

// Queue keeps events sorted by time. Events with the same time stay in insertion order.
type Queue[E any] []Planned[E]

// Planned is an event and its scheduled time.
type Planned[E any] struct {
	At    protocols.Time
	Event E
}

// Plan schedules an event.
func (q *Queue[E]) Plan(at protocols.Time, event E) {
	i, _ := slices.BinarySearchFunc(*q, at, func(p Planned[E], at protocols.Time) int {
		if p.At <= at {
			return -1
		}
		return 1
	})
	*q = slices.Insert(*q, i, Planned[E]{at, event})
}

// Next removes and returns the first event. The queue must not be empty.
func (q *Queue[E]) Next() Planned[E] {
	next := (*q)[0]
	(*q)[0] = Planned[E]{} // let the event be garbage collected
	*q = (*q)[1:]
	return next
}
