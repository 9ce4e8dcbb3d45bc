"""Pure rules about WAL positions and synchronous standbys, which keep commits from being lost.

A commit is acknowledged once the primary and a quorum (usually one) of the replicas in
`synchronous_standby_names` have flushed it. The cluster stores a `DatabaseRecord`, the *record*,
with this invariant: the primary has every acknowledged commit, and if the record lists replicas,
each such commit is on at least one of them. So a node that can reach the primary, or all of these
replicas, can get every acknowledged commit. `election.py` decides about promotions on that basis,
and `divergence.py` about rewinds.
"""

import re
import zlib
from collections.abc import Collection, Iterable, Mapping
from types import MappingProxyType
from typing import Final, NamedTuple

from .wal import ORIGIN, Forks, WalPoint, find_common_point, format_size

Nodes = frozenset[str]
NO_NODES: Final[Nodes] = frozenset()


class DatabaseRecord(NamedTuple):
    """What the cluster stores about the database. Only the agent's promotion changes `primary`."""

    system: str
    """PostgreSQL's system identifier."""
    primary: str
    replicas: Nodes = NO_NODES
    is_async: bool = False
    """Whether commits are acknowledged without a replica, and a failover may lose them."""
    timeline: int = 0
    """The newest timeline that a primary may have created, even if no other server knows it."""

    def text(self) -> str:
        """Return the record as the value of a property."""
        replicas = "async" if self.is_async else f"replicas={','.join(sorted(self.replicas))}"
        return f"system={self.system} primary={self.primary} timeline={self.timeline} {replicas}"

    def digest(self) -> str:
        """Return a short token that changes whenever the record does."""
        return f"{zlib.crc32(self.text().encode()):08x}"


def record_of(text: str) -> DatabaseRecord | None:
    """Return the record in *text*, or None."""
    pattern = r"system=(\d+) primary=(\S+) timeline=(\d+) (?:(async)|replicas=(\S*))"
    match = re.fullmatch(pattern, text.strip())
    if match is None:
        return None
    replicas = frozenset(filter(None, (match[5] or "").split(",")))
    return DatabaseRecord(match[1], match[2], replicas, bool(match[4]), int(match[3]))


class WalPosition(NamedTuple):
    """The state of one server's WAL. Positions are LSNs, as integers."""

    system: str
    is_primary: bool
    timeline: int
    end: int
    """The end of the WAL on its disk."""
    replayed: int
    is_settled: bool
    """Whether `end` is final: a replica has read all local WAL, and is on its last timeline."""
    forks: Forks = MappingProxyType({})
    """Its timeline's history. It is fetched only where it is needed."""
    reached: WalPoint = ORIGIN
    """The furthest point that the agent has seen this server reach, stored outside its data."""
    is_unordered: bool = False
    """Whether it has run as a primary without being promoted by the cluster."""
    wal_start: int = 0
    """The LSN at which its oldest segment begins."""
    segment_bytes: int = 16 << 20
    promoted_to: int = 0
    """The timeline to which the cluster has promoted this data, or 0."""

    @property
    def ordered_timeline(self) -> int:
        """The newest timeline of which this server knows that the cluster has created it."""
        return max(self.reached.timeline, self.promoted_to)

    @property
    def position(self) -> WalPoint:
        """The end of the WAL on its disk, which may be in the middle of a record."""
        return WalPoint(self.timeline, self.end)

    @property
    def replay_position(self) -> WalPoint:
        """The end of the last record that it has applied."""
        return WalPoint(self.timeline, self.replayed)


def lsn_of(text: str) -> int:
    """Parse an LSN such as `16/B374D848`; return 0 for an empty string."""
    high, _, low = text.partition("/")
    return (int(high, 16) << 32) + int(low, 16) if low else 0


def forks_of(history: str) -> dict[int, int]:
    """Return the LSN at which each earlier timeline in a history file ended."""
    entries = re.findall(r"^(\d+)\s+([0-9A-F]+/[0-9A-F]+)", history, re.M)
    return {int(timeline): lsn_of(end) for timeline, end in entries}


def has_all_commits(record: DatabaseRecord, seen: Iterable[str], quorum: int = 1) -> bool:
    """Return whether the servers *seen* together have every acknowledged commit.

    Each commit is on *quorum* of the recorded replicas, so fewer than that can be missing.
    """
    nodes = frozenset(seen)
    has_replicas = bool(record.replicas & nodes) and len(record.replicas - nodes) < quorum
    return record.primary in nodes or has_replicas


def describe_awaited_nodes(record: DatabaseRecord, seen: Iterable[str]) -> str:
    """Return the nodes whose return would make `has_all_commits` true, as text."""
    missing = " and ".join(sorted(record.replicas - frozenset(seen)))
    return f"{record.primary} or {missing}" if missing else record.primary


def most_advanced_node(wal_by_node: Mapping[str, WalPosition], me: str) -> str:
    """Return the node with the newest timeline and the most WAL, preferring *me* in a tie."""
    # Compare flushed WAL, since that is what a standby acknowledges. Comparing replayed WAL would
    # skip a slow standby that has the latest commits.
    return max(wal_by_node, key=lambda node: (wal_by_node[node].position, node == me, node))


def common_point(own: WalPosition, source: WalPosition) -> WalPoint:
    """Return how much of what *own* has replayed is in the history of *source*."""
    return find_common_point(own.replay_position, own.forks, source.position, source.forks)


def can_follow(own: WalPosition, source: WalPosition) -> bool:
    """Return whether all that *own* has replayed is in the history of *source*."""
    return common_point(own, source) == own.replay_position


def next_timeline(record: DatabaseRecord | None, seen: Iterable[WalPosition]) -> int:
    """Return an unused timeline. Two histories with the same number could not be told apart."""
    used = (max(wal.timeline, wal.ordered_timeline) for wal in seen)
    return 1 + max([record.timeline if record else 0, *used])


def unused_histories(files: Collection[str]) -> list[str]:
    """Return the history files among *files* whose timelines are newer than all local WAL.

    A server starts on the newest timeline that it knows, and exits if it is past that fork point.
    """
    # The names of segments and of history files both begin with the timeline, in 8 hex digits.
    last = max((name[:8] for name in files if re.fullmatch("[0-9A-F]{24}", name)), default="")
    if not last:
        return []
    return [name for name in files if name.endswith(".history") and name[:8] > last]


class SyncSetting(NamedTuple):
    """A value of `synchronous_standby_names`: commits wait for any *quorum* of the *nodes*."""

    nodes: Nodes = NO_NODES
    quorum: int = 1


def choose_standbys(
    streaming: Nodes, listed: Nodes, eligible: Nodes, count: int, *, may_degrade: bool
) -> SyncSetting:
    """Return the standbys for which commits should wait.

    *listed* are those for which they wait now. If too few of the *eligible* nodes are streaming,
    *may_degrade* lets commits wait for fewer than *count*. Otherwise absent nodes are listed, so
    that writes block until they return.
    """
    nodes = streaming & eligible
    if may_degrade:
        return SyncSetting(nodes, max(1, min(count, len(nodes))))

    # Fill up with absent nodes: first those that are listed already, then all eligible ones.
    if len(nodes) < count:
        nodes |= listed & eligible
    if len(nodes) >= count:
        return SyncSetting(nodes, count)
    if eligible:
        return SyncSetting(eligible, count)

    # An empty list would turn synchronous replication off, so it gets a name that no node has.
    return SyncSetting(frozenset({"(none)"}), count)


class SyncStep(NamedTuple):
    """One step in changing the synchronous standbys: what to change, and its new value."""

    what: str
    value: SyncSetting


RECORD: Final = "record"
SETTING: Final = "setting"
PROVE: Final = "prove"
"""Like `RECORD`, but only once the setting is in effect and its quorum has all of the WAL."""


def next_step(recorded: SyncSetting, setting: SyncSetting, wanted: SyncSetting) -> SyncStep | None:
    """Return the next step that preserves the record's invariant; None if all three agree.

    *recorded* is what the record promises, and *setting* is what the server has now.
    """
    if not _is_covered(setting.nodes, recorded.nodes):
        # Somebody else changed one of them, so an unrecorded standby may have acknowledged commits.
        return SyncStep(RECORD, SyncSetting(NO_NODES))

    if recorded.quorum > min(setting.quorum, wanted.quorum):
        # The record must promise less before commits wait for fewer standbys. It drops to the
        # weakest quorum, and `PROVE` raises it again.
        return SyncStep(RECORD, SyncSetting(recorded.nodes, quorum=1))

    if setting != wanted:
        if not _is_covered(wanted.nodes, recorded.nodes):
            # A standby is recorded before it can acknowledge, or a promotion would not ask it.
            nodes = (recorded.nodes | wanted.nodes) if wanted.nodes else NO_NODES
            return SyncStep(RECORD, SyncSetting(nodes, quorum=1))
        return SyncStep(SETTING, wanted)

    return SyncStep(PROVE, wanted) if recorded != wanted else None


def _is_covered(standbys: Nodes, recorded: Nodes) -> bool:
    """Return whether a record of the replicas *recorded* holds if commits wait for *standbys*."""
    if not recorded:
        return True  # the record promises nothing about replicas
    if not standbys:
        return False  # commits are acknowledged without any replica
    return standbys <= recorded


def setting_text(nodes: Nodes, quorum: int = 1) -> str:
    """Return the value of `synchronous_standby_names` that waits for any *quorum* of *nodes*."""
    names = ",".join(f'"{node}"' for node in sorted(nodes))
    return f"ANY {quorum} ({names})" if nodes else ""


def setting_of(text: str) -> SyncSetting:
    """Parse the output of `setting_text`. Any other value counts as no synchronous standbys."""
    quorum = re.match("ANY ([0-9]{1,4}) ", text)
    nodes = frozenset(re.findall(r'"([^"]+)"', text))
    setting = SyncSetting(nodes, int(quorum[1]) if quorum else 1)
    return setting if setting_text(*setting) == text else SyncSetting()


def slot_of(node: str) -> str:
    """Return the name of the replication slot of *node*."""
    sanitized = re.sub("[^a-z0-9]", "_", node.lower())[:48]
    return (
        f"pcsx_{sanitized}"
        if sanitized == node
        else f"pcsx_{sanitized}_{zlib.crc32(node.encode()):x}"
    )


def is_wal_gone(own: WalPosition, source: WalPosition) -> bool:
    """Return whether *source* has removed the WAL that *own* needs next."""
    return own.is_settled and own.end < source.wal_start


def describe_lag(behind_bytes: int, behind_s: int, *, is_stuck: bool) -> str:
    """Return a replica's lag as text. Less than 1 MB counts only if replay *is_stuck*."""
    if behind_bytes == 0 or (behind_bytes < 1 << 20 and not is_stuck):
        return "up to date"
    return f"{format_size(behind_bytes)} and {behind_s} s behind"
