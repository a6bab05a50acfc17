// Package module defines the interfaces between the replicated log and the modules that run on it.
//
// A module has two halves. The [Module] is a deterministic state machine, and every member has an identical copy. The
// [Reactor] is local to one member. It compares the module's state with the outside world, such as a Bitcoin node or a
// database, and reports the changes that the member wants to make.
//
// A module's state can change in two ways. A direct operation only needs the signature of the member that sent it. A
// [Motion] takes effect once a threshold of members have voted for it, at which point it's called a decision.
//
// Only the Module and Reactor interfaces are required. The rest are optional:
//
//   - A module may implement [HandoverObserver], [GuestAcceptor], [BlobOwner], [BlobCache], [Automatic] or [Versioned].
//     The membership module is the [Reconfigurer].
//   - A reactor may implement [Service], [Signer], [Preparer] or [Proposer]. It can embed [Passive] instead of
//     implementing the Reactor methods that it has no use for.
//
// These methods are called by the driver, which in practice is internal/member/core. They're all called from a single
// goroutine and must not block.
//
// This package is a building block of package frostfed, and its API may change.
package module
