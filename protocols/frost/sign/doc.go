// Package sign makes signatures with t of n members: FROST with the coordination of ROAST. It serves keys of two
// schemes, BIP 445 for Bitcoin and RFC 9591 for other curves, through one small interface (scheme.go). It knows nothing
// of transactions: it signs items that its own member computed and approved.
//
// # Model
//
// There are n members, the network is asynchronous, and channels are authenticated. With the machine for acknowledged
// messages below, they are also reliable between living members. A signature needs t members that approve. Fewer than
// t cannot forge one, whoever coordinates: a coordinator chooses only who signs and with which nonces, and can waste
// nonces, not gain by them. If t honest members approve, all of them get the signature, while up to n-t others are
// silent or lie.
//
// # A signature
//
//	signer                     coordinator                 others
//	  Approve                    Approve                     Approve
//	  |--- READY (nonces) ------>|<-- READY (nonces) --------|
//	  |<-- SIGN (T, nonces) -----|   as soon as t are ready
//	  |--- PSIG ---------------->|   t of them
//	  |<-- DONE (signatures) ----|-------------------------->|   to all that sent READY
//	  Signed                     Signed                      Signed
//
//	READY  I approve this request, or expect to; here are fresh public nonces for one session, or none
//	NEED   coordinator -> signer: I need fresh nonces
//	SIGN   coordinator -> signer: the set T of signers, and what they must know of each other's nonces
//	PSIG   signer -> coordinator: partial signatures
//	DONE   anyone -> anyone: the signatures, verified by each receiver
//
// A member that expects to approve a request can Prepare it. Then READY and SIGN are exchanged before it approves, and only
// PSIG and DONE after that. It keeps each SIGN until then. READY promises nothing: nonces alone sign nothing.
//
// The items of a request are signed in lots of 64. Lots do not wait for each other, and each has another first
// coordinator. Items do not travel: each member uses its own, and READY carries their digest.
//
// # Nonces
//
// A signer makes nonces when a coordinator can use them: for the one whose turn it is when it approves, for others when
// they ask. Pairs are made for one coordinator, lot and process. SIGN names them by their hash. They are gone as soon as
// they sign, whatever follows. A signer without the named pairs, since it restarted, sends fresh ones. That is no fault.
//
// # Coordinators
//
// Members coordinate in the order of a hash over request and member. The caller can put one member in front, such as
// the member that asked for the signature: see ApproveWithCoordinator.
//
// A signer tells the next one that it approves when
// the one before it has had two seconds, and tells all in the end. So the first honest member that approved hears of all
// others that do, and can always coordinate. Members known to be away, or to lie, are told and not waited for. Several
// coordinators at once are safe: their nonces are different.
//
// A coordinator has a seat for each participant:
//
//	            READY (nonces)         SIGN              PSIG              it verifies
//	approves -----------------> ready ------> pending ---------> answered ------------> approves
//	   ^                                         |                    |                    |
//	   +----- READY: the nonces were lost -------+                    +--> out             +-- NEED
//
// While t members are ready it opens a session with t of them, as ROAST does. A session that does not complete has a
// signer that stays pending or is out permanently, so n-t+1 sessions are enough. Each loss of nonces can spoil one more, up
// to three for each member. The bound needs an answer to be verified before its signer is asked again. Otherwise only the
// final signature is verified.
//
// Two things are not in the paper. Beside a session that may still complete, the next one waits half a second. And the
// paper's signers send their next nonces with each answer, which most signatures would throw away: here a coordinator asks
// for them when a session failed, which then takes one round trip more.
//
// Members that were proved to lie, or are away, are asked to sign only if no t others are ready within half a second.
//
// # Proof of a bad partial signature
//
// With its host key a signer vouches for each PSIG: for the key with all public shares, the items, the nonces as the
// coordinator gave them, its own public nonces and the partial signatures. READY and PSIG carry hashes of the first four, so
// these messages alone show what it vouches for. The statement and this signature convict it before any stranger
// (VerifyProof). This holds for keys of both schemes.
//
// An honest member cannot be convicted. All that decides whether its partial signature is right is in the statement. It
// checks the same equation before it vouches, with the values that it vouches for. That equation holds whatever a
// coordinator chose: false nonces make a signature useless, not a partial signature wrong.
//
// # Bounds
//
// There is no limit that one member could use up for others. For each participant a lot holds one set of public nonces
// and one set of secret ones, and makes at most as many sets as a run can need. Messages about requests that are not
// approved yet share 256 KiB per sender. How many requests are approved is up to the caller.
//
// # What is durable
//
// Nothing here. Secret nonces live in memory only and have no encoder. Approvals must be durable before Approve is called, and
// so must signatures when Signed was handled: then members that were away are served after a restart, too (Wanted).
//
// # Not guaranteed
//
//   - A clone of a running memory (a VM snapshot, a forked migration) has the same nonces. If both copies sign, the share
//     is lost.
//   - A lying coordinator wastes its turn, two seconds long; nobody can prove that it lied about nonces.
//   - A liar that does not vouch for its partial signatures is dropped by the coordinator and convicted by nobody.
//   - Messages are not secret from members, and a member that approves learns who else does.
//   - The order of coordinators can be biased by whoever chooses the request.
//
// # Sources
//
// BIP 445 draft 0.12.1 (FROST3). RFC 9591. Ruffing, Ronge, Jin, Schneider-Bensch, Schröder: ROAST: Robust Asynchronous
// Schnorr Threshold Signatures, CCS 2022.
package sign
