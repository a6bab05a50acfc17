// Package dkg generates threshold keys among the members of a federation:
// ChillDKG without a coordinator, over reliable broadcast.
//
// # Model
//
// n members (n <= 128), all of which take part in the first attempt; t of them will sign. The network
// is asynchronous: messages between correct members arrive in the end. Up to f = (n-1)/3 members may be
// faulty for what this package says about progress and about blame. The key is secret,
// and all members have the same one, whatever f is and whatever broadcast delivers: the certificate
// guarantees that, which all participants sign. So one participant that lies or is silent stops an attempt.
//
// The machine reports which members it would exclude (Accused), and does not decide. The caller does,
// alike for all members, and calls Exclude: the next attempt begins among the rest. With at most f faulty
// members and messages that arrive within the time-out, a ceremony ends with a key.
//
// A ceremony makes a key for Bitcoin or, if it names a Suite, one of RFC 9591 (crypto/rfc9591). They differ
// in group and in the sizes of messages only (suite.go). Session IDs of different suites are never equal.
//
// # Messages
//
// Members say nothing to each other but by reliable broadcast, under the topic "dkg/<hex session id>/<part>":
//
//	m1        ChillDKG's first participant message (33t+32n+97 bytes) and a proof of knowledge of
//	          its encryption nonce (64), which makes later complaints safe
//	signature 64 bytes: ChillDKG's signature on what the session agreed on
//	complaint instead of it: shares for the sender that do not fit their commitments, with proofs; and which first
//	          messages it means, as their senders signed them
//
// The session ID hashes t, the host keys of the participants in order, the
// ceremony's ID and the attempt, which is the number of excluded members.
//
// # States
//
//	sharing --- all m1 --> checking --- sound, signed --> certifying --- all signatures --> complete
//	   |                      |                               |
//	   +----------------------+----> failed <-----------------+
//	          a participant is convicted, or excluded
//
// All honest members are delivered the same bytes, judge them alike and convict the same participants: for a wrong first
// message, for a bad share that a complaint proves, for a false complaint, or for a wrong signature. A failed session is
// never continued. But a member that signed cannot take that back: if the last signature turns up late, the
// key exists, and the session is complete. So signatures of all outrank every verdict. Both keys
// are sound then, if a later attempt has made one too, and all members come to hold both. The one of the lowest attempt is
// preferred.
//
// A member accuses nobody of silence when more are silent than may be excluded, or when its own broadcast was not delivered
// to it: then it may be the one that is disconnected.
//
// Each participant has its share before it signs. So when one member sees all signatures, each honest one is able to use
// the key as soon as broadcast has brought it the same signatures.
//
// # Proof
//
// Broadcasts are signed, so verdicts are proved to
// strangers: Fault.Proof holds the parameters of the session, which give its ID, the
// broadcasts, and their signatures; VerifyProof judges them again. Reliable broadcast
// protects members from a sender that signs two messages, but not strangers, who see
// only what they are shown. So a complaint carries hash and signature of each first
// message it is about, and holds against no other one.
//
// # Persisted, and why
//
// The ceremonies, and who was excluded. All else follows from broadcasts, which package echo keeps and delivers again
// after a restart. What this member says follows from them and from its host secret, so it never says two different things,
// even if it lost its disk: it signs or complains, and never does both. The share is
// computed again after every restart, and leaves in a KeyActive event.
//
// # Not guaranteed
//
//   - Termination with more than f faulty or silent members, or when a ceremony cannot do without one.
//     Progress and Sessions name who is missing.
//   - Agreement on success at any one time. Members learn of the signatures at
//     different times, and one may fail a session that others complete.
//   - Its share for a member that lost its disk, while fewer others are left than broadcast needs.
//   - Proof for strangers of silence, of a wrong signature, or of a complaint about
//     a first message that its accused signed and that was never delivered: strangers cannot know which
//     one was. Two signatures of the accused are proof against that one.
//   - Anything, once a host secret leaks: with the broadcasts, which are public,
//     it gives the share. The host key of a key in use must never be erased.
//   - An unbiased key: the last to broadcast may abort to choose among a few
//     keys, which is harmless for Schnorr signatures.
//
// # Sources
//
// ChillDKG draft 0.3.0 (Ruffing, Nick, Falbesoner), on SimplPedPop and EncPedPop
// of "Practical Schnorr Threshold Signatures Without the Algebraic Group Model"
// (Chu, Gerhart, Ruffing, Schröder, CRYPTO 2023); all signatures together are its
// CertEq. Reliable broadcast: Bracha, "Asynchronous Byzantine agreement
// protocols" (1987).
package dkg
