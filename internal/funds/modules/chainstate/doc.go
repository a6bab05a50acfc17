// Package chainstate implements the module that brings the Bitcoin chain into the replicated state. It's the other
// modules' only source of information about Bitcoin. Its name in the log is "chain".
//
// The [Module] stores recent block hashes, the watched scripts, the outputs that pay those scripts, and the fee rate.
// Higher-level modules tell it which scripts to watch, and follow new blocks by implementing [Observer].
//
// Each member's [Reactor] reads from that member's [Node] and votes for what it sees. A block enters the state once a
// quorum has filtered it down to the same transactions:
//
//	node --> filter (in a job) --> observation --> t votes --> outputs --> observers
//
// As a result, all members have the same UTXO set. New members receive it in a snapshot, and nobody ever rescans.
//
// If a member's node fails or falls behind, its [OutageService] tells the others, so that their status can say so.
//
// In this package, "node" always means a Bitcoin node, and "the state" is what the members have agreed on. An
// observation is a fact that members vote for automatically. It takes effect with a quorum of t votes, or two-thirds of
// the members. Up to f members, fewer than a third, may be faulty.
//
// A treasury key is a threshold key from which the federation derives addresses using BIP 32. The latest one is the
// current key. Former members keep their shares of older keys, so enough of them could collude to spend from those.
// Operators retire a key when they no longer trust it. Retired keys are still watched, because payers hold on to old
// addresses.
//
// The driver is the code that feeds this package its inputs and carries out its effects: a running member, the
// simulator or a test.
//
// The specification is in docs/spec/funds/chain.md.
//
// This package is a building block of package frostfed, and its API may change.
package chainstate
