// Package protocols is the contract between the federation's protocol state
// machines and whoever drives them: the daemon, the simulator and tests. Package drive has the duties of a driver.
//
// A machine is deterministic: it has no goroutine, clock, disk, network, log or
// hidden randomness. Input goes in through Step and its relatives, Effects come
// out. The same state and the same input always give the same effects.
//
// Every machine has the same five entry points: New(Config), Restore(Config,
// records), Step(now, from, msg), Tick(now) and Deadline().
package protocols

import (
	"math"
	"slices"
)

// Time is milliseconds on the driver's clock. It never decreases within one
// process and means nothing to another one, so deadlines are never persisted.
type Time int64

// Never is the Deadline of a machine that waits for nothing.
const Never Time = math.MaxInt64

// NodeID is a peer ID in binary form: opaque here, comparable, sortable.
type NodeID string

// Protocol names the channel a message travels on, e.g. "echo/3". The version
// is part of the name, so that different versions never meet.
type Protocol string

// The channels of this version.
const (
	Echo       Protocol = "echo/3"       // reliable broadcast, and on it key generation
	Sign       Protocol = "sign/4"       // signing sessions
	Federation Protocol = "federation/5" // the hash of each node's roster
	Overlay    Protocol = "overlay/1"    // frames that members forward to each other
	Log        Protocol = "log/12"       // agreement on the entries of the log
	Module     Protocol = "module/1"     // messages between the reactors of one module
)

// Acknowledged returns the channels whose messages package acked carries: all but Overlay.
func Acknowledged() []Protocol {
	return []Protocol{Echo, Sign, Federation, Log, Module}
}

// Record is one durable key-value pair of a machine. A nil Value deletes Key. Keys are relative to the machine; a
// caller that composes machines adds a prefix.
type Record struct {
	Key   string
	Value []byte
	// Deferred lets the messages of this batch leave before the record is on disk. The record becomes part of the
	// next commit, and a crash before that commit loses it. Set Deferred only if the machine contradicts nothing that
	// it sent when it restarts without the record. Batches still reach the disk whole and in order.
	Deferred bool
}

// MustSync reports whether a batch of records must be on disk, with all earlier batches, before its messages leave.
// That is so if any record is not deferred.
func MustSync(records []Record) bool {
	return slices.ContainsFunc(records, func(r Record) bool { return !r.Deferred })
}

// Envelope is a message to send, best effort.
type Envelope struct {
	To       NodeID
	Protocol Protocol
	Body     []byte
	// Quiet says that the sender notices by itself if this message is lost, and then sends others on
	// the same channel. So package acked needs no acknowledgement for it.
	Quiet bool
}

// Job is slow (more than about 10 ms) pure computation. Run touches nothing but
// what it closed over; the driver hands its result to the machine's Done, with
// the same ID, as a later input.
type Job struct {
	ID  string
	Run func() any
}

// Fault is a peer's misconduct. It is never an error of this member.
type Fault struct {
	Culprit NodeID
	Kind    string // snake_case, one of the constants of the package that reports it
	Detail  string // for humans; holds no secret and no bytes chosen by the peer
	Proof   []byte // evidence that a stranger can check again, or nil: then it is suspicion only
}

// Effects is everything that follows from one input.
type Effects[O any] struct {
	Persist []Record   // one atomic durable write, before anything below becomes visible
	Send    []Envelope // best effort; protocols/acked makes it reliable
	Work    []Job      // slow pure functions; the result comes back as an input
	Out     []O        // decisions; each can be derived again from what was persisted
	Faults  []Fault    // what peers did wrong
}

// Blame adds a fault without proof.
func (e *Effects[O]) Blame(culprit NodeID, kind, detail string) {
	e.Faults = append(e.Faults, Fault{Culprit: culprit, Kind: kind, Detail: detail})
}

// Append adds the effects of a later step to e, keeping order.
func (e *Effects[O]) Append(f Effects[O]) {
	e.Persist = append(e.Persist, f.Persist...)
	e.Send = append(e.Send, f.Send...)
	e.Work = append(e.Work, f.Work...)
	e.Out = append(e.Out, f.Out...)
	e.Faults = append(e.Faults, f.Faults...)
}
