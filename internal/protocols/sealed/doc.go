// Package sealed provides a confidential, authenticated channel between two members whose packets are forwarded by
// other members. It runs Noise KK sessions between their overlay keys, which are the X25519 keys in their member cards.
//
// The protocol is specified under "End-to-end encryption" in docs/spec/transport.md.
//
// # Model
//
// A forwarder may read, drop, delay, replay, reorder, modify or forge packets, and may itself be a member. Both ends
// know the roster: the members, their order and their overlay keys. Config.Context is a hash of the roster and must
// match at both ends, so members with different rosters can't complete a handshake. The channel guarantees the
// following:
//
//   - Integrity: if a message is delivered as coming from a member, that member sent it to us, using the same roster.
//   - Replay protection: each packet is accepted at most once. Duplicates caused by the sender retransmitting a message
//     are dropped by package acked.
//   - Confidentiality: an attacker who has neither overlay key learns only the timing and padded lengths. Stealing both
//     keys later doesn't reveal sessions that have already ended.
//   - Robustness: a forged packet doesn't affect any session, and the work it causes is rate-limited per peer. Package
//     overlay only delivers packets signed by the peer, so other members can't use up that limit.
//
// The sender of a message is the member whose overlay key established the session. It's never read from a field in the
// packet. Since forwarders are members too, it wouldn't be enough to check that a key belongs to some member. Instead,
// each handshake uses the key of the intended peer, which keeps out forwarders no matter how many there are.
//
// # Packets
//
// See the top of wire.go for the exact encoding. Handshake payloads don't contain any secrets, because KK's first
// message can be replayed, and an attacker who steals the receiver's key can decrypt or forge it (Noise, sections 7.4
// and 7.5).
//
// # Handshake and session states
//
//	initiator:  (none)        --Send without a session, or rekeying due-->  initiating
//	            initiating    --timer-->                     initiating; resends the same first message
//	            initiating    --valid answer-->              established; confirms immediately
//	            initiating    --invalid answer-->            initiating; nothing changes
//	responder:  (none)        --first message, the newest so far-->  unconfirmed
//	            unconfirmed   --the same first message-->    unconfirmed; resends the same answer
//	            unconfirmed   --data that decrypts-->        established
//	both:       established   --newer session established-->         receive-only
//	            receive-only  --nothing received for RetireAfter-->  (none)
//	            any           --unused for IdleAfter-->              (none)
//
// A single invalid message corrupts the Noise library's handshake state, so the initiator rebuilds that state from the
// stored ephemeral secret for each answer it checks. The responder doesn't send on a session until it has decrypted a
// data packet on it, because only that proves the first message wasn't replayed or forged.
//
// If both ends initiate at the same time, they end up with two sessions. They receive on both, and send on the one
// initiated by the member with the lower index. A session is kept as long as packets keep arriving on it, so no
// messages are lost if the two ends briefly disagree.
//
// When a restarted member receives a packet for an unknown session, it starts a new handshake. There's no message for
// closing a session, since it could be forged.
//
// # Persistence
//
// This package doesn't persist anything. Sessions end with the process, and package acked retransmits any lost
// messages. The caller persists Config.Incarnation, which orders a member's handshakes across restarts.
//
// # Limitations
//
//   - Messages may be lost or reordered.
//   - Forwarders can see their sender, recipient, timing and size.
//   - Confidentiality isn't guaranteed against an attacker who has an overlay key while the session is in memory.
//
// # Sources
//
//   - T. Perrin, The Noise Protocol Framework, revision 34, 2018 (the KK pattern)
//   - J. Donenfeld, WireGuard, NDSS 2017 (session indexes, key confirmation, rejecting old first messages)
//   - RFC 6479 (the replay window)
package sealed
