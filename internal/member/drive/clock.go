package drive

import (
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// Clock is the time of a simulation, with its scheduled events.
type Clock[E any] struct {
	Now   protocols.Time
	Queue Queue[E]
}

// Until advances the clock until done returns true or the end time is reached, and reports whether done returned true.
// Each event is passed to happen when it is due. next returns the earliest deadline of all machines, and a function
// that ticks the machine with that deadline.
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

// Queue holds events in order of time. Events with the same time keep the order in which they were added.
type Queue[E any] []Planned[E]

// Planned is an event and its time.
type Planned[E any] struct {
	At    protocols.Time
	Event E
}

// Plan adds an event.
func (q *Queue[E]) Plan(at protocols.Time, event E) {
	i, _ := slices.BinarySearchFunc(*q, at, func(p Planned[E], at protocols.Time) int {
		if p.At <= at {
			return -1
		}
		return 1
	})
	*q = slices.Insert(*q, i, Planned[E]{at, event})
}

// Next removes the first event and returns it. The queue must not be empty.
func (q *Queue[E]) Next() Planned[E] {
	next := (*q)[0]
	(*q)[0] = Planned[E]{} // so that its memory can be freed
	*q = (*q)[1:]
	return next
}
