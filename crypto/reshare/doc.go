// Package reshare transfers threshold keys from one committee to the next, without changing the public keys or
// revealing a secret key to anyone. A single API handles both Bitcoin keys (BIP 445) and the RFC 9591 ciphersuites:
// keys and shares are plain bytes in their suite's encoding.
//
// Each old member (a dealer) splits its own share using a fresh polynomial. Any t of these dealings, weighted by their
// Lagrange coefficients, form a new sharing of the key among the new members (the receivers).
//
//	everyone    NewSession
//	dealer      Session.Deal                         -- dealing -->
//	everyone    Session.CheckDealing; Session.Combine once t dealings have passed
//	receiver    Transcript.Acknowledge               -- acknowledgement -->
//	            or, after ErrShare, Session.Complain -- complaint -->
//	everyone    Transcript.VerifyAck, Transcript.Record; or Session.VerifyComplaint, and Combine without that dealer
//	later       OpenRecord, Transcript.Shares
//
// A session with a single key can do without some receivers (see [Params.Absent]). Each dealer then proves that they'll
// be able to decrypt their shares, and they don't acknowledge anything.
//
// All functions are deterministic and all types are immutable. The caller must authenticate the sender of each dealing,
// give every member the same dealings, and never reuse a [Params.Ceremony]. See docs/spec/resharing.md for the formulas
// and rules.
//
// This package is a building block of package frostfed, and its API may change.
//
// # Limitations
//
//   - Old shares remain valid. An attacker who obtains a threshold of any one committee's shares has the key forever.
//   - The protocol has no security proof, and isn't specified in a BIP or RFC.
//   - The proof for absent receivers hasn't had outside review.
//   - Bitcoin key secrets and host key secrets are only handled by constant-time code. For the RFC 9591 groups, see
//     package rfc9591.
//
// # Sources
//
// Desmedt and Jajodia (1997) for the weighted sum. Wong, Wang and Wing (2002) for checking the constant term against
// the old public share. Share encryption follows ChillDKG, and complaints use the BIP 374 proof. Camenisch and
// Damgård (2000) for the proof for absent receivers.
package reshare
