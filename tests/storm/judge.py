"""Each function yields the violations of a guarantee in docs/internals/ring.md."""

import itertools
import re
from collections import Counter
from collections.abc import Iterator

from tests.storm.clients import Access, Hold, Member, Records, View
from tests.storm.cluster import ORDERS, follow
from tests.storm.lab import Lab, Line

UNNOTICED_S = 30
"""How long the cluster may act on what it knew before a fault, and a node may take to boot."""
CAUSES = ("power", "kill", "freeze", "partition", "loss")
"""Faults for which a node may be fenced, beside a failed stop."""
_LOST_WORKER = re.compile(r"the scheduler failed: .*(killed by SIGKILL|did not respond|superseded)")


def exclusive(lines: list[Line]) -> Iterator[str]:
    """S1: no service but the clone, and no promoted role, is active on two nodes."""
    where: dict[str, set[str]] = {}
    for line in lines:
        follow(where, line)
        if line.words[0] == "up" and line.words[1] != "db" and len(where[line.words[1]]) > 1:
            yield f"twice: {line}, on {sorted(where[line.words[1]])}"


class _Trouble:
    """Tells when a node was last under a fault."""

    def __init__(self, kinds: tuple[str, ...]) -> None:
        self._kinds = kinds
        self._open: Counter[str] = Counter()
        self._last: dict[str, float] = {}

    def follow(self, line: Line) -> None:
        if line.words[0] in ("fault", "healed") and line.words[1] in self._kinds:
            for node in line.words[2].split(","):
                self._open[node] += 1 if line.words[0] == "fault" else -1
                self._last[node] = line.at

    def touch(self, line: Line) -> None:
        self._last[line.who] = line.at

    def since(self, moment: float, node: str = "") -> bool:
        nodes = [node] if node else list(self._last)
        return any(self._open[each] or self._last.get(each, -1e9) >= moment for each in nodes)


def ordered(lines: list[Line]) -> Iterator[str]:
    """Nothing starts before what it needs, and nothing is stopped under what needs it.

    Between nodes this is judged only where the cluster is whole: a part without quorum stops alone.
    A service on a node in maintenance cannot be stopped first, and holds up no other node.
    """
    where: dict[str, set[str]] = {}
    lost: dict[str, float] = {}
    """Services that ended by a fault, and until when the cluster may believe that they run."""
    stuck: set[tuple[str, str]] = set()
    in_maintenance: set[str] = set()
    trouble = _Trouble((*CAUSES, "disk"))
    for line in lines:
        trouble.follow(line)
        match line.words:
            case ("off", *_):
                lost |= {name: line.at + UNNOTICED_S for name in where if line.who in where[name]}
                stuck = {each for each in stuck if each[1] != line.who}
            case ("down", service, "crash"):
                lost[service] = float("inf")
            case ("up", service, _):
                lost.pop(service, None)
            case ("mischief", service, "stop", "fail" | "hang"):
                stuck.add((service, line.who))
            case ("maintenance", "begins"):
                in_maintenance.add(line.who)
            case ("maintenance", "ends"):
                in_maintenance.discard(line.who)
            case ("call", service, action):
                for first, then, same in ORDERS:
                    if not same and trouble.since(line.at - UNNOTICED_S):
                        continue
                    firsts = where.get(first, set())
                    thens = where.get(then, set())
                    if same:
                        firsts = firsts & {line.who}
                        thens = thens & {line.who}
                    thens = {node for node in thens if (then, node) not in stuck}
                    thens -= in_maintenance - {line.who}
                    starts = (service, action) == (then, "start")
                    ends = service == first.partition(".")[0] and action in ("stop", "demote")
                    if starts and not firsts and lost.get(first, 0) < line.at:
                        yield f"order: {line}, while {first} does not run"
                    if ends and line.who in firsts and thens:
                        yield f"order: {line}, while {then} runs on {sorted(thens)}"
        follow(where, line)


def fenced_with_cause(lines: list[Line]) -> Iterator[str]:
    """S6: a node is fenced only if it was off, cut off or struck in this boot, or a stop failed."""
    trouble = _Trouble(CAUSES)
    booted: dict[str, float] = {}
    doomed: set[str] = set()
    for line in lines:
        trouble.follow(line)
        match line.words:
            case ("dying", *_) | ("daemon-ended", *_) | ("mischief", _, "stop", "fail" | "hang"):
                doomed.add(line.who)
            case ("boot",):
                doomed.discard(line.who)
                booted[line.who] = line.at
            case ("fences", node, "off" | "reboot", _) if node not in doomed:
                since = max(booted[node], line.at - 2 * UNNOTICED_S)
                if line.at - booted[node] > UNNOTICED_S and not trouble.since(since, node):
                    yield f"fenced without cause: {line}"


def one_survives(lines: list[Line]) -> Iterator[str]:
    """S17: two nodes never switch each other off, unless one stalled and so missed its turn."""
    stalls = _Trouble(("freeze", "disk"))
    fenced: set[str] = set()
    for line in lines:
        stalls.follow(line)
        match line.words:
            case ("boot",):
                fenced.discard(line.who)
            case ("off", "fenced"):
                fenced.add(line.who)
                if len(fenced) == 2 and not stalls.since(line.at - UNNOTICED_S):
                    yield f"both nodes are off: {line}"


def _was_worker_struck(node: str, clock: str, lines: list[Line]) -> bool:
    """Return whether the lab killed or froze that node's worker shortly before *clock*."""
    return any(
        line.words[0] == "fault"
        and line.words[2:3] == (node,)
        and "worker" in line.words[-1]
        and (_seconds(clock) - _seconds(str(line)[:12]) + 1) % 86400 < 2 * UNNOTICED_S
        for line in lines
    )


def _seconds(clock: str) -> float:
    hours, minutes, seconds = map(float, clock.split(":"))
    return 3600 * hours + 60 * minutes + seconds


def no_exceptions(lab: Lab, lines: list[Line]) -> Iterator[str]:
    """L8: no request and no fault ends a daemon, or a command, by an exception."""
    for node in lab.machines:
        log = (node.place / "log").read_text(errors="replace")
        for clock, text in re.findall(r"^([\d:.]{12}) (.*(?:\n(?![\d:.]{12} ).*)*)", log, re.M):
            is_ours = _LOST_WORKER.search(text) and _was_worker_struck(node.name, clock, lines)
            if ("Traceback" in text or "the scheduler failed" in text) and not is_ours:
                yield f"exception: {clock} {node.name} {text.strip().splitlines()[-1]}"
    yield from (f"exception: {line}"[:300] for line in lines if line.words[:2] == ("typed", "70"))


def linearizable(accesses: list[Access]) -> Iterator[str]:
    """S2: the changes of a register are one chain, with each acknowledged one and no refused one.

    Values are unique, and each change names the value that it replaces. So the last value gives the
    whole chain, and the chain gives each access its place.
    """
    for register in sorted({each.register for each in accesses}):
        own = [each for each in accesses if each.register == register]
        changes = {each.value: each for each in own if each.old is not None}
        last = max((each for each in own if each.outcome == "fresh"), key=lambda each: each.began)
        chain = [last.value]
        while chain[-1] in changes:
            chain.append(str(changes[chain[-1]].old))
        places = {value: place for place, value in enumerate(reversed(chain))}
        for each in own:
            if each.outcome == "refused" and each.value in places:
                yield f"refused but applied: {each}"
            elif each.outcome not in ("refused", "unknown") and each.value not in places:
                yield f"{'lost' if each.old else 'read, but never committed'}: {each}"
        sure = [each for each in own if each.outcome in ("done", "fresh") and each.value in places]
        moments = [(each.began, False, each) for each in sure]
        moments += [(each.ended, True, each) for each in sure]
        newest = 0
        for _, has_ended, each in sorted(moments, key=lambda moment: moment[:2]):
            if has_ended:
                newest = max(newest, places[each.value])
            elif places[each.value] < newest:
                yield f"stale: {each} began after {chain[-1 - newest]} was acknowledged"


def locks_exclusive(holds: list[Hold]) -> Iterator[str]:
    """9.5: one holder at a time, and tokens only rise."""
    for one, other in itertools.pairwise(sorted(holds, key=lambda hold: hold.token)):
        both_held = one.ended > one.began and other.ended > other.began
        if one.token == other.token or (both_held and other.began < one.ended):
            yield f"lock: {other} is not after {one}"


def one_order(members: list[Member]) -> Iterator[str]:
    """E1: in a view all members of a group hear one sequence; and none hears a message twice."""
    after: dict[tuple[View, str], str] = {}
    for member in members:
        first: dict[str, View] = {}
        for view, heard in member.heard.items():
            for message in heard:
                if message in first:
                    yield f"heard twice: {member.node}, {message} in {first[message]}, {view}"
                first[message] = view
            for one, other in itertools.pairwise(heard):
                if (known := after.setdefault((view, one), other)) != other:
                    yield f"other messages: {member.node} {one} {other} in {view}, not {known}"


def verdicts(lab: Lab, records: Records) -> Iterator[str]:
    """Yield all that is wrong so far. The clients are paused."""
    lines = lab.history.lines()
    yield from exclusive(lines)
    yield from ordered(lines)
    yield from fenced_with_cause(lines)
    if len(lab.nodes) == 2:
        yield from one_survives(lines)
    yield from no_exceptions(lab, lines)
    yield from linearizable(records.accesses)
    yield from locks_exclusive(records.holds)
    yield from one_order(records.members)
    yield from (f"forgotten: {text}" for text in records.forgotten)
