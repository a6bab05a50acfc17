"""Checks that recorded histories of internal/protocols/consensus are runs of voting_rules.py. Exits with 1 if one is not.

Each line of standard input is one history: a trace from internal/protocols/consensus/replay_test.go, in JSON. The unchanged
model is evaluated on concrete values, so no solver is needed. One input to the code may take several model steps.
"""
import json
import operator
import sys
from collections import defaultdict, deque
from functools import cache
from itertools import product
from types import SimpleNamespace

NONE, PREVOTE, PRECOMMIT = -1, 1, 2
chosen = {}  # The adversary's entry and round for the next step, by sort.

# Replace Z3's formula builders with functions that compute concrete values.
sys.modules["z3"] = SimpleNamespace(
    And=lambda *a: all(a), Or=lambda *a: any(a), Not=operator.not_, If=lambda c, a, b: a if c else b,
    BoolVal=bool, BoolSort=bool, DeclareSort=str, ForAll=None, Implies=None, Consts=lambda *_: (NONE, 0),
    FreshConst=chosen.get, Function=lambda name, *_: operator.le if name == "le" else None)
import voting_rules as rules

# A member's state is a tuple of these fields. A vote is (kind, round, entry).
FIELDS = ("round", "prevote_round", "lock_round", "lock", "prepared_round", "prepared")
START = (0, NONE, NONE, NONE, NONE, NONE)
ME = 0


@cache
def successors(state, entry, at, is_valid, is_certified):
    """Returns (name, next state, votes) for each step that the model allows with the adversary's choice."""
    def certified(votes, *choice):
        assert votes is before.prevoted and choice == (at, entry), "the model asks for another certificate"
        return is_certified

    chosen.update(Entry=entry, Round=at)
    rules.valid = {entry: is_valid}.__getitem__
    before = rules.START._replace(**{field: lambda _, value=value: value for field, value in zip(FIELDS, state)})
    now, result = before.round(ME), []
    for name, (allowed, after) in rules.steps(before, ME, certified).items():
        if allowed:
            kinds = {PREVOTE: after.prevoted, PRECOMMIT: after.precommitted}
            votes = {(kind, now, entry) for kind, has in kinds.items() if has(ME, now, entry)}
            result.append((name, tuple(getattr(after, field)(ME) for field in FIELDS), votes))
    return result


def restarted(state):
    return next(after for name, after, _ in successors(state, NONE, NONE, False, False) if name == "restart")


class Slot:
    """What the honest members have done in one slot."""

    def __init__(self, quorum, faulty):
        self.quorum, self.faulty = quorum, faulty
        self.states, self.voters, self.valid = defaultdict(lambda: START), defaultdict(set), set()

    def is_certified(self, vote, *further_voters):
        return len(self.faulty.union(self.voters.get(vote, ()), further_voters)) >= self.quorum

    def can_reach(self, member, goal, votes):
        """Searches for steps other than restart that cast exactly these votes, and end in goal unless that is None."""
        now, *_, prepared_round, prepared = goal or START
        entries = {prepared} | {entry for _, _, entry in votes}
        rounds = {now, prepared_round} | {at for _, at, entry in [*votes, *self.voters] if entry in entries}
        queue = deque([(self.states[member], frozenset())])
        seen = set(queue)
        while queue:
            state, cast = queue.popleft()
            if cast == votes and goal in (None, state):
                return True
            for entry, at in product(entries, rounds):
                prevote = PREVOTE, at, entry
                is_certified = self.is_certified(prevote, *([member] if prevote in cast else []))
                for name, after, new in successors(state, entry, at, entry in self.valid, is_certified):
                    node = after, cast | new
                    if name != "restart" and new <= votes and node not in seen:
                        seen.add(node)
                        queue.append(node)
        return False

    def apply(self, change):
        """Applies a member's change, and returns why the model forbids it, or None."""
        member, decision = change["Member"], change["Decision"]
        after = None if decision else tuple(change["State"])  # The code forgets the state of a decided slot.
        votes = set(map(tuple, change["Votes"] or []))
        self.valid.update(change["Valid"] or [])
        if change["Restart"]:
            if votes or after != restarted(self.states[member]):
                return "a restart leads to another state"
        elif not self.can_reach(member, after, votes):
            return "no steps lead to these votes and this state"
        for vote in votes:
            self.voters[vote].add(member)
        if decision and not self.is_certified(tuple(decision)):
            return "the decision has no certificate"
        self.states[member] = after
        return None


def replay(trace):
    faulty = set()  # They have signed every possible vote.
    slots = defaultdict(lambda: Slot((2*trace["Members"] + 2) // 3, faulty))
    for change in trace["Changes"]:
        member, slot = change["Member"], slots[change["Slot"]]
        if change["Faulty"]:
            faulty.add(member)
        elif reason := slot.apply(change):
            sys.exit(f"seed {trace['Seed']} is not a run of the model: {reason}\n"
                     f"before: {dict(zip(FIELDS, slot.states[member]))}\nchange: {change}")
    return len(trace["Changes"])


if __name__ == "__main__":
    print("ok", sum(replay(json.loads(line)) for line in sys.stdin), "changes")
