// Package recovery reads and writes a federation's recovery file.
//
// The recovery file holds all that is needed to spend the federation's funds, except for the members' seeds: the
// records from which the shares follow, the output descriptors of all addresses, and the scripts of the bonds. It
// contains no secret and is the same at every member. It does reveal all addresses, and thus all balances.
//
// [Parse] verifies a file, and [File.Shares] opens one member's shares. docs/spec/recovery.md defines the format.
//
// The package imports neither the log nor any module, so a rescue does not depend on the code that may have failed.
//
// This package is a building block of package frostfed, and its API may change.
//
// # What Parse cannot verify
//
// Every holder of a key has signed the key's record, but nobody signs the file as a whole. A forger can therefore
// rename keys, narrow the ranges of addresses, leave out bonds, or invent a federation of its own. That can hide funds
// from a scan until somebody brings a genuine file. It cannot redirect funds or expose a share, because a member's seed
// opens only records that the member has signed. Compare a file with your own by [File.Covers] before you use it.
package recovery
