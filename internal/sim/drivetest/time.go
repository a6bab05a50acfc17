package drivetest

import (
	"bytes"
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// noSender is the From value of an [Event] that's an action rather than a message.
const noSender = -1

// An Event is a message in flight or an action scheduled for a member.
type Event struct {
	From, To int // member indexes; From is -1 for an action
	Body     []byte
	do       func()
}

func (e Event) isAction() bool { return e.From == noSender }

// Carry schedules the delivery of a message. The message is lost unless the receiver is running when it arrives.
func (w *World[M, O]) Carry(from, to int, body []byte) {
	if w.Rand.Float64() < w.Loss {
		return
	}

	copies := 1
	if w.Rand.Float64() < w.Repeat {
		copies++
	}

	for range copies {
		at := w.Now + w.Delay(from, to)
		link := [2]int{from, to}
		if !w.Swap {
			at = max(at, w.last[link])
			w.last[link] = at
		}
		w.Queue.Plan(at, Event{From: from, To: to, Body: bytes.Clone(body)})
	}
}

// Lose removes and returns the in-flight messages selected by which.
func (w *World[M, O]) Lose(which func(from, to int) bool) []Event {
	return w.lose(func(e Event) bool { return !e.isAction() && which(e.From, e.To) })
}

func (w *World[M, O]) lose(which func(Event) bool) []Event {
	var lost []Event
	w.Queue = slices.DeleteFunc(w.Queue, func(p Planned[Event]) bool {
		gone := which(p.Event)
		if gone {
			lost = append(lost, p.Event)
		}
		return gone
	})
	return lost
}

// After schedules an action for a member in d milliseconds. The action is dropped if the member's process ends first.
// Actions for member -1 are never dropped.
func (w *World[M, O]) After(d protocols.Time, member int, do func()) {
	w.Queue.Plan(w.Now+d, Event{From: noSender, To: member, do: do})
}

// Run advances time by d milliseconds.
func (w *World[M, O]) Run(d protocols.Time) {
	w.Helper()
	w.Until(d, func() bool { return false })
}

// Until advances time until done returns true, for at most d milliseconds.
func (w *World[M, O]) Until(d protocols.Time, done func() bool) {
	w.Helper()

	// A machine that never advances its deadline would be ticked forever. To detect that, count the ticks since time
	// last advanced or an event was delivered.
	const maxTicksPerNode = 100
	ticks := 0
	since := w.Now
	nextTick := func() (protocols.Time, func()) {
		at, who := w.deadline()
		return at, func() {
			if w.Now > since {
				ticks = 0
				since = w.Now
			}
			ticks++
			if ticks > maxTicksPerNode*len(w.Nodes) {
				w.Fatalf("the deadline of %s is stuck in the past", w.Nodes[who].ID)
			}

			w.Do(who, w.Nodes[who].M.Tick(w.Now))
		}
	}

	deliver := func(e Event) {
		ticks = 0
		if e.do != nil {
			e.do()
		} else if w.Up(e.To) {
			w.Do(e.To, w.Nodes[e.To].M.Step(w.Now, w.Nodes[e.From].ID, e.Body))
		}
	}

	w.Clock.Until(w.Now+d, done, nextTick, deliver)
}

// Quiet reports whether there are no pending events or machine deadlines.
func (w *World[M, O]) Quiet() bool {
	next, _ := w.deadline()
	return len(w.Queue) == 0 && next == protocols.Never
}

// deadline returns the earliest deadline of any machine, and the member it belongs to.
func (w *World[M, O]) deadline() (at protocols.Time, who int) {
	at, who = protocols.Never, -1
	for i, n := range w.Nodes {
		if w.Up(i) {
			if d := n.M.Deadline(); d < at {
				at, who = d, i
			}
		}
	}
	return at, who
}
