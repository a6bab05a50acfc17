// Package replica runs modules on a Byzantine fault tolerant log. It's specified in docs/spec/replica.md, and also
// relies on rules from consensus.md, membership.md and timing.md in the same directory.
//
// Members sign commands, and package consensus orders them into entries. A command contains its author's current
// observations and a list of operations: direct operations, new proposals, votes and withdrawals. A proposal is written
// to the log, where it's assigned a number and ends only once. An observation only appears in the log as a hash. Its
// content is a blob that each voter computes for itself.
//
// The package has two layers. The state is what all members have in common, and is a deterministic function of the
// entries. A [Replica] is the node-local layer around it. Like a Kubernetes controller, it asks the reactors what they
// want, submits the difference from the current state as a command, and repeats until the two match.
//
// A single log spans all committees. Each committee runs its own consensus instance, which ends with a closing entry
// that identifies the next committee. Nodes outside the committee follow the log by verifying certificates.
//
// A replica only keeps recent entries. After a restart, or if it falls too far behind, it resumes from a snapshot of
// the state. A snapshot is a tree of blobs whose root hash is included in the next entry, so each blob can be verified
// as it arrives.
//
// The driver is the code that feeds this package its inputs and carries out its effects: a running member, the
// simulator or a test. The confirmed date is the last wall clock reading that another member's clock agreed with, plus
// the monotonic time elapsed since then.
//
// # Terms
//
//   - A proof is an entry together with its certificate; see [consensus.VerifyProof].
//   - A pending operation is one call made for the operator, such as [Replica.Vote]. It becomes one or more
//     operations in a command.
//   - A guest is a node outside the committee, such as a pending member. Members relay its direct operations into
//     the log.
//   - A seat is a member's role in the current committee's consensus instance.
//   - The history is the recent part of the log that a node keeps. A checkpoint is a snapshot in the history.
//   - A succession is a closing entry plus the members of the committee it appoints. The committee chain is the list
//     of all successions.
//
// # Guarantees
//
// If each committee has n members, at most f of them are faulty, and t is the [module.Committee] threshold, then:
//
//   - Honest members apply the same entries and reach the same state.
//   - Every decision had votes from at least t-f honest members of the committee that made it.
//   - A proposal can't be decided after it has ended, even if a member replays old commands or restores an old disk.
//   - A command can't halt the log, because an entry's validity never depends on its operations.
//
// All four guarantees assume that the modules are deterministic and don't panic while changing their state.
//
// # Reading order
//
// The replicated state is in entry.go, state.go, execute.go, proposals.go, observations.go, versions.go and
// snapshot.go. The node-local layer starts in replica.go and covers:
//
//   - writing to the log: operator.go, reactors.go, review.go, relay.go and reconcile.go
//   - participating in consensus: seat.go, mempool.go and holding.go
//   - applying and storing the log: apply.go, history.go, committeechain.go and blobs.go
//   - exchanging it with peers: serve.go, follow.go, download.go and successions.go
//   - joining, restored and former nodes: trust.go, joining.go and former.go
package replica
