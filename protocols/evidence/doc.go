// Package evidence turns proofs of misbehavior into files that anyone can verify. A verifier only needs the file and
// the federation ID, not a daemon, a charter or a list of keys.
//
// Evidence comes from five sources:
//
//   - two different broadcasts on the same topic (package echo)
//   - a bad dealing or false complaint during key generation (package dkg)
//   - an invalid partial signature (package sign)
//   - conflicting votes in two log slots (internal/protocols/consensus)
//   - a bad share during resharing (package reshare)
//
// There's no way to prove that a member failed to respond, or that it sent an invalid message it didn't sign.
//
// This package is a building block of package frostfed, and its API may change.
//
// # Why an honest member can't be framed
//
// Each file describes its own scope: a committee, a ceremony or a resharing session. Anyone can make up a scope, so the
// verifier doesn't trust it. What makes it reliable is the culprit's own signature, which covers the scope's hash. That
// hash in turn covers the federation ID and every key and parameter the verdict depends on, so tampering with the scope
// invalidates the signature. The signature is made with the identity key, which is embedded in the culprit's peer ID.
//
// # Limitations
//
// A verdict doesn't show that the culprit is or ever was a member, since a faulty peer can make up a scope and
// incriminate itself. Before acting on a verdict, callers should check that the culprit is one of their members.
//
// Evidence shows what a key signed, not who was using it. It can also be produced by someone who stole the key, by two
// running copies of the same member, or by a member restored from an old backup. Honest members can also be
// incriminated if the log loses entries; see [Caveat] and docs/security/evidence.md.
package evidence
