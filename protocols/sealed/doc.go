// Package sealed gives two members a confidential, authenticated channel when other members forward their packets. It
// runs Noise KK sessions between the members' overlay keys, which are the X25519 keys in their cards.
//
// docs/spec/transport.md specifies the protocol, under "End-to-end encryption".
//
// This package is a building block of package frostfed, and its API may change.
//
// # Model
//
// A forwarder may read, drop, delay, replay, reorder, modify and forge packets, and may be a member itself. Both ends
// know the roster: the members, their order and their overlay keys. Config.Context is a hash of the roster and must be
// equal at both ends, so a handshake between members with different rosters fails.
//
//   - Integrity: a message that is delivered as coming from a member was sent by that member to this member, under
//     the same roster.
//   - Replay protection: each packet is accepted at most once. Package acked drops the duplicates that arise when
//     a sender resends a message.
//   - Confidentiality: an attacker without either overlay key learns only the timing and the padded lengths.
//     A later theft of both keys does not reveal sessions that have ended.
//   - Robustness: a forged packet changes no session, and the work that it causes is rate-limited for each peer.
//     Package overlay delivers only packets that the peer has signed, so no other member can use up that rate.
//
// The sender of a message is the member whose overlay key established the session; it is never read from a field of the
// packet. Forwarders are members too, so it would not be enough to check that a key belongs to some member. Each
// handshake uses the key of the intended peer, which excludes any number of forwarders.
//
// # Packets
//
// The comment at the top of wire.go gives the exact encoding. Handshakes carry no secrets, because the first message of
// KK can be replayed, and an attacker that steals the receiver's key can decrypt and forge it (Noise, sections 7.4 and
// 7.5).
//
// # States of a handshake and its session
//
//	initiator:  (none)        --Send without a session, or rekeying due-->  initiating
//	            initiating    --timer-->                     initiating; resends the same first message
//	            initiating    --valid answer-->              established; sends at once, to confirm
//	            initiating    --invalid answer-->            initiating; nothing changes
//	responder:  (none)        --first message, the newest so far-->  unconfirmed
//	            unconfirmed   --the same first message-->    unconfirmed; resends the same answer
//	            unconfirmed   --data that decrypts-->        established
//	both:       established   --newer session established-->         receive-only
//	            receive-only  --nothing received for RetireAfter-->  (none)
//	            any           --unused for IdleAfter-->              (none)
//
// The initiator checks each answer against a handshake state that it rebuilds from the stored ephemeral secret, because
// one invalid message corrupts the Noise library's state. The responder sends nothing on a session until it has
// decrypted a data packet of that session. Only that packet proves that the first message was neither replayed nor
// forged.
//
// If both ends initiate at once, two sessions result. Both ends receive on both sessions, and send on the session that
// the member with the lower index initiated. No message is lost if they briefly disagree, because a session is kept
// while packets arrive on it.
//
// A restarted member that receives a packet of an unknown session initiates a new handshake. No message closes a
// session, because such a message could be forged.
//
// # Persistence
//
// The package persists nothing. Sessions end with the process, and package acked resends the messages that were lost.
// Config.Incarnation orders the handshakes of one member across its restarts, and the caller persists it.
//
// # Not guaranteed
//
// Messages may be lost or reordered. A forwarder sees their sender, recipient, timing and size. Confidentiality is not
// guaranteed against an attacker that holds an overlay key while the session is in memory.
//
// Sources: T. Perrin, The Noise Protocol Framework, revision 34, 2018, pattern KK; J. Donenfeld, WireGuard, NDSS 2017,
// for session indices, key confirmation and the refusal of old first messages; RFC 6479 for the replay window.
package sealed
