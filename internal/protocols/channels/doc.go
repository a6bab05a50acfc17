// Package channels provides reliable message delivery among a federation's nodes, even as the set of nodes changes.
//
// Package acked handles ordering, acknowledgements and retransmission. Its frames use a direct link when there is one.
// Otherwise, package sealed encrypts them end to end, and package overlay forwards them through other nodes:
//
//	Send, Received
//	      |
//	    acked ------------------+
//	      |                     |
//	      |              sealed, overlay
//	      |                     |
//	link to the peer    links to neighbors
//
// Messages on each protocol are delivered once and in order. If any may have been lost, the sender gets an [Up] event
// and should resend whatever that peer still needs.
//
// A neighbor is a peer that we have a direct link to. A conversation is the per-peer state kept by package acked:
// sequence numbers and unacknowledged messages.
//
// The driver is the code that feeds this package its inputs and carries out its effects: a running member, the
// simulator or a test.
//
// The protocol is specified in docs/spec/transport.md, and its timing rules in docs/spec/timing.md.
//
// # Roster changes
//
// The roster lists the nodes that belong to the federation. Each node computes it from its own position in the log, so
// nodes disagree during every change, and one that was offline may have a very old roster. Three rules deal with this:
//
//  1. Conversations are independent of the roster. A conversation lasts as long as the peer is in the roster or has a
//     direct link, so a roster change never interrupts two neighbors. A neighbor outside the roster is restricted to
//     [protocols.Log], whose entries carry certificates.
//  2. Nodes only forward for each other if they have the same roster. A node builds a new overlay for each roster and
//     announces the roster's hash to its neighbors. A link is used for routing once both ends list it in that
//     overlay's link states.
//  3. If a neighbor has a different roster, a node reports [Up] for it when its own roster changes, and every 15
//     seconds after that. The log responds by sending its position, and whichever node is behind fetches the missing
//     entries over the direct link.
//
// A new roster therefore spreads one link at a time, and the overlay re-forms behind it. It reaches every honest node
// as long as they form a connected graph. In the meantime, each earlier overlay keeps forwarding for 15 seconds.
//
// # Failure detection
//
// A peer is up if we have a link or route to it, have received a frame from it since getting that path, and haven't
// been waiting 15 seconds for an acknowledgement. A route alone isn't enough, because a faulty forwarder can claim to
// have a link to a dead node.
//
// A forwarded peer is probed after 10 seconds of silence, so a failure is detected within 25 seconds even if the
// federation is idle. A slow path gets up to 15 seconds more. Fast direct links aren't probed. The driver must monitor
// them and call [Machine.LinkDown], as package p2p does with its heartbeat.
//
// A relay could let heartbeats through and little else. The driver therefore identifies relayed links with
// [Machine.SetRelayed], and a route takes over if one of them falls behind.
//
// # Persistence
//
// The only thing persisted is the overlay's incarnation number, which lets other nodes reject replayed frames. It's
// incremented for every overlay this node builds, regardless of the roster, because an earlier roster can recur.
package channels
