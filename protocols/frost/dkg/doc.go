// Package dkg implements distributed key generation (DKG) for one threshold key among a fixed list of participants.
// Each of the n participants gets a share of the key, and no node ever holds the whole secret. Package
// protocols/frost/sign can then sign with any t shares. The protocol is ChillDKG, run over reliable broadcast instead
// of through a coordinator, or the same construction in an RFC 9591 ciphersuite.
//
// Each participant has a long-term secp256k1 key pair that ChillDKG calls its host key (no relation to a libp2p host).
// Shares are encrypted to the host key. We call its private half the host secret.
//
// A ceremony is one attempt to generate a key, and a [Machine] is one node's side of it. The machine doesn't do I/O:
// the caller broadcasts its payloads and runs its slow computations as jobs (see package protocols). It doesn't time
// out or exclude anyone either, so a single participant can block it. [Machine.Waiting] identifies that participant,
// and the caller may start a new ceremony without it.
//
// A participant that violates the protocol is convicted, meaning that the machine reports a fault against it.
// Nonparticipants can run the machine as observers and will reach the same verdicts.
//
// This package is a building block of package frostfed, and its API may change.
//
// # Protocol
//
// Each participant makes two broadcasts:
//
//  1. Its dealing, which contains commitments to a random polynomial and an encrypted share for every participant.
//  2. Its response, once all n dealings have been delivered and found to be well formed. If its shares match the
//     commitments, the response is a signature on the sum of the dealings. Otherwise it's a complaint, which lets
//     everyone decrypt the disputed shares and determine whether the dealer or the accuser is at fault.
//
// The sum of the dealings and the n signatures make up the record, which is public and self-certifying. [VerifyRecord]
// derives the public key from it, and [RecoverShare] derives a participant's secret share from it and that
// participant's host secret. A record is only valid for the ceremony that produced it.
//
// # Restarts
//
// The machine doesn't persist anything. After a restart, the caller creates a new machine and redelivers all
// broadcasts. Participants derive their randomness from their host secret and the session ID, so they produce the same
// bytes again even after losing their disk. For the same reason, a ceremony ID must never be reused for a second
// attempt.
//
// # Guarantees
//
// Secrecy requires fewer than t faulty participants. Agreement on the key relies only on the record, which every
// participant has signed. Progress and blame require a broadcast that delivers the same bytes to all honest nodes, such
// as package echo. Given such a broadcast:
//
//   - Either all honest nodes compute the same record, or none of them computes one.
//   - All honest nodes convict the same participants, and never an honest one.
//   - If there's no record once all broadcasts from honest participants have been delivered, Waiting lists at least one
//     participant, and everyone it lists is faulty. In an RFC 9591 suite, the latter needs t−1 honest participants.
//     With fewer, a dealer can copy an honest participant's public share, and both owners are listed.
//
// Most convictions come with a proof that outsiders can check with [VerifyProof]. There's no proof for a missing
// broadcast. There's also none for an invalid signature or a complaint about an undelivered dealing, because outsiders
// don't know which dealings were delivered.
//
// The last participant to deal can privately try many dealings to choose some bits of the public key. This is harmless
// for Schnorr signatures.
//
// Because the record is public, anyone who steals a participant's host secret can recover its share.
//
// # Sources
//
// ChillDKG draft 0.3.0 (Ruffing, Nick, Falbesoner), which builds on "Practical Schnorr Threshold Signatures Without the
// Algebraic Group Model" (Chu, Gerhart, Ruffing, Schröder, CRYPTO 2023). Packages crypto/chilldkg and crypto/rfc9591
// implement the cryptography and describe our additions to the draft.
package dkg
