// Package overlay carries packets between members that aren't directly connected, by forwarding them through other
// members. It sends signed frames over node-disjoint routes, and floods them as a last resort.
//
// The driver is the code that feeds this package its inputs and carries out its effects: a running member, the
// simulator or a test.
//
// The protocol is specified under "Forwarding through other members" in docs/spec/transport.md.
//
// # Model
//
// Members are the vertices of a graph whose edges are connections authenticated by the transport. Every member knows
// the roster and all identity keys. Up to b members (Config.Faulty) are Byzantine: they may drop, delay, replay,
// reorder, modify or forge frames, and advertise links that don't exist. The overlay guarantees the following:
//
//   - Every delivered frame was signed by its source, for this member and this roster. Forwarders can read the body,
//     which is why package sealed encrypts it.
//   - Budgets permitting, a flooded frame reaches every member that's connected to the source by a path of honest
//     members. This is the best any protocol can do, since Byzantine members that form a cut can block every frame.
//   - Of any b+1 node-disjoint routes in the sender's view, at least one consists only of honest members. A link can
//     only be advertised by its two ends, so that route's links are real, and it works no matter what false links the
//     view contains. However, Byzantine members can leave the view with fewer routes than that.
//   - If two members have no link but share an honest neighbor, over links without relays, then the b+1 routes that
//     each of them chooses include an honest one, whatever the Byzantine members announce. The first four may not.
//   - Frames are only forwarded for members. Each member has a budget, which is shared equally among its destinations.
//
// # Frames
//
//	routed       sent to one member, along a route chosen by the source
//	flood        sent to one member, through all members
//	short flood  a flood that isn't forwarded to the source's neighbors, and that the
//	             destination's neighbors only pass on to the destination
//	link state   a list of the source's neighbors, sent to all members; it isn't forwarded
//	             to those neighbors, since they get it directly from the source
//
// See the top of wire.go for the exact encoding. The source signs the entire frame, and nothing in it changes in
// transit. The next hop will detect any tampering, so a forwarder gains no more from modifying a frame than from
// dropping it. Honest members only forward frames they've verified, so a neighbor that sends a bad signature must be
// faulty, and is ignored for a while.
//
// # Frame processing
//
//	neighbor's budget --> size and encoding --> roster, source and destination
//	   --> position on the route and previous hop --> replay check, source has budget left
//	   --> signature --> mark as seen, charge the source --> deliver or forward
//
// Until the signature has been verified, nothing is recorded and only the neighbor is charged. A link may be slower
// than the budgets allow, so the driver sends each neighbor's frames through a [Queue] and a [Pacer].
//
// # Replay protection
//
// A frame is identified by its source, the source's incarnation and a sequence number. The incarnation is a counter
// that increases every time the source starts. Each member tracks the latest incarnation and a window of sequence
// numbers per source, so it only processes a frame once. When a body is sent over several routes, each copy is a
// separate frame with its own sequence number, so one copy can't suppress another.
//
// # Escalation
//
// The caller passes in the number of previous attempts, as counted by package acked. This determines how the frame is
// sent:
//
//	0       the route that has gone longest without a failure; ties go to two-hop routes, then to the cheapest
//	1       all disjoint routes: b+1 of them, but at least two, and at most four until there have been four failures
//	2, 3    a short flood, which is also used when no route is known
//	4, ...  a full flood
//
// Retries are charged to a small, separate budget (see copies.go). When that runs out, a retry is sent over just the
// next route.
//
// Acknowledgements aren't themselves acknowledged, so a member that only sends acknowledgements would never escalate on
// its own. Instead, the member waiting for them floods its message, and the receiver responds to a flood with the same
// kind of flood.
//
// A route fails if it was the only one used for a message and the acknowledgement doesn't arrive in time (see
// [Machine.Unanswered]). A failure demotes the route for a while, but never removes it.
//
// A forwarder can steer all of this by keeping and releasing frames, so it's only best effort. Eventual delivery
// relies on salvages, which have their own frames and budget (see salvage.go).
//
// # Link lifecycle
//
//	unknown             --Link up-->                   up: in our link state; the neighbor is sent any it's missing
//	up                  --Link down-->                 down: no longer in our link state
//	claimed by one end  --claimed by the other end-->  used for routes
//	claimed             --a link state expires-->      forgotten
//
// # Persistence
//
// Only the incarnation is persisted, before the first frame is sent. Without it, peers would mistake a restarted
// member's frames for replays.
//
// Config.MinIncarnation keeps a member restored from old records from reusing an incarnation. In case a clock was
// wrong, the other members keep its latest link state, and send it back whenever they see the member use an earlier
// incarnation. The member then skips ahead to a later one (see [IncarnationRaised]).
//
// # Limitations
//
//   - Any individual frame may be lost. Package acked retransmits its contents.
//   - If every route passes through a Byzantine member, frames only arrive by flooding, which is too slow for the log.
//     Even with an honest route, we know of no useful bound on latency.
//   - Forwarders can see a frame's source and destination.
//   - The overlay doesn't identify forwarders that drop frames.
//
// # Sources
//
//   - R. Perlman, Network Layer Protocols with Byzantine Robustness, 1988 (signed link states, per-source budgets)
//   - D. Dolev, The Byzantine Generals Strike Again, 1982, and K. Menger, 1927 (the number of routes)
//   - J. W. Suurballe, Disjoint Paths in a Network, 1974
//   - RFC 6206 (repeating link states)
package overlay
