"""Proves the model in voting_rules.py safe, for any number of members, rounds and entries. Exits with 1 if it fails.

Theorem. If fewer than 2t-n members are malicious, which holds for up to f, then all precommit certificates of a slot
are for the same entry (agreement), and that entry is valid (validity). A member only decides with such a certificate.

The proof is by induction over the steps of a run: invariant() holds initially, every step preserves it, and it implies
the theorem. Z3 proves each of these obligations by showing that no counterexample exists. A reader has to check the
model, the axioms and obligations(), but doesn't need to trust the invariant or the lemmas.

Proof sketch. Suppose a quorum Q precommits entry V in round R. The first member of Q to prevote another entry in a
later round needs a prevote certificate for that entry from round R or later. The only certificate in round R is for V.
A later certificate contains a prevote from an honest member of Q, which would have come before the first such prevote.
"""
import sys

from z3 import (And, BoolRef, Bools, BoolSort, Const, Consts, DeclareSort, Exists, ForAll, FreshConst, Function, If,
                Implies, Ints, Not, Or, Solver, unsat)

from voting_rules import ANY, NONE, START, ZERO, Entry, Member, Round, le, lt, order_axioms, steps, valid

Quorum = DeclareSort("Quorum")
inside = Function("inside", Member, Quorum, BoolSort())

# Quantified variables.
m, r = Const("m", Member), Const("r", Round)
v, w = Consts("v w", Entry)
q, q2 = Consts("q q2", Quorum)

# Nothing is assumed about these constants, so what is proved for them holds for every quorum, round, entry and member.
Q, R, V = Const("Q", Quorum), Const("R", Round), Const("V", Entry)
ACTOR, ANYONE = Consts("actor anyone", Member)  # They may be the same member.

# The only axiom apart from the order of rounds: any two quorums share an honest member. counting() justifies it.
INTERSECTION = ForAll([q, q2], Exists([m], And(inside(m, q), inside(m, q2))))


def counting(missing_votes=0):
    """Returns the obligations about the size of quorums. Only a mutant sets missing_votes."""
    n, malicious, shared, only_first, only_second = Ints("n malicious shared only_first only_second")
    t = (2*n + 2) / 3  # protocols.Threshold; the division rounds down
    f = (n - 1) / 3  # protocols.MaxFaulty
    size = t - missing_votes
    two_quorums = [shared + only_first >= size, shared + only_second >= size, shared + only_first + only_second <= n]
    return {
        "f is less than 2t-n": ([n >= 1], f < 2*t - n),
        "two quorums share an honest member": ([*two_quorums, 0 <= malicious, malicious < 2*t - n], shared > malicious),
    }


def completing() -> tuple[dict[str, BoolRef], BoolRef]:
    """Returns named premises, and the claim that INTERSECTION survives votes by restored members (consensus-11).

    Call such a vote a *copy*. A certificate's *basis* is its signers if it has no copy, or else the t-1 peers that
    backed the first copy of that vote, so a basis has no copies. Delete all copies from a run, and stop each member at
    its first restore. What remains is a run of the model whose quorums are the bases. Z3 checks that two bases share an
    honest member, but not this reduction.
    """
    n, malicious, shared, only_first, only_second = Ints("n malicious shared only_first only_second")
    t, f = (2*n + 2) / 3, (n - 1) / 3

    # Adding the member that made the first copy, if any, to each basis gives two sets of t. Only those two members can
    # be in both sets without being in both bases, and they only count twice if each is in the other's basis.
    first_backs_second, second_backs_first = Bools("first_backs_second second_backs_first")
    copiers = If(And(first_backs_second, second_backs_first), 2, 1)
    first_restore, second_restore = Ints("first_restore second_restore")
    return {
        "each set has t members": And(
            shared + only_first >= t, shared + only_second >= t, shared + only_first + only_second <= n),
        "at most f members are malicious": And(0 <= malicious, malicious <= f),
        "there are 3f+2 members": n - t + f + 1 < t,  # Machine.mayCompleteQuorum
        # A backer sent its vote before its own restore, to a process that had already started.
        "a restored member resends no votes": And(
            Implies(first_backs_second, second_restore < first_restore),
            Implies(second_backs_first, first_restore < second_restore)),
    }, shared - copiers > malicious


def by_quorum(votes, at, entry):
    """Says that a certificate exists: all honest members of some quorum have voted for entry in the round at."""
    voter = FreshConst(Member)
    return Exists([q], ForAll([voter], Implies(inside(voter, q), votes(voter, at, entry))))


def invariant(s, who):
    """Returns {name: formula}. It holds for every member who; a constant in place of a quantifier helps Z3 finish."""
    now, prevote_round = s.round(who), s.prevote_round(who)
    lock_round, prepared_round = s.lock_round(who), s.prepared_round(who)
    later_prevote_in_q = And(inside(m, Q), s.prevoted(m, r, v), lt(R, r))
    # A member of Q has moved beyond round R without precommitting V, so Q will never decide V in that round.
    missed = Exists([m, r, v], And(later_prevote_in_q, Not(s.precommitted(m, R, V))))
    return {
        "rounds are ordered": And(
            le(ZERO, now), le(prevote_round, now), le(NONE, lock_round), le(lock_round, now),
            le(lock_round, prepared_round)),
        "votes are remembered": ForAll([r, v], And(
            Implies(s.prevoted(who, r, v), le(r, prevote_round)),
            Implies(s.precommitted(who, r, v), le(r, lock_round)))),
        "the lock is a precommit": Implies(lock_round != NONE, s.precommitted(who, lock_round, s.lock(who))),
        "the prepared entry is certified": Implies(
            prepared_round != NONE, by_quorum(s.prevoted, prepared_round, s.prepared(who))),
        "prevotes are valid": ForAll([m, r, v], Implies(s.prevoted(m, r, v), And(le(ZERO, r), valid(v)))),
        "prevotes are unique": ForAll([m, r, v, w], Implies(And(s.prevoted(m, r, v), s.prevoted(m, r, w)), v == w)),
        "precommits are certified": ForAll([r, v], Implies(
            Exists([m], s.precommitted(m, r, v)), by_quorum(s.prevoted, r, v))),
        "Q stays with V": Or(missed, ForAll([m, r, v], Implies(later_prevote_in_q, v == V))),
    }


# These are the only consequences of INTERSECTION that the induction needs.
LEMMAS = {
    "Q meets every quorum": ForAll([q], Exists([m], And(inside(m, q), inside(m, Q)))),
    "round R has one certificate": ForAll([v], Implies(
        And(by_quorum(ANY.prevoted, R, v), by_quorum(ANY.prevoted, R, V)), v == V)),
}
HYPOTHESIS = [*invariant(ANY, ACTOR).values(), *invariant(ANY, ANYONE).values(), *LEMMAS.values()]


def obligations(without=None):
    """Returns {name: (premises, claim)}. The theorem holds if every claim follows from its premises."""
    result = counting()
    premises, claim = completing()
    result["two bases share an honest member"] = list(premises.values()), claim
    for name, lemma in LEMMAS.items():
        result[name] = [INTERSECTION, invariant(ANY, ANYONE)["prevotes are unique"]], lemma

    result["start"] = [], And(*invariant(START, ANYONE).values())
    for step, (condition, after) in steps(ANY, ACTOR, by_quorum, without).items():
        for name, claim in invariant(after, ANYONE).items():
            result[f"{step}: {name}"] = [*HYPOTHESIS, condition], claim

    # Of any two precommit certificates, let Q's for V in round R be the earlier (or same-round) one.
    decided = ForAll([m], Implies(inside(m, Q), ANY.precommitted(m, R, V)))
    result["agreement"] = [*HYPOTHESIS, decided, by_quorum(ANY.precommitted, r, v), le(R, r)], v == V
    result["validity"] = [*HYPOTHESIS, decided], valid(V)
    return result


def solve(*facts):
    """Returns sat if the facts can all hold, unsat if they cannot, and unknown if Z3 gives up."""
    solver = Solver()
    solver.set(rlimit=20_000_000)  # The limit counts work rather than time, so a slow machine gives the same answer.
    solver.add(*order_axioms(), *facts)
    return solver.check()


def expect(want, name, *facts):
    """Prints a line for one check, and exits unless Z3's answer is want, so unknown never passes."""
    got = solve(*facts)
    if got != want:
        sys.exit(f"FAIL {name}: Z3 answers {got}, want {want}")
    print("ok", name, flush=True)


def main():
    for name, (premises, claim) in obligations().items():
        expect(unsat, name, *premises, Not(claim))


if __name__ == "__main__":
    main()
