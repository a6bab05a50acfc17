// Package member runs a single member. Its event loop drives a [core.Core] and connects it to a network, a database and
// a clock.
//
// The loop collects the pending inputs, ticks the core, and writes the whole batch's records together. Only then does
// it send messages, publish events and return results to callers. That way one write covers many messages, and the
// member doesn't send anything it could contradict after a restart. A failed write stops the member, because its
// in-memory state is then ahead of the disk.
//
// Both the library and the RPC service go through [Member] and its handles: [Signing], [Proposals], [Keys] and
// [Members]. Their methods are safe to call from any goroutine unless documented otherwise. If a method returns an
// error, it hasn't changed anything, unless the error is an [*UnknownOutcomeError].
//
// The loop's state, including the core, isn't reachable from a Member. It lives in the loop type (loop.go), which
// documents the ownership rules. An operation passes a function to [Member.Await] (task.go), and the loop runs it with
// a [LoopContext] that gives access to that state.
//
// [Open] assembles a member from a [Config]. view.go derives names and roles from the core, approve.go contains the
// code shared by all approvals, and notice.go defines the user-visible events. Package funds adds Bitcoin support
// through an [Extension].
//
// Package datadir manages the member's data directory, and package peering configures its host. Package setup handles
// the operations that don't need a running member: creating and joining a federation.
//
// A binding is the log's permanent decision on which payload a key with double-sign protection may sign for a
// reference.
package member
