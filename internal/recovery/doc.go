// Package recovery reads and writes a federation's recovery file.
//
// Apart from the members' master seeds, the recovery file contains everything needed to spend the federation's funds:
// the records that shares are derived from, the output descriptors for all addresses, and the bond scripts. It contains
// no secrets and is the same on every member, but it does reveal all addresses, and therefore all balances.
//
// [Parse] verifies a file, and [File.Shares] decrypts one member's shares. The format is defined in
// docs/spec/recovery.md.
//
// This package doesn't import the log or any module, so a rescue doesn't depend on the code that may have failed.
//
// # What Parse can't verify
//
// Each key's record is signed by the key's holders, but the file as a whole isn't signed. A forger can therefore
// rename keys, narrow address ranges, omit bonds, or make up an entire federation. That can hide funds from a scan
// until someone provides a genuine file. It can't redirect funds or expose a share, because a genuine share only
// decrypts in its own record. A forger can list a member as an absent holder in a made-up record, so being able to
// decrypt a share doesn't prove that the key or its record is genuine.
//
// Before using a file, compare it with your own by calling [File.Covers].
package recovery
