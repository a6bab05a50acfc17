// Package overlay carries packets between members over other members, where there is
// no connection between the two: signed frames over disjoint routes, and as the last
// resort to everybody.
//
// # Model
//
// The members are the vertices of a graph; an edge is a connection between two, both
// ends of which are authenticated by the transport. Up to b members (Config.Faulty)
// are malicious: as forwarders they drop, delay, repeat, reorder, change and invent
// frames, and claim links that do not exist. Roster and identity keys are known.
//
//   - A frame delivered as from a member was signed by it, for this member, under
//     this roster. Its content is as public as the route: package sealed closes it.
//   - What is flooded reaches every member that is connected by honest ones, as far
//     as their budgets go, whatever the malicious do. That is the best possible: no
//     frame gets past a cut of malicious members.
//   - Of b+1 routes without a common member in the sender's view one has honest
//     members only, and its links are real: a link between honest members is claimed
//     by them alone. So it delivers, whatever lies are in the view.
//   - Nobody but members is carried for, and each within a budget that nobody else
//     can spend.
//
// # Frames
//
//	routed      to one member, along the members it names
//	flood       to one member, over everybody
//	link state  to everybody: with whom the source is connected. It is not forwarded to
//	            the source's own neighbours
//
// The comment of frame in wire.go is their exact form. Nothing in a frame changes on
// its way, and all of it is signed by its source. So a forwarder that changes one is
// found out by the next, and one that meddles with what is first to arrive gains
// nothing over one that drops. An honest member hands over nothing that it has not
// verified: a member that hands over a bad signature did it itself, and is ignored for a while.
//
// # What happens to a frame
//
//	size, form --> budget of the neighbour --> roster, source, destination
//	  --> place on the route, neighbour before us --> number not seen, budget left
//	  --> signature --> number seen, budget of the source --> delivered or queued
//
// Before the signature is verified nothing is remembered and nobody but the neighbour
// is charged. Queues are one for each source and served in turns.
//
// # Numbers
//
// (source, boot, number) names a frame. Of each source the newest boot and a window of
// numbers are remembered, so a frame passes once. Redundant copies of a body on
// several routes are several frames, with their own numbers: that a copy was seen says
// nothing about another.
//
// # The ladder
//
// The caller passes the number of earlier attempts, which package acked counts.
//
//	0         the route with the fewest failures, then the cheapest
//	1         all disjoint routes, b+1 but at most maxDisjoint
//	2, ...    flood; also where no route is known, and to answer one who floods
//
// Answers are not acknowledged, so a member that only answers would never climb: the member that
// waits floods its question again, and is answered by a flood.
//
// A failure is that what went along one route was not acknowledged in time
// (Unanswered). It changes the order of the routes for a while, and never their set.
//
// # States of a link
//
//	unknown --Link up--> up: in our link state, the neighbour is told all we know
//	up --Link down--> down: no longer in our link state
//	claimed by one end --claimed by the other, too--> used for routes
//	claimed --no link state of an end for linkStateExpiry--> forgotten
//
// # What is persisted, and why
//
// The boot, which grows with each start, before the first frame leaves: else peers
// would take the frames of the new process for repetitions. A member with old records
// is told by its own link state: its neighbours keep that, and send it whenever the member
// uses an earlier boot. It continues with a later one (Rebooted).
//
// # What is not guaranteed
//
// Delivery of any one frame: package acked repeats. Anything about time when all
// routes pass malicious members. That forwarders do not see who sends to whom. That a
// forwarder which drops is found out.
//
// Sources: R. Perlman, Network Layer Protocols with Byzantine Robustness, 1988 (signed
// link states, a budget for each source); D. Dolev, The Byzantine Generals Strike
// Again, 1982, and K. Menger, 1927 (how many routes); J. W. Suurballe, Disjoint Paths
// in a Network, 1974; RFC 6206 (repeating link states).
package overlay
