// Package agree decides the entries of the log, one slot after the other: every honest
// member gets the same entry for each slot.
//
// # Model
//
// There are n members, and up to f = (n-1)/3 of them are malicious. A quorum is
// Q = (n+f)/2 + 1 members. Channels are authenticated. They keep order and lose nothing
// until one of the two ends restarts (package acked); then the driver calls PeerUp.
// Honest members may crash and restart at any moment with their disk intact.
//
//   - Agreement: no two honest members decide different entries for one slot, whatever
//     the delays are.
//   - Validity: Q-f honest members found the entry valid before it was decided.
//   - Progress: while Q honest members reach each other in time, a slot takes at most
//     f+1 rounds. This does not hold for a member that is behind and catches up from a
//     malicious one: slow answers can keep it behind.
//
// The protocol is our own, and has no formal model or proof.
//
// # A slot
//
// In round r of slot s, member (s+r) mod n leads. It proposes as soon as it has work.
//
//	PREVOTE    "this entry is valid"; the leader's own one carries the entry
//	PRECOMMIT  "Q members prevoted it": from now on this member is locked on it
//	WISH       "this round takes too long"; it ends the sender's part in the round
//
//	proposed --Q prevotes--> locked --Q precommits--> decided
//	proposed, locked --Q wishes--> the next round
//
// Q signatures for one entry are a certificate. A locked member prevotes another entry
// only if the leader shows a certificate of prevotes for it, from the round of the lock
// or a later one. Such a certificate cannot exist if the locked entry was decided, since
// any two quorums share an honest member.
//
// A wish carries the sender's latest certificate to the next leader, which must propose
// that entry. Since nobody precommits after its wish, that leader knows every lock. Wishes
// are not signed: they only count between the two members.
//
// The clock of a round runs only while there is something to decide. Without work there
// are no messages and no timers. A member that has work which the leader does not know
// of starts its own clock; the composer sends the work itself to everybody.
//
// # Cost
//
// An entry takes three message delays, 2n(n-1) messages, and at most 2Q signature checks
// at each member: votes are checked when a quorum needs them. TestCost prints a table.
//
// A precommit does not repeat the hash of the entry that its sender prevoted in the same round (CONFIRM in wire.go).
//
// Votes need no acknowledgements (protocols.Envelope.Quiet). A member that has voted and
// misses votes of others wishes for the next round. Members that sent no vote for a slot get a
// greeting a second after its decision. Both are acknowledged, and package acked then sends lost
// votes again.
//
// # Members that are behind
//
//	GREETING  after PeerUp, and after a decision to members that wished for another round or did
//	          not vote: the open slot, the entry before it, and the receiver's newest vote
//	ASK       for the entry of a slot, or a part of a snapshot
//	DECISION  an entry with its certificate
//	PART      a part of a snapshot
//
// A member that sees votes for a later slot asks for the entries in between, one member
// and one entry at a time. If they are forgotten it gets the newest entry and the state
// after it, which the entry certifies.
//
// # What is persisted, and why
//
// Before a message leaves: this member's own votes and wish, or it could vote twice; the
// entry that it is locked on, or a decided entry could vanish; decided entries, and the
// newest vote of each other member. After a restart stored votes count as if they had
// just been cast. restore.go has the exact forms.
//
// A database that was put back to an older copy has forgotten votes, and its member could
// vote again. So members show each other the newest vote that they hold of the other, and
// a member votes only after Q-1 others have done so since its start. If a vote is unknown
// to it, it abstains until that slot is decided. If the vote was cast after its start, a
// second process runs with the same identity: it abstains until its operator calls Vouch,
// and the other process goes on alone.
//
// # Bounds
//
// For each member the machine holds its last votes in three slots, each with one entry and
// its certificate: at most 812 kB. A liar that names far slots and rounds only replaces
// its own votes. In addition there are the entries since Forget, and at most one snapshot
// (MaxSnapshot) that is being fetched and one that is being served.
//
// # What is not guaranteed
//
// Anything if more than f members lie: then two entries may be decided for one slot, and
// members that see both certificates report Forked. A member with an older database counts
// as one more liar in one slot if its last votes reached only members that lie or are away.
//
// Sources: E. Buchman, J. Kwon, Z. Milosevic, The latest gossip on BFT consensus (2018),
// for prevotes, precommits and locks. M. Castro, B. Liskov, Practical Byzantine fault
// tolerance (1999), for changes of the leader that carry certificates.
package agree
