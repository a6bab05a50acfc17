// Package drive implements the steps for running a protocol state machine. A member, the simulator and tests share
// it.
//
//  1. Start the machine from the records on disk, with its Restore.
//  2. Give it its inputs one after the other, and call Tick when the clock reaches its Deadline. Inputs
//     that wait together may share one batch of effects.
//  3. Carry out each batch with Driver.Do.
//
// Clock and Disk are simulated. Package drivetest builds a simulated environment from them for tests.
package drive

import "github.com/frostfed/frostfed/protocols"

// Driver carries out the effects of a machine. A function may be nil if the machine has no such effects.
type Driver[O any] struct {
	// Commit makes all records durable in one atomic write. After an error the process must stop, because its
	// memory is ahead of its disk. A batch of deferred records may become durable with a later commit; see
	// protocols.MustSync.
	Commit func(records []protocols.Record) error
	Send   func(message protocols.Envelope) // best effort
	Fault  func(fault protocols.Fault)
	Work   func(job protocols.Job) // runs the job, possibly concurrently, and gives the result to Done
	Out    func(decision O)
}

// Do carries out a batch: it commits the records before any other effect. It returns the error of Commit.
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

// Torn returns the part of a batch that a process has carried out if it crashes after the given number of steps. The
// commit is one step, and each message is a further step.
func Torn[O any](e protocols.Effects[O], steps int) protocols.Effects[O] {
	if steps <= 0 {
		return protocols.Effects[O]{}
	}
	sent := min(steps-1, len(e.Send))
	return protocols.Effects[O]{Persist: e.Persist, Send: e.Send[:sent]}
}
