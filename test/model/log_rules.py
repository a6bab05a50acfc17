"""A model of the whole log, with committee changes (membership-6), snapshots (replica-9), joins and declared restores
(consensus-11, replica-11).

"The proof of the log" in docs/spec/consensus.md lists what the model assumes and leaves out, and maps its steps and
rules to the code. log_proof.py proves it safe.

A Member is an honest node. A Log is a replica state. It stands for all the entries before it, because each entry
contains the hash of the state that it extends. A certificate for a Log is therefore one for the entry leading to it.
"""
from collections import namedtuple

from z3 import (And, BoolSort, BoolVal, Const, DeclareSort, ForAll, FreshConst, Function, If, Implies, IntSort, IntVal,
                Not, Or)

Member = DeclareSort("Member")
Log = DeclareSort("Log")
Committee = DeclareSort("Committee")

parent = Function("parent", Log, Log)
slot = Function("slot", Log, IntSort())                   # the number of entries
committee = Function("committee", Log, Committee)         # decides the next entry
number = Function("number", Committee, IntSort())
invented = Function("invented", Committee, BoolSort())    # by the attacker, who may give it any number

EMPTY = Const("EMPTY", Log)
FOUNDERS = committee(EMPTY)
CHARTER = And(slot(EMPTY) == 0, number(FOUNDERS) == 0, Not(invented(FOUNDERS)))

# Each field is a function. The table gives the sorts of its arguments and its initial value.
FIELDS = {
    "at": ([Member], EMPTY),                          # Replica.state
    "recent": ([Member], FOUNDERS),                   # Config.Recent, or a successor in the committee chain
    "trusted": ([Member], BoolVal(True)),             # Replica.isTrusted
    "restored": ([Member], BoolVal(False)),           # Replica.isRestored

    # The following fields aren't stored by any member.
    "certified": ([Committee, Log], BoolVal(False)),  # t members of the committee have signed precommits
    "voted": ([Member, Log], BoolVal(False)),         # on the entry after this state
    "forgot": ([Member, Log], BoolVal(False)),        # the member was restored after such a vote
    "lost_at": ([Member], IntVal(0)),                 # the length of the chain at the member's last restore
    "spoiled": ([Log], BoolVal(False)),               # a member has voted here after forgetting a vote
    "closed": ([Log], BoolVal(False)),                # a sound committee has decided the next entry
    "chain": ([IntSort()], EMPTY),                    # the genuine state of each slot up to the length
    "length": ([], IntVal(0)),
    "first_sound": ([], IntVal(0)),                   # the attacker has the keys of all committees with a lower number
}
State = namedtuple("State", FIELDS)


def constant(value):
    return lambda *_: value


START = State(**{name: constant(first) for name, (_, first) in FIELDS.items()})
ANY = State(**{name: Function("log_" + name, *sorts, first.sort()) for name, (sorts, first) in FIELDS.items()})


def put(s, **changes):
    """Returns s with new values. Each change is (arguments..., value)."""
    def changed(old, change):
        *where, value = change
        return lambda *args: If(And(*[a == b for a, b in zip(args, where)]), value, old(*args))

    return s._replace(**{name: changed(getattr(s, name), change) for name, change in changes.items()})


def follows(x):
    """Whether applying one entry can lead to x from its parent."""
    return And(slot(x) == slot(parent(x)) + 1, number(committee(x)) >= number(committee(parent(x))))


def sound(s, k):
    """Whether fewer than 2t-n members of a committee are faulty. Any other committee signs anything."""
    return And(Not(invented(k)), number(k) >= s.first_sound())


def relies_on_sound(s):
    m = FreshConst(Member)
    return ForAll([m], And(sound(s, s.recent(m)), Implies(s.trusted(m), sound(s, committee(s.at(m))))))


def steps(s, without=None):
    """Returns {name: (conditions, next state)}. Read rule(NAME, x) as x; only mutants disable a rule."""
    found = {}

    def step(name, conditions, after):
        found[name] = (conditions, after)

    def rule(name, right, broken=True):
        return broken if name == without else right

    # Each step is possible for any member, state and committee that meet its conditions.
    me, x, k = FreshConst(Member), FreshConst(Log), FreshConst(Committee)
    here = s.at(me)
    before = parent(x)

    step("vote",
         [rule("only a trusted state gets votes", s.trusted(me)),
          rule("nobody forces voting", Not(s.restored(me)))],
         put(s, voted=(me, here, True), spoiled=(here, Or(s.spoiled(here), s.forgot(me, here)))))

    # This step is the theorem of voting_proof.py: an honest member has validated the entry, and it is the only one. The
    # step keeps that theorem's premise, so a slot can fork if a member votes after forgetting a vote.
    length = If(before == s.chain(s.length()), s.length() + 1, s.length())
    step("decide",
         [follows(x), k == committee(before), sound(s, k), Not(invented(committee(x))),
          s.voted(me, before),
          Or(Not(s.closed(before)), s.spoiled(before))],
         put(s, certified=(k, x, True), closed=(before, True), chain=(s.length() + 1, x), length=(length,)))

    stays_restored = rule("a restore outlasts its committee", True, committee(x) == committee(here))
    step("apply",
         [before == here, s.certified(k, x),
          rule("the state's committee certifies", k == committee(here))],
         put(s, at=(me, x), restored=(me, And(s.restored(me), stays_restored))))

    step("succeed",
         [s.certified(k, x),
          rule("the newest committee names the next", k == s.recent(me))],
         put(s, recent=(me, committee(x))))

    # An entry certifies the state before it, which is a snapshot or the member's own state.
    step("trust",
         [s.certified(k, x),
          rule("only a recent committee gives trust", k == s.recent(me)),
          rule("a snapshot never goes back", slot(before) >= slot(here))],
         put(s, at=(me, before), trusted=(me, True)))

    step("trust_charter", [here == EMPTY, s.recent(me) == FOUNDERS], put(s, trusted=(me, True)))

    is_fresh = rule("the invitation is fresh", sound(s, k))
    step("join", [is_fresh], put(s, recent=(me, k), trusted=(me, False)))

    # The disk may hold any state, and any of the member's votes may be missing from it.
    after_loss = s._replace(forgot=lambda who, y: If(who == me, s.voted(who, y), s.forgot(who, y)))
    step("restore",
         [is_fresh],
         put(after_loss, at=(me, x), recent=(me, k), lost_at=(me, s.length()),
             trusted=(me, rule("an old disk is not trusted", False)),
             restored=(me, rule("a restore is declared", True, False))))

    step("recover",
         [s.trusted(me),
          rule("the command has this process's nonce", slot(here) > s.lost_at(me))],
         put(s, restored=(me, False)))

    # The attacker takes over past committees, signs anything with them, and feeds it to members that don't yet trust
    # their own state.
    corrupted = put(s, first_sound=(s.first_sound() + 1,))
    found["corrupt"] = ([relies_on_sound(corrupted)], corrupted)
    found["forge"] = ([follows(x), Not(sound(s, k))], put(s, certified=(k, x, True)))
    found["mislead"] = ([Not(s.trusted(me)), slot(x) > slot(here)], put(s, at=(me, x)))
    return found
