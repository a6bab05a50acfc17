// Package acked turns the best-effort envelopes of package protocols into messages
// that arrive exactly once and in order, for as long as both processes live.
//
// # Model
//
// The transport authenticates the peer a frame comes from. Otherwise it may lose,
// repeat, delay and reorder frames. A peer may restart at any time, and it may be
// malicious; then it harms only its own conversation with us. There is one
// conversation per peer and in it one lane per protocol. Lanes do not wait for each
// other, and peers do not wait for each other: a peer that does not acknowledge
// costs a bounded outbox and one frame burst per back-off, never anyone's progress.
//
// # What is guaranteed
//
// Between two boots, one of either peer: what is handed up on a lane is a prefix of
// what was sent on it, without gaps or repetitions. If both stay alive, in contact
// and within the bounds of the outbox, all of it is handed up, quiet messages at the latest after the
// next one that is not quiet. Whenever that fails,
// because the peer restarted or its outbox overflowed, Resumed says so after the
// peer can be spoken to again, and the machines above repeat what matters.
//
// # Messages
//
//	hello  who I am (boot); a question (ping) and the answer to one (pong)
//	data   one frame of a lane: whole small messages packed together, or a fragment
//	       of a large one; carries an acknowledgement
//	ack    acknowledgement alone: the next frame expected, and those held beyond it
//	quiet  as data, but it is acknowledged only by what the peer sends next in return
//
// Quiet frames carry messages whose sender notices by itself if one is lost (SendQuietly). No
// timer runs for them. If one is lost while the connection lasts, it is sent again when a later
// frame of its lane has arrived. So votes cost no acknowledgements, and still arrive in order.
//
// The comment of frame in wire.go is their exact form.
//
// # Boots
//
// Each process draws a random boot. Every frame names the sender's and the one of
// the receiver the sender believes in, data and ack both at once; these are ignored unless both are
// right, so that frames of a dead process never mix with those of a living one. A
// boot is believed only when it answers a question that we asked:
//
//	unknown --hello(ping k)--> asking --hello(pong k) from boot b--> talking to b
//	talking to b --frame from or for another boot--> asking, still talking to b
//	asking --hello(pong k) from boot b--> talking to b
//	asking --hello(pong k) from boot c--> both windows reset, Resumed, talking to c;
//	                                      not sooner than a second after the last
//
// Peers come and go (Add, Remove). A conversation with one that comes back has a boot
// of its own, so that to the other end it looks like a restart.
//
// # Time-outs
//
// While the peer is up and owes an answer one timer runs. When it fires everything
// the peer has not said it holds is sent again, and the wait doubles, up to half a
// minute. The first wait follows the measured round trips (protocols.Estimate), and is at
// least a second. Any new acknowledgement ends the doubling, and so does PeerUp, which also
// resends at once. A frame is also sent again, once, when the peer holds three later
// ones of its lane. After 15 seconds without an answer, or up to 30 on a slow path, Stalled is reported,
// once, and Recovered when an answer comes. Stats.Attempts counts the time-outs, for
// a caller that chooses between several routes to a peer.
//
// # Persistence
//
// The package persists nothing. An acknowledgement is sent only after the effects of the message are committed, so a
// receiver that crashes has either made a message durable, in the form its own machine chose, or not acknowledged it. A
// sender that crashes restores the machines above, which repeat what is unfinished from their own records. A log of
// messages here would store everything a second time.
//
// One case remains: a fragment is acknowledged when it is held in memory, before
// its message is complete. If the receiver then crashes, its new boot gives Resumed.
//
// # What is not guaranteed
//
// Messages in different lanes are not ordered. A message sent before Resumed may be lost. Two runs of a node may get
// the same identifier, which is 64 random bits. A message may not reach a peer that is up but never acknowledges;
// Stalled reports that case.
//
// The window with cumulative and selective acknowledgements follows TCP (RFC 9293
// section 3.8, RFC 2018), the exchange of boots the three-way handshake with its
// protection against old duplicates (RFC 9293 section 3.5).
package acked
