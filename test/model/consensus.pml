/*
 * A model of internal/protocols/consensus with one Byzantine member out of four. It covers rounds and locks, restored disks,
 * and the handover from one committee to the next. The consensus rules are in docs/spec/consensus.md, and membership-6
 * and membership-7 are in docs/spec/membership.md.
 *
 * The old committee is {Alice, Bob, Leaver, Byzantine}, and the new one is {Alice, Bob, Joiner, Byzantine}.
 *
 * Properties
 *   agreement    No two honest members decide different entries for one slot.
 *   single_vote  No honest member signs two entries in one round, so none can be convicted (consensus-12).
 *   progress     The log can continue without the Byzantine member: the latest committee known to a running honest
 *                member has three running honest members.
 *
 * Abstractions. The first three give the attacker more power than the code does, so they can't hide a bug.
 *   - The Byzantine member has signed every possible vote from the start. Two honest votes are therefore a quorum.
 *   - The network is the set of all votes ever cast. A member may act on any part of that set at any time, or never.
 *     This covers loss, delay, forwarded certificates and catching up.
 *   - There are no leaders, timers or ROUND-CHANGE messages. A member may be shown any proposal with any certificate
 *     that exists, and may go to the next round at any time. This covers timeouts and the skipping of dead leaders.
 *   - As a result, the model says NOTHING about whether rounds terminate. "progress" only counts who is still running,
 *     and treats an abstaining member as present. Timing is tested on the real code, in internal/protocols/consensus.
 *   - Casting and storing a vote are one step, so a crash with an intact disk has no effect and isn't modeled.
 *   - Only Alice's disk is restored, once, to the start of any slot that she has reached. Two processes with the same
 *     identity, ForceVoting, and the exchange of status messages aren't modeled.
 *   - Signatures can't be forged. There are at most three different entries for a slot, and all of them are valid.
 *     The closing entry may come in any slot; the ceremony before it isn't modeled.
 *   - The model is handwritten. Its only link to the code is a test of the quorum size.
 *
 * Compile-time switches
 *   SLOTS, ROUNDS  the bounds of the search
 *   RESTORE        Alice's disk may be restored
 *   HANDOVER       the old committee may decide a closing entry
 *   MUTANT         the rule to break; one of the names below
 *
 * consensus_test.go runs the searches. To run one manually:
 *   spin -DSLOTS=2 -DROUNDS=1 -DHANDOVER -DRESTORE -DMUTANT=LEAVER_STOPS_EARLY -a consensus.pml
 *   cc -O2 -DSAFETY -o pan pan.c && ./pan
 */

#define NO_MUTANT              0
#define SMALL_QUORUM           1  /* consensus-1: a quorum is two members */
#define NO_LOCK                2  /* consensus-3: a precommit doesn't lock the member */
#define STALE_UNLOCK           3  /* consensus-3: a certificate from before the lock unlocks a member */
#define LATE_PRECOMMIT         4  /* consensus-5: a member precommits in a round that it has left */
#define SHOWN_VOTE_IGNORED     5  /* consensus-10: a member votes even though a peer has shown it a forgotten vote */
#define RESTORED_VOTES         6  /* consensus-11: a restored member votes immediately */
#define ANY_ENTRY_RECOVERS     7  /* consensus-11: any decided entry ends the abstention, not only a fresh one */
#define RESTORED_NOT_CARRIED   8  /* consensus-11: the abstention ends at the handover */
#define UNBOUND_VOTES          9  /* consensus-4: a vote isn't bound to its committee */
#define FORMER_MEMBER_COUNTS  10  /* consensus-4: the leaver's signature counts in the new committee */
#define OLD_COMMITTEE_GOES_ON 11  /* membership-6: a member may stay in the old committee after the closing entry */
#define LEAVER_STOPS_EARLY    12  /* membership-7: the leaver stops as soon as it has the closing entry */

#ifndef MUTANT
#define MUTANT NO_MUTANT
#endif
#define mutant(name) (MUTANT == name)

/* Honest members. A set of members is a bit mask. */
#define ALICE    0
#define BOB      1
#define LEAVER   2
#define JOINER 3
#define only(m)  (1 << (m))
#define size(set) bitCount[set]
hidden byte bitCount[16] = {0, 1, 1, 2, 1, 2, 2, 3, 1, 2, 2, 3, 2, 3, 3, 4};

/* Committees, and their honest members. */
#define OLD 0
#define NEW 1
#define members(c) (only(ALICE) | only(BOB) | only(LEAVER + (c)))

#define QUORUM 3

/* Entries. With HANDOVER, Y is the closing entry of the old committee. FRESH contains a command with the nonce of
 * Alice's restored process, so it cannot be proposed before that process has started. */
#define X     0
#define Y     1
#define FRESH 2
#ifdef HANDOVER
#define HONEST 4
#define closes(c, e) ((c) == OLD && (e) == Y)
#else
#define HONEST 3
#define closes(c, e) false
#endif

/* The network: for each vote, the honest members that have signed it. */
#define PREVOTE   0
#define PRECOMMIT 1
#define at(c, kind, s, r, e) (((((c) * 2 + (kind)) * SLOTS + (s)) * ROUNDS + (r)) * 3 + (e))
byte votes[at(HONEST - 2, 0, 0, 0, 0)];

/* Two more sources of signatures, which the rules must not count. Alice and Bob use the same keys in another
 * federation, where they have voted for Y in every slot. And the leaver's key signs anything for the new committee. */
#define elsewhere(e) ((e) == Y -> only(ALICE) | only(BOB) : 0)
#define signers(c, kind, s, r, e) \
	(votes[at(c, kind, s, r, e)] | (mutant(UNBOUND_VOTES) -> elsewhere(e) : 0) | ((c) == NEW -> only(LEAVER) : 0))
#define counted(c) (members(c) | (mutant(FORMER_MEMBER_COUNTS) -> only(LEAVER) : 0))

/* The 1 is the Byzantine member. */
#define certified(kind, r, e) \
	(1 + size(signers(committee[me], kind, slot[me], r, e) & counted(committee[me])) >= QUORUM - mutant(SMALL_QUORUM))

/* What the properties need to remember. */
#define NONE 255
byte decided[SLOTS] = NONE;
bool wasRestored;

/* The state of each honest member. */
#define me _pid
byte committee[HONEST], slot[HONEST], round[HONEST];
bool prevoted[HONEST], precommitted[HONEST]; /* in this round */
byte lockEntry[HONEST] = NONE, lockRound[HONEST];
byte running = only(HONEST) - 1;
bool hasNewCertificate; /* the leaver holds a certificate of the new committee */

/* Alice's double-vote guard. */
bool restored;
byte abstainBelow;
byte votedBelow; /* not part of her own state: one more than the last slot in which she has voted */

#define isActive (running & only(me) && slot[me] < SLOTS)
#define abstains (me == ALICE && (restored || slot[me] < abstainBelow))
#define mayVote  (isActive && members(committee[me]) & only(me) && !abstains)

/* consensus-3. A proposal may come with a prevote certificate of an earlier round r. */
#define unlocks(r, e) \
	((r) < round[me] && ((r) >= lockRound[me] || mutant(STALE_UNLOCK)) && certified(PREVOTE, r, e))
#define lockAllows(e) \
	(lockEntry[me] == NONE || lockEntry[me] == (e) || mutant(NO_LOCK) || \
	 unlocks(0, e) || unlocks(1, e) || unlocks(2, e))

#define hasDecision(r, e) ((r) < ROUNDS && certified(PRECOMMIT, r, e))
#if ROUNDS > 4
#error "lockAllows and decide name the rounds one by one"
#endif

/* Scratch variables, which aren't part of the state. */
hidden byte agreement, single_vote, progress, latest, i;

inline sign(kind, r, e) {
	/* A mutant's double vote is allowed, so that the search continues to the resulting fork. */
	single_vote = !mutant(NO_MUTANT) || !(only(me) & (
		votes[at(committee[me], kind, slot[me], r, (e + 1) % 3)] |
		votes[at(committee[me], kind, slot[me], r, (e + 2) % 3)]));
	assert(single_vote);
	votes[at(committee[me], kind, slot[me], r, e)] = votes[at(committee[me], kind, slot[me], r, e)] | only(me);
#ifdef RESTORE
	votedBelow = (me == ALICE && !wasRestored -> slot[me] + 1 : votedBelow)
#endif
}

inline enterRound(r) {
	round[me] = r;
	prevoted[me] = false;
	precommitted[me] = false
}

inline openSlot(s) {
	slot[me] = s;
	lockEntry[me] = NONE;
	lockRound[me] = 0;
	enterRound(0)
}

inline checkProgress() {
	latest = OLD;
	for (i : 0 .. HONEST - 1) {
		latest = (running & only(i) && committee[i] == NEW -> NEW : latest)
	}
	progress = size(running & members(latest)) >= QUORUM;
	assert(progress)
}

inline prevote(e) {
	d_step {
		mayVote && !prevoted[me] && (e != FRESH || wasRestored) && lockAllows(e) ->
		sign(PREVOTE, round[me], e);
		prevoted[me] = true
	}
}

inline precommit(e) {
	d_step {
		mayVote && !precommitted[me] && certified(PREVOTE, round[me], e) ->
		sign(PRECOMMIT, round[me], e);
		precommitted[me] = true;
		lockEntry[me] = e;
		lockRound[me] = round[me]
	}
}

/* Members and followers decide the same way: by a certificate from the committee they consider current. */
inline decide(e, next) {
	d_step {
		isActive && (hasDecision(0, e) || hasDecision(1, e) || hasDecision(2, e) || hasDecision(3, e)) ->
		agreement = decided[slot[me]] == NONE || decided[slot[me]] == e;
		assert(agreement);
		decided[slot[me]] = e;
		hasNewCertificate = hasNewCertificate || me == LEAVER && committee[me] == NEW;
		restored = restored && !(me == ALICE && (
			e == FRESH || mutant(ANY_ENTRY_RECOVERS) || mutant(RESTORED_NOT_CARRIED) && closes(committee[me], e)));
		committee[me] = (closes(committee[me], e) -> next : committee[me]);
		openSlot(slot[me] + 1)
	}
}

/* Alice goes back to the beginning of slot s. Either her operator declares it (consensus-11), or a peer shows her her
 * latest vote (consensus-10). If neither happens she is a second faulty member, as the mutant SHOWN_VOTE_IGNORED
 * demonstrates. */
inline restore(s, declared) {
	d_step {
		me == ALICE && !wasRestored && s <= slot[me] && s < SLOTS ->
		wasRestored = true;
		restored = declared && !mutant(RESTORED_VOTES);
		abstainBelow = (declared || mutant(SHOWN_VOTE_IGNORED) -> 0 : votedBelow);
		votedBelow = 0;
		committee[me] = OLD;
		for (i : 0 .. SLOTS - 1) {
			committee[me] = (i < s && closes(committee[me], decided[i]) -> NEW : committee[me])
		}
		openSlot(s);
		checkProgress()
	}
}

active [HONEST] proctype member() {
end:
	do
	:: prevote(X)
	:: prevote(Y)
	:: precommit(X)
	:: precommit(Y)
	:: decide(X, NEW)
	:: decide(Y, NEW)
	:: d_step { mayVote && round[me] + 1 < ROUNDS -> enterRound(round[me] + 1) }
#ifdef RESTORE
	:: prevote(FRESH)
	:: precommit(FRESH)
	:: decide(FRESH, NEW)
	:: restore(0, true)
	:: restore(0, false)
	:: restore(1, true)
	:: restore(1, false)
	:: restore(2, true)
	:: restore(2, false)
#endif
#ifdef HANDOVER
	:: d_step { /* membership-7 */
		me == LEAVER && running & only(me) &&
		(hasNewCertificate || mutant(LEAVER_STOPS_EARLY) && committee[me] == NEW) ->
		running = running & ~only(me);
		checkProgress()
	}
#endif
#if mutant(LATE_PRECOMMIT)
	:: d_step { mayVote && round[me] > 0 && lockEntry[me] == NONE && certified(PREVOTE, 0, X) ->
		sign(PRECOMMIT, 0, X);
		lockEntry[me] = X
	}
#endif
#if mutant(OLD_COMMITTEE_GOES_ON)
	:: decide(Y, OLD)
#endif
	od
}
