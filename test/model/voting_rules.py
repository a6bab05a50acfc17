"""The voting rules of internal/protocols/consensus, as a model of one slot of one committee. voting_proof.py proves it safe.

The model was written by hand from the Go code, so keep the two in sync. The section "The proof" in
docs/spec/consensus.md maps each step to the code, and lists what is assumed and what is left out.

Only honest members have a state. Malicious members have signed every possible vote, so a certificate exists as soon as
the honest members of some quorum have voted.

There are no messages. A run is any sequence of steps by any members. A member may see any proposal and any certificate
that exists, lead any round, enter any later round, restart, or do nothing. The model therefore allows more than the
code does, and covers every network, timeout, ROUND-CHANGE, skipped leader and abstention.

The functions here don't compute anything; they build formulas for the Z3 solver.
"""
from collections import namedtuple

from z3 import And, BoolSort, BoolVal, Consts, DeclareSort, ForAll, FreshConst, Function, If, Implies, Not, Or

# These are sets of any size. Z3 only knows what the axioms say about them.
Member, Entry, Round = DeclareSort("HonestMember"), DeclareSort("Entry"), DeclareSort("Round")

# EntrySource.Valid differs between members and over time. Here an entry is valid if any honest member ever finds it so.
valid = Function("valid", Entry, BoolSort())

# The rules only compare rounds, so any total order will do. With integers, Z3 does not always finish.
le = Function("le", Round, Round, BoolSort())  # a <= b
NONE, ZERO = Consts("NONE ZERO", Round)  # Read NONE as -1: the round of a vote that does not exist.


def lt(a, b):
    return Not(le(b, a))


def later(a, b):
    return If(le(a, b), b, a)


def order_axioms():
    a, b, c = Consts("r1 r2 r3", Round)
    return [
        ForAll([a, b, c], Implies(And(le(a, b), le(b, c)), le(a, c))),
        ForAll([a, b], And(Or(le(a, b), le(b, a)), Implies(And(le(a, b), le(b, a)), a == b))),
        lt(NONE, ZERO),
    ]


# Each field of a state is a function of the member: s.lock(me) is an entry, and s.prevoted(me, round, entry) is true
# or false.
FIELDS = {
    "round": [Round],           # Machine.round
    "prevote_round": [Round],   # Machine.own().prevote.round
    "lock_round": [Round],      # Machine.own().precommit.round
    "lock": [Entry],            # Machine.own().precommit.hash
    "prepared_round": [Round],  # Machine.prepared.round
    "prepared": [Entry],        # Machine.prepared.hash
    # All votes that the member has ever signed. The member does not keep them, but the adversary does.
    "prevoted": [Round, Entry, BoolSort()],
    "precommitted": [Round, Entry, BoolSort()],
}
State = namedtuple("State", FIELDS)

# ANY is an arbitrary state, and START is the state in which a slot opens.
ANY = State(**{name: Function(name, Member, *sorts) for name, sorts in FIELDS.items()})
START = ANY._replace(
    round=lambda _: ZERO, prevote_round=lambda _: NONE, lock_round=lambda _: NONE, prepared_round=lambda _: NONE,
    prevoted=lambda *_: BoolVal(False), precommitted=lambda *_: BoolVal(False))


def update(s, me, changes):
    """Returns the state s with new values for the member me. A pair (round, entry) adds a vote."""
    def changed(old, new):
        if isinstance(new, tuple):
            return lambda who, at, entry: Or(old(who, at, entry), And(who == me, at == new[0], entry == new[1]))
        return lambda who: If(who == me, new, old(who))
    return s._replace(**{name: changed(getattr(s, name), new) for name, new in changes.items()})


def steps(s, me, certified, without=None):
    """Returns {name: (condition, next state)} for the steps of the member me in the state s.

    certified(votes, round, entry) says that a quorum has cast that vote. Read rule(NAME, x) as x: only the mutants in
    voting_checks.py pass a NAME as the without argument, which selects the broken rule.
    """
    table = {}

    def step(name, conditions, changes):
        table[name] = And(*conditions), update(s, me, changes)

    def rule(name, right, broken=True):
        return broken if name == without else right

    x, k = FreshConst(Entry), FreshConst(Round)  # The adversary chooses an entry and a round for each step.
    now, prevote_round = s.round(me), s.prevote_round(me)
    lock_round, prepared_round = s.lock_round(me), s.prepared_round(me)

    has_certificate = rule("certificates are verified", certified(s.prevoted, k, x))
    is_valid = rule("new entries are validated", valid(x))
    may_prevote = rule("one prevote in a round", lt(prevote_round, now))
    prevote = dict(prevote_round=now, prevoted=(now, x))
    is_later = rule("only a later certificate is adopted", lt(prepared_round, k))
    adopt = dict(prepared_round=If(is_later, k, prepared_round), prepared=If(is_later, x, s.prepared(me)))

    # The leader's proposal is its prevote. It does not look at its lock, because the prepared entry is never older.
    step("propose_new", [may_prevote, rule("a prepared entry comes first", prepared_round == NONE), is_valid], prevote)
    step("propose_again", [may_prevote, prepared_round != NONE, lt(prepared_round, now), x == s.prepared(me)], prevote)

    # The other members prevote the proposal x, which may come with a certificate of round k.
    unlocks = rule("an old certificate does not unlock", le(lock_round, k))
    step("accept_new", [may_prevote, rule("a lock forbids new entries", lock_round == NONE), is_valid], prevote)
    step("accept_locked", [may_prevote, lock_round != NONE, x == s.lock(me)], prevote)
    step("accept_certified", [may_prevote, has_certificate, lt(k, now), unlocks], prevote | adopt)

    # A member can precommit without having prevoted, and this can replace a prepared entry from a later round.
    step("precommit", [lt(lock_round, now), has_certificate, rule("a precommit needs this round's prevotes", k == now)],
         dict(precommitted=(now, x), lock_round=now, lock=x, prepared_round=now, prepared=x))

    step("adopt", [has_certificate], adopt)
    step("enter", [rule("only a later round is entered", lt(now, k))], dict(round=k))

    # Only the last votes and the lock's certificate are stored. So the round can go back, and adopted certificates are
    # lost.
    step("restart", [], dict(
        round=rule("a restart keeps the round of the last vote", later(ZERO, later(prevote_round, lock_round)), ZERO),
        prevote_round=rule("a restart keeps the prevote", prevote_round, NONE),
        lock_round=rule("a restart keeps the lock", lock_round, NONE),
        prepared_round=rule("a restart keeps the lock's certificate", lock_round, NONE),
        prepared=s.lock(me)))
    return table
