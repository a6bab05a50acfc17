// Package membership decides who belongs to a federation: member cards, the charter,
// and the machine by which members change their number.
//
// A Card is one line of text that binds a member's keys to each other: libp2p
// identity, host key, overlay key, bond key, and the addresses where it listens.
// Each signing key signs the card, so nobody can put a stranger's key into their
// own card. People exchange cards over a channel they trust.
//
// A Charter names the federation, its network, its threshold and the cards of
// its founders. The tagged hash of its canonical bytes is the federation ID,
// which every later signature and session binds. Two founders who compare the ID
// hold the same charter. With Terms its members lock bonds and may change; without,
// they stay as they are for ever, and nothing below applies.
//
// # Model of the machine
//
// The n members of an epoch (package internal/legacy/epoch), f = (n-1)/3 of them malicious, keep one log
// (package agree): all honest members get the same words in the same order. t members can sign. Each
// has its own view of the chain, which lags and reorganises. Time is counted in blocks.
//
// The machine folds the log of each epoch, and follows the chain. What was decided is a function of
// the log. Confirmations are a function of the last view of the chain, so a reorganisation needs no
// rule. A restart reads the log again.
//
// A new member's machine begins with the epoch before its first one, which is current again if a reorganisation undoes that. It does
// not follow the log there: the chain shows how that epoch ended, and members say what began (Shown).
//
// # Words
//
// Each member says what the log does not hold yet, until it does (Words):
//
//	host      this member's host key of the next epoch, signed with it. Each epoch has new
//	          ones, so that old shares can be destroyed: a share follows from public
//	          data and a host key
//	proposal  join, leave, remove or refresh
//	vote      approval or rejection of a proposal; the first one counts
//	report    what came of a key generation
//
// Applications of strangers come point to point, and members take turns in proposing them.
//
// # Decisions
//
//	proposals, votes
//	   |
//	collecting --batch--> generating --seal--> sealed --> signed
//	   ^  ^                   |                  |           |
//	   |  +------drop---------+                  |         mined
//	   +---------------abandon-------------------+           |
//	                                          in a block: the next epoch acts
//	                                                         |
//	                                          Final deep: shares may be erased
//
// A decision follows from the log and from the chain up to a block (Decide). The leader of the log
// names that block, and every member compares the decision with its own. So nobody can leave out a
// member that wants to go, or choose a fee.
//
//   - batch: which approved proposals the next epoch is about, and who took its bond by
//     script. From it and the log follow roster, host keys and threshold: the
//     key generation begins.
//   - seal: the transition, as an epoch.Proposal. From it follows everything to be
//     signed, at every fee rate. t members sign as soon as they hear of it.
//   - drop: there is no key, and who is to blame: whom enough members convicted, or missed in the end, and members
//     for half of Terms.Keygen, too. Blamed applicants are passed over; blamed members are
//     removed by the next batch as silent, since without them no key can have their bond. No
//     member is blamed if so many leave
//     that liars are too many among the rest: those decide then whose messages arrive. If
//     nobody is to blame, applicants are passed over, and no more leave at once than let the
//     rest hear each other: those who wait to leave must not wait for strangers, nor for liars.
//   - abandon: the sealed transition is unlikely to confirm, because an input was spent
//     elsewhere for Final blocks, or is not there that long after the seal. Another batch follows
//     at once, and payments wait for the epoch that it leads to. So it does no harm if the
//     abandoned transition is mined after all.
//
// Enough members are f+1, one of whom is honest, and as many as a quorum has when all who take no part
// in the key generation go along (reporters).
//
// A proposal needs approval by t members, since t must sign; fewer would press others to
// sign what they did not want, and were it more, n-t+1 could keep everybody in and out.
// Rules approve wishes to leave, proofs and counted silence. Policy or people approve
// applicants and early renewal. What was approved holds until the epoch ends, but for
// silence: a member that was silent when votes ended may be back. A batch takes proposals by kind
// (remove, leave, join), then by which expires first; no more join than Terms.Joins, no more
// depart than Terms.Departs and t-f-1, as those keep shares until they are erased, and than let
// the rest sign with the old key (spares). Others wait for the next epoch, where members that
// had to stay ask again by themselves. So does who would join after half of the slots: members
// need the rest to go on without applicants that stay away. An epoch of age Terms.Refresh is
// renewed without a proposal.
//
// # One transition for a thread
//
// The log seals one transition at a time. Variants with higher fees have the same descriptor; they
// need no decision, and each member signs the next after Terms.Bump more blocks. Another
// descriptor needs the decision to abandon. Should a transaction come back from the dead, the
// chain decides: both spend the thread, and machines know all transitions that were sealed for it.
//
// # Persisted, and why
//
//   - The state of each epoch that is not superseded permanently.
//   - Own words, until the log holds them: an operator says things once.
//   - Sealed transitions and their signatures. They stay one epoch longer than the log: a
//     chain that goes back behind what was final needs them once more.
//   - That shares were erased. EraseShares comes again until Erased is called.
//
// No record holds a secret. Applications that wait are in memory only.
//
// # Bounds
//
// Per member and epoch: maxProposals proposals and maxHosts host keys; package treasury bounds the bytes of its words. An
// epoch that decided quickSlots times decides slowly from then on, and never stops. Of strangers: maxWaiting applications, among which those with a deposit
// displace those without. Evidence travels apart; proposals name it.
//
// # Not guaranteed
//
//   - Progress with more than f members silent: then bonds grow old, and everybody exits alone (T52).
//   - That a member removed for silence is at fault. It is what t members say.
//   - Fairness among applicants. Members may reject whom they like, and leaders may
//     delay words until another one leads.
//   - Anything against t members that conspire: the money is theirs by key path.
//   - An orderly return after a long absence: when others have forgotten the log of an epoch, it
//     never comes. The machine says Unknown, and a caller that has proofs of the chain
//     of epochs (epoch.Verify) lets it Leap.
//   - Secrets of members that did not announce a new host key: they cannot erase.
//
// The encodings of cards and charters are in docs/trust/protocol.md, under Identity.
package membership
