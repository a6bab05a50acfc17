// Package drivetest runs protocol state machines in a simulation. The network delays, reorders, duplicates and drops
// messages. Processes can crash at any point in a batch and restart from their disks.
//
// A test defines how a process starts from its stored records (World.Restore), observes the members' messages, outputs
// and fault reports, and plays the Byzantine members. Each random seed yields one reproducible run.
package drivetest

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/member/drive"
	"github.com/frostfed/frostfed/protocols"
)

// Machine is the interface through which a World drives a state machine. A machine that starts jobs must also have a
// Done method.
type Machine[O any] interface {
	comparable
	Step(now protocols.Time, from protocols.NodeID, body []byte) protocols.Effects[O]
	Tick(now protocols.Time) protocols.Effects[O]
	Deadline() protocols.Time
}

// World is a set of members, their network and their clock.
type World[M Machine[O], O any] struct {
	testing.TB
	Clock[Event]
	Rand  *rand.Rand
	Nodes []*Node[M]

	// Restore starts a process from the records on its disk.
	Restore func(i int, records []protocols.Record) (M, protocols.Effects[O])

	// Network settings. Messages on a link stay in order unless Swap is set.
	Delay        func(from, to int) protocols.Time // defaults to 1 to 50 ms
	Swap         bool
	Loss, Repeat float64 // probability that a message is lost or duplicated

	// Crash returns the point in a batch at which the process crashes: 0 is before the commit, and k is after the
	// commit and k-1 messages. A negative value means no crash. If Crash is nil, processes never crash.
	Crash func(i int, e protocols.Effects[O]) int

	Alter func(i int, e *protocols.Effects[O])     // modifies the effects of member i before they are executed
	Send  func(from, to int, e protocols.Envelope) // replaces Carry, which it may call
	Out   func(i int, out O)
	Fault func(i int, f protocols.Fault) // if nil, any reported fault fails the test

	last map[[2]int]protocols.Time // arrival time of the latest message on each link
}

// A Node is a member's disk and current process.
type Node[M any] struct {
	ID   protocols.NodeID
	M    M // nil while not running
	Disk Disk
}

// New returns a world whose members haven't been started.
func New[M Machine[O], O any](tb testing.TB, seed uint64, members ...protocols.NodeID) *World[M, O] {
	w := &World[M, O]{TB: tb, Rand: rand.New(rand.NewPCG(seed, 1)), last: make(map[[2]int]protocols.Time)}
	w.Delay = func(int, int) protocols.Time { return protocols.Time(1 + w.Rand.IntN(50)) }
	for _, id := range members {
		w.Join(id)
	}
	return w
}

// Join adds a member without starting it.
func (w *World[M, O]) Join(id protocols.NodeID) *Node[M] {
	n := &Node[M]{ID: id, Disk: make(Disk)}
	w.Nodes = append(w.Nodes, n)
	return n
}

// Index returns the position of a member in Nodes, or -1 if there is no such member.
func (w *World[M, O]) Index(id protocols.NodeID) int {
	return slices.IndexFunc(w.Nodes, func(n *Node[M]) bool { return n.ID == id })
}

// Up reports whether a member is running.
func (w *World[M, O]) Up(i int) bool { return w.Nodes[i].M != *new(M) }

// Start starts a member's process from its disk. If the previous process was not ended with Stop, the new process
// receives the messages that are still in flight.
func (w *World[M, O]) Start(i int) {
	w.lose(func(e Event) bool { return e.To == i && e.isAction() })
	m, e := w.Restore(i, w.Nodes[i].Disk.Shuffled(w.Rand))
	w.Nodes[i].M = m
	w.Do(i, e)
}

// Stop ends a member's process immediately. Messages on their way to it are lost.
func (w *World[M, O]) Stop(i int) {
	w.Nodes[i].M = *new(M)
	w.lose(func(e Event) bool { return e.To == i })
}

// Do executes the effects of a member's machine, up to the point that Crash returns.
func (w *World[M, O]) Do(i int, e protocols.Effects[O]) {
	n := w.Nodes[i]

	if w.Alter != nil {
		w.Alter(i, &e)
	}
	crashes := false
	if w.Crash != nil {
		if point := w.Crash(i, e); point >= 0 {
			crashes = true
			e = Torn(e, point)
		}
	}

	driver := drive.Driver[O]{
		Commit: n.Disk.Commit,
		Send: func(env protocols.Envelope) {
			to := w.Index(env.To)
			if to < 0 || to == i {
				w.Fatalf("%s sends to %q", n.ID, env.To)
			}
			if w.Send != nil {
				w.Send(i, to, env)
			} else {
				w.Carry(i, to, env.Body)
			}
		},
		Fault: func(f protocols.Fault) {
			if w.Fault == nil {
				w.Fatalf("%s blames %q: %s (%s)", n.ID, f.Culprit, f.Kind, f.Detail)
			}
			w.Fault(i, f)
		},
		Work: func(job protocols.Job) {
			w.After(w.Delay(i, i), i, func() {
				done := any(n.M).(interface {
					Done(now protocols.Time, id string, result any) protocols.Effects[O]
				})
				w.Do(i, done.Done(w.Now, job.ID, job.Run()))
			})
		},
		Out: func(out O) {
			if w.Out != nil {
				w.Out(i, out)
			}
		},
	}

	if err := driver.Do(e); err != nil {
		w.Fatal(err)
	}
	if crashes {
		w.Stop(i)
	}
}
