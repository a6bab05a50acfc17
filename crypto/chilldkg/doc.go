// Package chilldkg implements ChillDKG (draft 0.3.0), a distributed key generation for FROST, with additions that let
// it run without a coordinator. The package does no I/O and stores nothing.
//
// This package is a building block of package frostfed, and its API may change.
//
// # The draft
//
// n participants, who know each other's host public keys, generate a threshold key. Any t participants can sign with
// it, and t-1 participants learn nothing about the secret key. In the draft they exchange four messages with an
// untrusted coordinator:
//
//	participant                       coordinator
//	participant_step1    -- pmsg1 -->  coordinator_step1
//	participant_step2    <-- cmsg1 --
//	                     -- pmsg2 -->  coordinator_finalize
//	participant_finalize <-- cmsg2 --
//
// pmsg1 carries Feldman commitments to a random polynomial, a proof of possession of its constant term, and the shares,
// encrypted to the host keys (SimplPedPop and EncPedPop in the draft). pmsg2 is a signature on everything that the
// participants must agree on (CertEq). The session has succeeded only when all n signatures exist. Together they are
// the certificate.
//
// The signed bytes and the certificate form the recovery data, which is public and self-verifying. [Recover] computes a
// participant's secret share from the recovery data and that participant's host secret key. An attacker who obtains a
// host secret key can therefore decrypt every share that was ever encrypted to that key.
//
// The errors of this package correspond to the draft's exceptions. The coordinator's steps exist only in the tests,
// which run the draft's vectors.
//
// # Without a coordinator
//
// The caller provides a reliable broadcast, and each participant computes the coordinator's part itself:
//
//  1. Broadcast the result of [SessionParams.Deal], which is pmsg1 with a proof of knowledge of its encryption nonce.
//  2. Check each dealing with [OpenDealing], and call [Combine] when all n have been delivered.
//  3. Broadcast the signature from [Round1.Certify], and check the other signatures with [SessionParams.VerifyCertSig].
//  4. Append the n signatures to [Round1.EqInput] to get the recovery data, and call [Recover].
//
// If a participant has received a bad share, Certify returns a [*BadSharesError]. That participant then broadcasts the
// result of [Round1.Complain] instead of a signature. Every participant passes the complaint to
// [SessionParams.ResolveComplaint], which identifies the same faulty participant for all of them.
//
// # Duties of the caller
//
//   - A participant must never send both a signature and a complaint, even across a restart. A session with an honest
//     complaint can then never complete.
//   - The randomness for Deal must differ in each session, and must stay the same across a restart.
//   - No address may be derived from the key until all participants have confirmed that they store the recovery data.
//
// # What is not guaranteed
//
// An unresponsive participant stalls the session, and the other participants cannot prove that it failed to respond.
// The proof of knowledge of the nonce, complaints and session IDs are additions of this project, which the draft's
// security proof does not cover. Only blame and progress depend on the reliability of the broadcast. Agreement on the
// key depends on the certificate alone.
//
// # Sources
//
// ChillDKG: https://github.com/BlockstreamResearch/bip-frost-dkg. SimplPedPop: Chu, Gerhart, Ruffing, Schröder,
// "Practical Schnorr Threshold Signatures Without the Algebraic Group Model", CRYPTO 2023. Encryption of shares: Pinto,
// Poettering, Schuldt, "Multi-recipient Encryption, Revisited", AsiaCCS 2014. Proofs of discrete logarithm equality:
// BIP 374.
package chilldkg
