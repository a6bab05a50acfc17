package replica

import (
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// Effects describes what the driver must do after a call. Its events fall into two groups.
//
// Entry events are the same on every member. They are the modules' events, [Skipped], [Opened], [Ended], [Observed],
// [HandedOver] and [Upgraded]. An entry's events are contiguous and followed by [Applied]. After a restart, the events
// of recent entries are emitted again.
//
// Local events are never repeated. They are [Confirmed], [AutoRejected], [Failed], [Gap], [Released], [Diverged],
// [Halted], [consensus.MissingVote] and [consensus.Forked].
//
// Receivers must not modify the slices in an event.
type Effects = protocols.Effects[module.Event]

// Skipped reports that a command contained malformed or refused operations. There's only one event per command, because
// a single command can contain tens of thousands of bad operations.
type Skipped struct {
	Author module.MemberID
	Count  int   // number of skipped operations
	Err    error // why the first one was skipped
}

// Opened reports a new proposal.
type Opened struct{ Proposal }

// Ended reports that a proposal has ended, and includes its final votes. It's emitted at most once per ID, after any
// events from the module's Decide method.
type Ended struct {
	Proposal
	Outcome Outcome
	Err     error // why the module refused an approved proposal; otherwise nil
}

// Observed reports that an observation reached the threshold. It's emitted after the module's own events.
type Observed struct {
	Observation module.Hash
	Err         error // why the module refused the observation; nil if it took effect
}

// HandedOver reports that a new committee has taken over (spec membership-6). Installing a snapshot can change the
// committee without this event, so treat [Replica.Committee] as authoritative.
type HandedOver struct{ Committee module.Committee }

// Upgraded reports a version that takes effect with the next entry (spec upgrades-2).
type Upgraded struct{ ModuleVersion }

// Applied is the last event of each entry. A caller that stores events should remember the latest Slot and drop the
// events of entries it has already seen.
type Applied struct {
	Slot   uint64
	State  module.Hash // state hash after the entry
	Events int         // number of immediately preceding events that belong to the entry
}

// Confirmed reports the result of an operator's call, such as Open or Vote. It's emitted exactly once per ticket,
// unless the process exits first (spec replica-6). It follows the events of the entry that contains the call's
// operation.
type Confirmed struct {
	Ticket Ticket

	// Proposal is the proposal that the call opened or referred to, or 0 for a direct operation. If Err is
	// ErrAlreadyOpen or ErrKeyInUse, it's the proposal that was already open.
	Proposal module.ProposalID

	// Err is nil if the call took effect, and otherwise explains why the log skipped it. It's ErrNotMember if this node
	// left the committee before the operation reached the log. ErrResultUnknown is the only error that leaves it
	// uncertain whether the call took effect.
	Err error
}

// AutoRejected reports that this member is voting against a proposal without involving its operator. Err is ErrExpired,
// or the error from the module's Check or the reactor's Review.
type AutoRejected struct {
	Proposal module.ProposalID
	Err      error
}

// Failed reports a local problem that's preventing this member from submitting something, such as a panicking reactor
// or a direct operation that the log refuses. The replica retries the next time it consults the reactors, and lists the
// problem in its [Status] until it's resolved.
type Failed struct{ Err error }

// Gap reports that the state was replaced with a peer's snapshot. This node will never emit the events for slots From
// through To-1 (spec replica-9).
type Gap struct{ From, To uint64 }

// Released reports that a member that left the committee can now be shut down. The node knows that the next committee
// has decided an entry, which means that honest members of that committee have the old committee's last entry
// (spec membership-7). Each process emits Released at most once per departure.
type Released struct{}

// Diverged reports that the state hash in a committed entry doesn't match this member's state. The likely cause is a
// nondeterministic module. The replica stops applying entries and stops signing (spec replica-10).
type Diverged struct{ Slot uint64 }

// Halted reports that this member can't apply an entry. Err wraps ErrPanic if a module panicked, and is a
// [*VersionError] if this release doesn't support a version. The replica stops as it does for [Diverged], but keeps
// serving entries and blobs. A fixed release will resume at the same slot (spec upgrades-3).
type Halted struct {
	Slot uint64
	Err  error
}

// Fault kinds reported by a Replica, in addition to those in package consensus.
const (
	FaultBadMessage = "bad_message" // undecodable message
	FaultBadCommand = "bad_command" // oversized command, or one with an invalid signature
)
