"""The agent's decisions, as pure functions.

A commit is acknowledged once the primary and any one replica of `synchronous_standby_names` have
it on disk. The cluster keeps a `DatabaseRecord`, for which this always holds: the primary has every
acknowledged commit, and if the record names replicas, each such commit is on at least one of them.
So whoever sees the primary's data, or that of all these replicas, sees every acknowledged commit.
"""

from __future__ import annotations

import re
import zlib
from collections.abc import Collection, Iterable, Mapping
from typing import Final, NamedTuple

Nodes = frozenset[str]
NOBODY: Final[Nodes] = frozenset()
_OF_THE_MACHINE: Final = re.compile("No space left|Permission denied|Input/output|Read-only file")


class DatabaseRecord(NamedTuple):
    """The cluster's knowledge of the database. Only its primary, or the next one, writes it."""

    system: str
    """PostgreSQL's system identifier."""
    primary: str
    replicas: Nodes = NOBODY
    is_async: bool = False
    """Whether commits are acknowledged without a replica, and a failover may lose them."""
    timeline: int = 0
    """The newest timeline that a primary may have begun, also if no other server knows it."""

    def text(self) -> str:
        """Return the record as the value of a property."""
        replicas = "async" if self.is_async else f"replicas={','.join(sorted(self.replicas))}"
        return f"system={self.system} primary={self.primary} timeline={self.timeline} {replicas}"


def record_of(text: str) -> DatabaseRecord | None:
    """Return the record in *text*, or None."""
    form = r"system=(\d+) primary=(\S+) timeline=(\d+) (?:(async)|replicas=(\S*))"
    match = re.fullmatch(form, text.strip())
    if match is None:
        return None
    replicas = frozenset(filter(None, (match[5] or "").split(",")))
    return DatabaseRecord(match[1], match[2], replicas, bool(match[4]), int(match[3]))


class Standing(NamedTuple):
    """The log of one server. Positions are in bytes."""

    system: str
    is_primary: bool
    timeline: int
    end: int
    """The end of the log on its disk."""
    replayed: int
    is_settled: bool
    """Whether `end` is true: a replica has read its own log, and replays the last timeline."""


def lsn_of(text: str) -> int:
    """Return the position that PostgreSQL writes as `16/B374D848`; 0 for none."""
    high, _, low = text.partition("/")
    return (int(high, 16) << 32) + int(low, 16) if low else 0


def forks_of(history: str) -> dict[int, int]:
    """Return where each earlier timeline in a history file has ended."""
    found = re.findall(r"^(\d+)\s+([0-9A-F]+/[0-9A-F]+)", history, re.M)
    return {int(timeline): lsn_of(end) for timeline, end in found}


def is_certain(record: DatabaseRecord, seen: Iterable[str]) -> bool:
    """Return whether the servers *seen* together have every commit that must not be lost."""
    nodes = frozenset(seen)
    has_replicas = bool(record.replicas) and record.replicas <= nodes
    return record.is_async or record.primary in nodes or has_replicas


def awaited(record: DatabaseRecord, seen: Iterable[str]) -> str:
    """Return the nodes whose return would make `is_certain` true, as text."""
    missing = " and ".join(sorted(record.replicas - frozenset(seen)))
    return f"{record.primary} or {missing}" if missing else record.primary


def newest(standings: Mapping[str, Standing], me: str) -> str:
    """Return the node with the newest timeline and the longest log; of equals, *me*."""
    return max(standings, key=lambda node: (*standings[node][2:4], node == me, node))


def can_follow(own: Standing, source: Standing, forks: Mapping[int, int]) -> bool:
    """Return whether all that *own* has replayed is in the log of *source*, which has *forks*."""
    if own.timeline == source.timeline:
        return own.replayed <= source.end
    return own.replayed <= forks.get(own.timeline, -1)


def next_timeline(record: DatabaseRecord | None, seen: Iterable[Standing]) -> int:
    """Return a timeline that no server has. Two logs of one timeline could not be told apart."""
    return 1 + max([record.timeline if record else 0, *(each.timeline for each in seen)])


def unused_histories(files: Collection[str]) -> list[str]:
    """Return the history files among *files* whose timelines are newer than all of the log.

    A server starts on the newest timeline that it has heard of, and ends if it is past that fork.
    """
    last = max((name[:8] for name in files if re.fullmatch("[0-9A-F]{24}", name)), default="")
    return [name for name in files if name.endswith(".history") and name[:8] > last > ""]


def is_damage(error: str) -> bool:
    """Return whether a server has ended with *error* because its data or its log is damaged."""
    signs = "history|(requested|unexpected) timeline|checkpoint record|invalid page"
    return re.search(signs, error) is not None and not _OF_THE_MACHINE.search(error)


def is_dead_end(lines: Iterable[str]) -> bool:
    """Return whether the *lines* of a replica's log show that its source cannot continue it."""
    signs = "forked off current database system|not in this server's history|already been removed"
    return any(re.search(signs, line) for line in lines)


def wanted_replicas(
    streaming: Nodes, setting: Nodes, others: Nodes, *, may_be_alone: bool
) -> Nodes:
    """Return the replicas for which commits should wait; without one, a guess blocks writes."""
    if streaming or may_be_alone:
        return streaming
    return setting or others


class SyncStep(NamedTuple):
    """One step towards other synchronous replicas: what to change, and to which nodes."""

    what: str
    nodes: Nodes


RECORD: Final = "record"
SETTING: Final = "setting"
PROVE: Final = "prove"
"""As `RECORD`, but only once the setting is in force and one of the nodes has the whole log."""


def next_step(recorded: Nodes, setting: Nodes, wanted: Nodes) -> SyncStep | None:
    """Return the next step, after which the record is still true; None if all three agree."""
    if recorded and not (setting and setting <= recorded):  # somebody else changed one of them
        return SyncStep(RECORD, NOBODY)
    if setting != wanted:
        if recorded and not (wanted and wanted <= recorded):
            return SyncStep(RECORD, recorded | wanted if wanted else NOBODY)
        return SyncStep(SETTING, wanted)
    return SyncStep(PROVE, wanted) if recorded != wanted else None


def setting_text(nodes: Nodes) -> str:
    """Return the value of `synchronous_standby_names` that waits for any one of *nodes*."""
    names = ",".join(f'"{node}"' for node in sorted(nodes))
    return f"ANY 1 ({names})" if nodes else ""


def setting_of(text: str) -> Nodes:
    """Return the nodes in a value that `setting_text` made. Any other value promises nothing."""
    nodes = frozenset(re.findall(r'"([^"]+)"', text))
    return nodes if setting_text(nodes) == text else NOBODY


def slot_of(node: str) -> str:
    """Return the name of the replication slot of *node*."""
    plain = re.sub("[^a-z0-9]", "_", node.lower())[:48]
    return f"pcsx_{plain}" if plain == node else f"pcsx_{plain}_{zlib.crc32(node.encode()):x}"


def is_log_gone(own: Standing, oldest_file: str, segment_bytes: int) -> bool:
    """Return whether a server whose log begins with *oldest_file* lacks what *own* needs next."""
    begin = (int(oldest_file[8:16], 16) << 32) + int(oldest_file[16:24], 16) * segment_bytes
    return own.is_settled and own.end < begin


def lag_text(behind: int) -> str:
    """Return a replica's lag of so many bytes as text."""
    megabytes = behind >> 20
    return f"{megabytes:,} MB behind" if megabytes > 0 else "up to date"
