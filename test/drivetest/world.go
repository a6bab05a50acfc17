// Package drivetest runs protocol machines in a virtual world: over a network that delays, swaps, repeats and
// loses messages, and with processes that die at any point of a batch and start again from their disks.
//
// The test of a machine says how a process starts from its records (World.Restore), looks at what
// members send, decide and blame, and plays the liars. One seed is one history.
package drivetest

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/drive"
	"github.com/frostfed/frostfed/protocols"
)

// Machine is what a World needs of a protocol machine. One that has jobs also has a Done.
type Machine[O any] interface {
	comparable
	Step(now protocols.Time, from protocols.NodeID, body []byte) protocols.Effects[O]
	Tick(now protocols.Time) protocols.Effects[O]
	Deadline() protocols.Time
}

// World is a set of members, their network and their clock.
type World[M Machine[O], O any] struct {
	testing.TB
	drive.Clock[Event]
	Rand  *rand.Rand
	Nodes []*Node[M]

	// Restore begins a process with the records on its disk.
	Restore func(i int, records []protocols.Record) (M, protocols.Effects[O])

	// The network. Messages of one link keep their order unless Swap is set.
	Delay        func(from, to int) protocols.Time // by default 1 to 50 ms
	Swap         bool
	Loss, Repeat float64 // how often a message is lost, or arrives twice

	// Crash says how much of a batch a process lives to see. 0: nothing; k: the commit and k-1
	// messages; negative: everything. nil: no process dies.
	Crash func(i int, e protocols.Effects[O]) int

	Alter func(i int, e *protocols.Effects[O])     // changes what a member does, before it does it
	Send  func(from, to int, e protocols.Envelope) // in place of Carry, which it may call
	Out   func(i int, out O)
	Fault func(i int, f protocols.Fault) // nil: nobody may be blamed

	last map[[2]int]protocols.Time // by link: when its newest message arrives
	busy bool                      // somebody sent something
}

// Node is a member: a disk, and one process after another.
type Node[M any] struct {
	ID   protocols.NodeID
	M    M // nil while it does not run
	Disk drive.Disk
}

// New returns a world whose members do not run yet.
func New[M Machine[O], O any](tb testing.TB, seed uint64, members ...protocols.NodeID) *World[M, O] {
	w := &World[M, O]{TB: tb, Rand: rand.New(rand.NewPCG(seed, 1)), last: make(map[[2]int]protocols.Time)}
	w.Delay = func(int, int) protocols.Time { return protocols.Time(1 + w.Rand.IntN(50)) }
	for _, id := range members {
		w.Join(id)
	}
	return w
}

// Join adds a member, which does not run yet.
func (w *World[M, O]) Join(id protocols.NodeID) *Node[M] {
	n := &Node[M]{ID: id, Disk: make(drive.Disk)}
	w.Nodes = append(w.Nodes, n)
	return n
}

// Index returns the place of a member.
func (w *World[M, O]) Index(id protocols.NodeID) int {
	return slices.IndexFunc(w.Nodes, func(n *Node[M]) bool { return n.ID == id })
}

// Up reports whether a member runs.
func (w *World[M, O]) Up(i int) bool { return w.Nodes[i].M != *new(M) }

// Start begins a process of a member from its disk. Messages on their way to one before it, if that was
// not stopped, arrive.
func (w *World[M, O]) Start(i int) {
	w.lose(func(e Event) bool { return e.To == i && e.From < 0 })
	m, e := w.Restore(i, w.Nodes[i].Disk.Shuffled(w.Rand))
	w.Nodes[i].M = m
	w.Do(i, e)
}

// Stop ends the process of a member at once. What was on its way to it is lost.
func (w *World[M, O]) Stop(i int) {
	w.Nodes[i].M = *new(M)
	w.lose(func(e Event) bool { return e.To == i })
}

// Do carries out the effects of a member's machine, or as much of them as Crash says.
func (w *World[M, O]) Do(i int, e protocols.Effects[O]) {
	n, life := w.Nodes[i], -1
	if w.Alter != nil {
		w.Alter(i, &e)
	}
	if w.Crash != nil {
		life = w.Crash(i, e)
	}
	if life >= 0 {
		e = drive.Torn(e, life)
	}
	driver := drive.Driver[O]{
		Commit: n.Disk.Commit,
		Send: func(env protocols.Envelope) {
			to := w.Index(env.To)
			if to < 0 || to == i {
				w.Fatalf("%s sends to %q", n.ID, env.To)
			}
			if w.busy = true; w.Send != nil {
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
	if life >= 0 {
		w.Stop(i)
	}
}
