"""Checks that the proof in voting_proof.py is not vacuous. Exits with 1 if a check fails.

Contradictory premises would prove anything, and a model in which nothing happens would be trivially safe. Z3 therefore
has to find an example that satisfies all premises, and a run that takes every step and decides. Each mutant then breaks
one rule of the model. For each, Z3 has to find a counterexample to the proof, and a run that violates the theorem but
is impossible under the rule.
"""
from z3 import And, AtLeast, Consts, Distinct, ForAll, FreshConst, Not, Or, sat, unsat

from voting_proof import INTERSECTION, R, V, completing, counting, expect, m, obligations, q, r, v
from voting_rules import START, Member, steps, valid

# Examples are easier to find among 2 honest members, 2 quorums, 2 entries and 4 rounds. The proof has no such bounds.
SMALL = [INTERSECTION, *(ForAll([x], Or(*(x == FreshConst(x.sort()) for _ in range(size))))
                         for x, size in ((m, 2), (q, 2), (v, 2), (r, 4)))]

# Runs have four members: a, b, c and a malicious one.
HONEST = dict(zip("abc", Consts("a b c", Member)))


def by_three_of_four(votes, at, entry):
    return AtLeast(*(votes(who, at, entry) for who in HONEST.values()), 2)


def run(script, goal, without=None):
    """Returns facts that can hold if the script can reach the goal. Z3 chooses the rounds and the entries.

    In a script, "enter:ab" lets a and then b take the step enter.
    """
    s, facts = START, [Distinct(*HONEST.values())]
    for step, names in (word.split(":") for word in script.split()):
        for name in names:
            condition, s = steps(s, HONEST[name], by_three_of_four, without)[step]
            facts.append(condition)
    return [*facts, goal(s)]


def fork(s):
    return And(by_three_of_four(s.precommitted, R, V), by_three_of_four(s.precommitted, r, v), v != V)


def invalid_decision(s):
    return And(by_three_of_four(s.precommitted, R, V), Not(valid(V)))


def decision_after_unlock(s):
    a = HONEST["a"]
    return And(s.precommitted(a, r, v), s.lock(a) == V, v != V, by_three_of_four(s.precommitted, R, V))


EVERY_STEP = ("propose_new:a accept_new:b precommit:a enter:abc propose_new:b accept_new:c precommit:b "
              "restart:a enter:abc adopt:c propose_again:c accept_locked:b accept_certified:a precommit:ac")

DECIDE = "accept_new:ab precommit:ab "
UNLOCK = "accept_certified:ab precommit:ab "
OLD_CERTIFICATE = "accept_new:ab enter:ab " + DECIDE + "enter:ab "  # One entry is certified, and then another decided.

# For each rule: an obligation that fails without the rule, the violation, and the script that leads to it.
MUTANTS = {
    "certificates are verified": (
        "precommit: precommits are certified", fork, DECIDE + "enter:ab precommit:ab"),
    "new entries are validated": (
        "accept_new: prevotes are valid", invalid_decision, DECIDE),
    "one prevote in a round": (
        "accept_new: prevotes are unique", fork, "accept_new:ab " + DECIDE + "enter:ab " + UNLOCK),
    "only a later certificate is adopted": (
        "adopt: rounds are ordered", fork,
        OLD_CERTIFICATE + "enter:c adopt:a propose_again:a accept_certified:c precommit:ac"),
    "a prepared entry comes first": (
        "propose_new: Q stays with V", fork, DECIDE + "enter:ac propose_new:a accept_new:c precommit:ac"),
    "an old certificate does not unlock": (
        "accept_certified: Q stays with V", fork, OLD_CERTIFICATE + UNLOCK),
    "a lock forbids new entries": (
        "accept_new: Q stays with V", fork, DECIDE + "enter:ab " + DECIDE),
    "a precommit needs this round's prevotes": (
        "precommit: precommits are certified", fork, OLD_CERTIFICATE + "precommit:ab"),
    "only a later round is entered": (
        "enter: rounds are ordered", fork,
        "accept_new:ab precommit:a enter:bc accept_new:bc enter:b precommit:b enter:b precommit:bc"),
    "a restart keeps the round of the last vote": (
        "restart: rounds are ordered", fork,
        "accept_new:ab precommit:a enter:bc accept_new:bc restart:b precommit:b enter:b precommit:bc"),
    "a restart keeps the prevote": (
        "restart: votes are remembered", fork, "accept_new:ab restart:ab " + DECIDE + "enter:ab " + UNLOCK),
    "a restart keeps the lock": (
        "restart: votes are remembered", fork, DECIDE + "restart:ab enter:ab " + DECIDE),
    "a restart keeps the lock's certificate": (
        "restart: rounds are ordered", fork, DECIDE + "restart:a enter:ac propose_new:a accept_new:c precommit:ac"),
}


def main():
    # The obligations of one step have the same premises.
    for name, premises in {name.split(":")[0]: premises for name, (premises, _) in obligations().items()}.items():
        expect(sat, f"the premises of '{name}' can hold", *SMALL, *premises)
    expect(sat, "a run takes every step, unlocks and decides", *run(EVERY_STEP, decision_after_unlock))

    premises, claim = counting(missing_votes=1)["two quorums share an honest member"]
    expect(sat, "with quorums of t-1 members the proof fails", *premises, Not(claim))
    named, claim = completing()
    for rule in named:
        others = [premise for name, premise in named.items() if name != rule]
        expect(sat, f"without '{rule}' the proof fails", *others, Not(claim))
    for rule, (obligation, violation, script) in MUTANTS.items():
        premises, claim = obligations(without=rule)[obligation]
        expect(sat, f"without '{rule}' the proof fails", *SMALL, *premises, Not(claim))
        expect(sat, f"without '{rule}' a run violates the theorem", *run(script, violation, without=rule))
        expect(unsat, f"with '{rule}' that run is impossible", *run(script, violation))


if __name__ == "__main__":
    main()
