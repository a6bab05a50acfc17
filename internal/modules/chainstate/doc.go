// Package chainstate is the module that brings Bitcoin into the replicated state. Other modules learn about Bitcoin
// only from it. The module's name in the log is "chain".
//
// The [Module] holds the newest blocks' hashes, the watched scripts, the outputs that pay those scripts, and the fee
// rate. Modules above it say which scripts to watch, and follow the blocks as an [Observer].
//
// The [Reactor] reads one member's [Node] and votes for what that node shows. A block enters the state when a threshold
// of members have filtered it to the same transactions:
//
//	node --> filter (in a job) --> observation --> t votes --> outputs --> observers
//
// So all members have the same UTXO set, and a new member receives it with the snapshot. Nobody ever rescans.
//
// The rules C1 to C12 are in docs/spec/chain.md.
//
// This package is a building block of package frostfed, and its API may change.
package chainstate
