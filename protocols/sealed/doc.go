// Package sealed gives two members a secret, authenticated channel across other
// members that forward its packets: Noise KK sessions between the overlay keys that
// their member cards bind to them.
//
// # Model
//
// A forwarder may read, drop, delay, repeat, reorder, change and invent packets,
// and may be a member itself. Both ends know the roster: who belongs, in which order,
// with which overlay key (X25519). Config.Context must be equal at both ends; it is a
// hash of all that, so that different rosters never meet.
//
//   - Integrity: a message handed up as from a member was sent by it to this member,
//     under the same roster.
//   - No repetition: each at most once in a session. Across sessions, and for a
//     message that its sender repeats, package acked drops repetitions above.
//   - Secrecy: whoever does not hold one of the two overlay keys learns lengths, rounded up, and
//     times. Theft of both keys later opens no session that has ended.
//   - No state that a forwarder can spoil: a forged packet costs at most work, and
//     that is bounded by a rate for each peer. Package overlay lets only packets
//     through that the peer signed, so that nobody else can use that rate up.
//
// The sender of a message is the member whose overlay key made the session, never a
// field in the packet. "Some member" is not enough, because forwarders are members;
// that the key is the one of the intended member is what keeps a forwarder out, and
// the number of hops does not matter.
//
// # Packets
//
// The comment in wire.go is their exact form. Nothing secret travels in a handshake:
// the first message of KK can be read later by a thief of the receiver's key, can be
// repeated, and can be forged by that thief (Noise, sections 7.4 and 7.5).
//
// # States, for each peer and handshake
//
//	initiator:  (none) --Send without a session, or rekeying due--> asking
//	            asking --timer--> asking, the same first message again
//	            asking --answer that verifies--> established: sends at once, to confirm
//	            asking --answer that does not--> asking: nothing changed
//	responder:  (none) --first message, newer than all before--> unconfirmed
//	            unconfirmed --the same first message--> the same answer again
//	            unconfirmed --data that opens--> established
//	both:       established --newer session established--> receives only
//	            receives only --nothing opened for RetireAfter--> (none)
//	            any --neither sent nor opened for IdleAfter--> (none)
//
// An answer is tried on a handshake built anew from the stored ephemeral secret,
// because the library's state is spoilt by one bad message (candidate rule). The
// responder sends nothing on a session before a packet of it opened: only then it
// knows that the first message was no repetition and no forgery.
//
// If both begin at once there are two sessions. Both receive on both; both send on
// the one that the member with the lower index began. If they do not agree on that
// for a while nothing is lost, because a session on which packets arrive stays.
//
// A member that restarted answers a packet of a session it does not know with a
// handshake of its own. There is no message that ends a session: it could be forged.
//
// # Persistence
//
// The package persists nothing. Sessions end with the process, and package acked resends the messages that were lost.
// Boot orders the handshakes of one member across its restarts: the caller persists it.
//
// # What is not guaranteed
//
// Messages may be lost or reordered. A forwarder sees their sender, recipient, timing and size. Confidentiality is not
// guaranteed against an attacker that holds an overlay key while the session is in memory.
//
// Sources: T. Perrin, The Noise Protocol Framework, revision 34, 2018, pattern KK;
// J. Donenfeld, WireGuard, NDSS 2017, for indices, confirmation and the refusal of old
// first messages; RFC 6479 for the window.
package sealed
