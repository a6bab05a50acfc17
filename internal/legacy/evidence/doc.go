// Package evidence turns what members hold against each other into files that
// anybody can check: who broke which rule of which federation.
//
// It lies above the protocol packages, each of which makes and verifies proofs of
// its own faults, and beside package federation, which collects them: a verifier
// needs no daemon, no key and no network, so it must not need a Core either.
//
// # What counts as evidence
//
// Only what a member signed with its host key and no correct member signs: two
// broadcasts under one topic, a wrong first message of a key generation, a share
// that its receiver proves to be bad, a complaint that is false, a complaint and a
// certificate signature of the same session, a partial signature that does not
// verify. What rests on somebody's word is suspicion and has no file: that a
// coordinator says so, that nobody answers, that a message came which nobody asked
// for, that a signature sent to one member alone was wrong.
//
// A thief of a member's host secret can sign in its name, and so can a
// second copy of its data folder, or an older one restored: then the evidence is
// true of the key, and its owner has to explain.
//
// # The file
//
// A PEM block "FROSTFED EVIDENCE" of a charter, a scope if it is about an epoch or its key
// generation, and a proof as the package that found the fault encodes it.
//
// Charter and scope say who the members are and which keys they have, and hash to the
// context that every signature in the file binds. They do not say that this federation, or
// this epoch of it, exists: anybody can invent one in which a member's name stands beside
// another key. So two things must be known from elsewhere. The caller compares the federation
// ID, and Verify wants the culprit's keys on a card of the charter, or in an epoch that the
// chain proves. A key that was used in a failed key generation only convinces nobody but the
// members who took part.
//
// There is one file for one proof: whatever Parse takes, PEM returns again, so a
// file with one byte changed is another proof or, as tests hold, none.
package evidence
