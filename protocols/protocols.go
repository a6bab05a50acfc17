// Package protocols defines the contract between the federation's protocol state machines and their drivers: the
// member, the simulator and tests.
//
// State machines are deterministic. They don't use goroutines, clocks, the disk, the network, logging or hidden
// randomness. The driver passes inputs to methods such as Step and carries out the returned [Effects]. The same state
// and input always produce the same effects.
//
// Entry points follow a naming convention:
//
//   - New(Config) creates a machine.
//   - Restore(Config, records) recreates it from its persisted records.
//   - Step(now, from, msg) handles a message.
//   - Tick(now) handles timeouts.
//   - Deadline() returns the time of the next Tick.
//
// The package also computes quorum sizes and the round-trip estimates that timeouts are based on. The estimates are
// specified in docs/spec/timing.md.
//
// This package is a building block of package frostfed, and its API may change.
package protocols

import (
	"math"
	"slices"
)

// Time is a reading of the driver's monotonic clock, in milliseconds. It never decreases within a process, but it's
// meaningless outside that process, so deadlines are never persisted.
type Time int64

// Never is the Deadline of a machine with no pending timeouts.
const Never Time = math.MaxInt64

// UnixMilli is a wall-clock time, in milliseconds since the Unix epoch. Unlike a [Time], it can be stored or sent to
// other members.
type UnixMilli = int64

// A NodeID is a libp2p peer ID in binary form. It can be compared and sorted as a string.
type NodeID string

// A Protocol identifies the channel a message is sent on, such as "echo/1". Channels between members will keep their
// names in later releases, which will only add message types.
type Protocol string

// Channels used by this version.
const (
	Echo       Protocol = "echo/1"       // reliable broadcast, as used in key generation
	Sign       Protocol = "sign/1"       // signing sessions
	Federation Protocol = "federation/1" // handshakes and each node's roster hash
	Overlay    Protocol = "overlay/1"    // frames that members forward for each other
	Log        Protocol = "log/1"        // consensus on log entries
	Module     Protocol = "module/1"     // messages between a module's reactors
)

// Acknowledged returns the channels carried by the acked package, which is all of them except Overlay. Handshakes are
// sent on the first channel, so Federation comes first: it has no large messages that could delay them.
func Acknowledged() []Protocol {
	return []Protocol{Federation, Echo, Sign, Log, Module}
}

// A Record is a key-value pair that a machine persists. A nil Value deletes Key. Keys are relative to the machine, so a
// caller that composes machines adds its own prefix.
type Record struct {
	Key   string
	Value []byte
	// Deferred allows the batch's messages to be sent before this record is on disk. The record is included in the next
	// commit, and is lost if the node crashes before then. Only set Deferred if a machine that restarts without the
	// record can't contradict a message it already sent. Batches are still written atomically and in order.
	Deferred bool
}

// MustSync reports whether a batch of records, along with all earlier batches, must be on disk before its messages are
// sent. This is the case if any of the records isn't deferred.
func MustSync(records []Record) bool {
	return slices.ContainsFunc(records, func(r Record) bool { return !r.Deferred })
}

// An Envelope is an outgoing message. Delivery is best effort.
type Envelope struct {
	To       NodeID
	Protocol Protocol
	Body     []byte
	// Quiet tells the acked package not to request an acknowledgement. It means that the sender will detect a loss on
	// its own and then send more messages on the same channel.
	Quiet bool
}

// A Job is a pure computation that's too slow to run inside a step (more than about 10 ms). Run must only access the
// values it captured. The driver later passes the ID and the result to the machine's Done method.
type Job struct {
	ID  string
	Run func() any
}

// A Fault reports misbehavior by a peer. It never indicates a local error.
type Fault struct {
	Culprit NodeID
	Kind    string // snake_case constant defined by the reporting package
	Detail  string // human-readable; never contains secrets or peer-controlled bytes
	Proof   []byte // evidence that a third party can verify, or nil if the fault isn't provable
}

// Effects lists the actions that the driver must carry out in response to one input.
type Effects[O any] struct {
	Persist []Record   // written atomically and durably before any other effect becomes visible
	Send    []Envelope // best effort; protocols/acked makes it reliable
	Work    []Job      // slow pure functions; the result comes back as an input
	Out     []O        // decisions, each of which can be derived again from persisted state
	Faults  []Fault    // peer misbehavior
}

// Blame adds a fault that has no proof.
func (e *Effects[O]) Blame(culprit NodeID, kind, detail string) {
	e.Faults = append(e.Faults, Fault{Culprit: culprit, Kind: kind, Detail: detail})
}

// Append adds the effects of a later step to e, preserving their order.
func (e *Effects[O]) Append(f Effects[O]) {
	e.Persist = append(e.Persist, f.Persist...)
	e.Send = append(e.Send, f.Send...)
	e.Work = append(e.Work, f.Work...)
	e.Out = append(e.Out, f.Out...)
	e.Faults = append(e.Faults, f.Faults...)
}
