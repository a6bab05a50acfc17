// Package drive implements the steps for running a protocol state machine. It's shared by real members, the simulator
// and tests.
//
//  1. Start the machine by calling its Restore with the records on disk.
//  2. Pass it inputs one at a time, and call Tick when the clock reaches its Deadline. Inputs that are waiting at the
//     same time can share one batch of effects.
//  3. Carry out each batch with Driver.Do.
//
// Package drivetest has a simulated clock and disk to go with it.
package drive

import "github.com/frostfed/frostfed/protocols"

// Driver carries out a machine's effects. A function can be nil if the machine doesn't produce that kind of effect.
type Driver[O any] struct {
	// Commit makes all records durable in one atomic write. If it fails, the process must stop, because its in-memory
	// state is ahead of the disk. A batch of deferred records may not become durable until a later commit; see
	// protocols.MustSync.
	Commit func(records []protocols.Record) error
	Send   func(message protocols.Envelope) // best effort
	Fault  func(fault protocols.Fault)
	Work   func(job protocols.Job) // runs the job, possibly concurrently, and passes the result to Done
	Out    func(decision O)
}

// Do carries out a batch, committing the records before any other effect. It returns any error from Commit.
func (d Driver[O]) Do(e protocols.Effects[O]) error {
	if err := d.Commit(e.Persist); err != nil {
		return err
	}
	for _, message := range e.Send {
		d.Send(message)
	}
	for _, fault := range e.Faults {
		d.Fault(fault)
	}
	for _, job := range e.Work {
		d.Work(job)
	}
	for _, decision := range e.Out {
		d.Out(decision)
	}
	return nil
}
