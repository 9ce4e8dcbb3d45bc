"""Clients on every node, and their records: registers, locks, messages, attributes, the store."""

import itertools
import json
import random
import re
import select
import threading
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field

from pcsx.client import Group, Lock, Stream, payload_of, watch_store
from tests.storm.cluster import REGISTERS
from tests.storm.lab import NOT_ANSWERED, Ask, Lab, Node, now, spawn

View = tuple[int, ...]
UNDONE = ("nothing was saved", "nothing can be changed", "nothing was done")
"""Words of the errors after which a change must not be there."""


@dataclass(frozen=True)
class Access:
    """A read of a register (*old* is None), or its change from *old* to *value*."""

    node: str
    register: str
    old: str | None
    value: str
    began: float
    ended: float
    outcome: str
    """A read is fresh or local; a change is done, refused or unknown."""


@dataclass(frozen=True)
class Hold:
    """A time in which a client surely believed that it held the lock."""

    node: str
    token: tuple[int, int]
    began: float
    ended: float


@dataclass(frozen=True)
class Member:
    """A client in the group, and the messages that it heard in each view."""

    node: str
    heard: dict[View, list[str]] = field(default_factory=dict)


@dataclass
class Records:
    """The observations of all clients."""

    accesses: list[Access] = field(default_factory=list)
    holds: list[Hold] = field(default_factory=list)
    members: list[Member] = field(default_factory=list)
    forgotten: list[str] = field(default_factory=list)
    """Acknowledged attributes and values of the store that their own daemon did not have later."""
    counts: Counter[str] = field(default_factory=Counter)


class _GroupWithViews(Group):
    def __init__(self, path: str) -> None:
        Stream.__init__(self, Ask("group-join", group="storm", views=True), path)  # type: ignore[arg-type]
        self.name = "storm"
        self.unacknowledged = 0


def read(node: Node, *, fresh: bool) -> list[Access]:
    """Read all registers."""
    began = now()
    text = node.ask("cib", bare=True, fresh=fresh)["cib"]
    values = re.findall(rf'name="({"|".join(REGISTERS)})" value="([^"]*)"', text)
    kind = "fresh" if fresh else "local"
    return [Access(node.name, name, None, value, began, now(), kind) for name, value in values]


def _stored(node: Node, key: str) -> tuple[str, int]:
    """Return the daemon's boot, which the store's revision names, and the number at *key*."""
    with watch_store(key, path=node.socket) as watch:
        first = watch.next(20) or {"revision": "", "entries": []}
    return first["revision"].rpartition(":")[0], sum(int(each[2]) for each in first["entries"])


def _patch(register: str, old: str, new: str) -> str:
    edit: list[object] = [["nvpair", f"registers-{register}", 0], [["value", old, new]], [], [], []]
    for tag, name in (
        ("cluster_property_set", "registers"),
        ("crm_config", ""),
        ("configuration", ""),
        ("cib", ""),
    ):
        edit = [[tag, name, 0], [], [], [], [edit]]
    return json.dumps([1, [0, 0, 0], [0, 0, 0], edit])


class Clients:
    """Runs four clients on each node, while their kind is in `active`."""

    KINDS = ("registers", "lock", "messages", "values")

    def __init__(self, lab: Lab, seed: int, *, one_lock: bool = True) -> None:
        self.records = Records()
        self.active: set[str] = set()
        self._lab = lab
        self._one_lock = one_lock
        self._numbers = itertools.count(1)
        self._busy: list[threading.Lock] = []
        self._written: dict[str, tuple[str, int]] = {}
        for node, kind in itertools.product(lab.nodes, self.KINDS):
            self._busy.append(threading.Lock())
            chance = random.Random(f"{seed} {node.name} {kind}")
            spawn(self._repeat, kind, getattr(self, f"_{kind}"), node, chance, self._busy[-1])

    def pause(self) -> None:
        """End all work, and wait for what is under way."""
        self.active = set()
        for busy in self._busy:
            with busy:
                pass

    def _repeat(
        self,
        kind: str,
        work: Callable[[Node, random.Random], None],
        node: Node,
        chance: random.Random,
        busy: threading.Lock,
    ) -> None:
        while True:
            time.sleep(chance.uniform(0.05, 1.2))
            with busy:
                try:
                    if kind in self.active:
                        work(node, chance)
                except NOT_ANSWERED:
                    self.records.counts["errors"] += 1

    def _registers(self, node: Node, chance: random.Random) -> None:
        seen = read(node, fresh=chance.random() < 0.6)
        self.records.accesses += seen
        if not seen:
            return
        # Floods have logs compacted. Only then does a full disk matter: segments are made ahead.
        is_full = any(each.disk.is_full for each in self._lab.nodes)
        is_flood = chance.random() < (0.8 if is_full else 0.025)
        last = seen[-1] if is_flood else chance.choice(seen[:-1])
        old = last.value
        for _ in range(300 if is_flood else chance.choice((1, 1, 1, 6))):
            new = f"{node.name}-{next(self._numbers)}"
            began = now()
            outcome = "done"
            try:
                node.ask(
                    "commit",
                    30,
                    base=[0, 0, 0],
                    base_digest="",
                    command=f"set {new}",
                    client=new,
                    seq=1,
                    patch=_patch(last.register, old, new),
                )
            except NOT_ANSWERED as error:
                outcome = "refused" if any(words in str(error) for words in UNDONE) else "unknown"
            change = Access(node.name, last.register, old, new, began, now(), outcome)
            self.records.accesses.append(change)
            if outcome != "done" or not self.active:
                return
            old = new

    def _lock(self, node: Node, chance: random.Random) -> None:
        with Lock("storm" if self._one_lock else node.name, node.socket, wait_s=8) as lock:
            assert lock.token is not None
            token = lock.token
            began = now()
            ended = began
            end = began + chance.choice((0.05, 0.5, 6))
            while (moment := now()) < end and not lock.lost(0.05):
                ended = moment
            self.records.holds.append(Hold(node.name, token, began, ended))

    def _messages(self, node: Node, chance: random.Random) -> None:
        with _GroupWithViews(node.socket) as group:
            member = Member(node.name)
            heard = list[str]()
            self.records.members.append(member)
            while "messages" in self.active:
                if group.unacknowledged < 20 and chance.random() < 0.25:
                    for _ in range(chance.choice((1, 1, 10))):
                        text = f"{node.name}-{next(self._numbers)} ".encode()
                        size = chance.choice((0, 0, 200, 3000, 40_000))
                        group.send(text + bytes(size), safe=chance.random() < 0.05)
                time.sleep(0.03)
                select.select([group], [], [], 0.1)
                for line in group.here():
                    if "view" in line:
                        heard = member.heard.setdefault(tuple(line["view"]), [])
                    elif "message" in line:
                        heard.append(payload_of(line).partition(b" ")[0].decode())

    def _values(self, node: Node, _: random.Random) -> None:
        key = f"view.node.{node.name}.storm"
        number = next(self._numbers)
        boot, stored = _stored(node, key)
        printed = node.ask("tool", tool="attrd_updater", words=["-n", "storm", "-Q"])["stdout"]
        known = [stored, *map(int, re.findall(r'value="(\d+)"', printed) or [0])]
        before, least = self._written.get(node.name, ("", 0))
        if min(known) < least and before == _stored(node, key)[0]:
            self.records.forgotten.append(f"{node.name} has {known} after {least} was acknowledged")
        node.ask("store-set", key="view.shared.storm", value=str(number))
        node.ask("store-set", key=key, value=str(number))
        words = ["-n", "storm", "-U", str(number)]
        if node.ask("tool", tool="attrd_updater", words=words)["status"] == 0:
            self._written[node.name] = boot, number
            self.records.counts["values"] += 3
