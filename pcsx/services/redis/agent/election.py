"""Decide whether a replica may be promoted. These are pure functions."""

from collections.abc import Mapping
from typing import Final, Literal, NamedTuple

PEER_WAIT_S: Final = 10
"""How long a failover waits for a running replica that has not reported its final offset."""
BEST_WAIT_S: Final = 20
"""After this time, the best replica is assumed to be banned, and another current one will do."""


class DataCopy(NamedTuple):
    """What a node publishes about its data. Only the offset of a *detached* server is final."""

    phase: Literal["primary", "following", "detached", "loading", "unavailable"] = "unavailable"
    term: int = 0
    """The promotion whose primary wrote this data; 0 if that is unknown."""
    offset: int = 0
    replid: str = ""
    keys: int = 0
    is_live: bool = False
    """Whether the running server has the position. Otherwise it was derived from its files."""
    is_current: bool = False
    """Whether it kept up with the last primary for as long as there was one."""
    is_intact: bool = False
    """Whether the server has everything that it had before its last restart."""
    is_durable: bool = False
    is_excluded: bool = False

    @property
    def position(self) -> tuple[int, int]:
        return self.term, self.offset

    def has_same_data(self, other: DataCopy) -> bool:
        # Without a backlog, writes do not advance the offset, but then the replication ID differs.
        is_same_history = self.replid == other.replid and self.position == other.position
        return is_same_history or not (self.keys or other.keys)


class PrimaryRecord(NamedTuple):
    """The cluster's record of the last promotion."""

    term: int = 0
    primary: str = ""
    durable: frozenset[str] = frozenset()
    """The nodes that keep a copy on disk, and so still have it while they are absent."""


class ElectionResult(NamedTuple):
    """Whether this node may be promoted, the node with the most data, and whom to wait for."""

    is_allowed: bool
    best: str = ""
    pending: tuple[str, ...] = ()
    """The running servers whose final position is needed."""
    absent: tuple[str, ...] = ()


def elect(
    record: PrimaryRecord, copies: Mapping[str, DataCopy], me: str, chosen: str, waited_s: float
) -> ElectionResult:
    """Judge *me*, which detached *waited_s* ago. An administrator may have *chosen* a node."""
    final = {
        node: copy
        for node, copy in copies.items()
        # A server with replica-priority 0 would block the others, and never be promoted itself.
        if copy.phase == "detached" and (not copy.is_excluded or node in (record.primary, chosen))
    }
    if me not in final or any(copy.phase == "primary" for copy in copies.values()):
        return ElectionResult(False)

    def rank(node: str) -> tuple[tuple[int, int], bool, bool, int, str]:
        copy = final[node]
        return (
            copy.position,
            copy.is_live,
            node == record.primary and copy.keys > 0,
            copy.keys,
            node,
        )

    best = max(final, key=rank)
    own = final[me]
    if chosen:
        if chosen in copies:
            return ElectionResult(me == chosen, chosen)
        return ElectionResult(False, best, absent=(chosen,))
    pending, absent = _find_awaited(record, copies, waited_s)
    # A former primary that is ahead has acknowledged writes, which a switchover must not lose.
    is_second_choice = own.is_current and waited_s > BEST_WAIT_S and best != record.primary
    has_most = own.has_same_data(final[best]) or is_second_choice
    is_allowed = has_most and not (pending or absent or own.is_excluded)
    return ElectionResult(is_allowed, best, pending, absent)


def _find_awaited(
    record: PrimaryRecord, copies: Mapping[str, DataCopy], waited_s: float
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the running and the absent nodes that may have more data than the detached ones."""
    former = copies.get(record.primary, DataCopy())
    is_former_whole = former.phase == "detached" and former.is_intact and former.term == record.term
    if is_former_whole and former.is_live:
        return (), ()  # it was demoted, so nobody can be ahead of it
    others = {node: copy for node, copy in sorted(copies.items()) if copy.phase != "detached"}
    has_current = any(
        copy.phase == "detached" and copy.is_current and not copy.is_excluded
        for copy in copies.values()
    )
    if not (has_current or is_former_whole):
        # Promoting a stale or empty server now would overwrite the others when they return.
        return tuple(others), tuple(sorted(record.durable - copies.keys()))
    live = {node for node, copy in others.items() if copy.is_live and waited_s < PEER_WAIT_S}
    loading = {node for node, copy in others.items() if copy.phase == "loading"}
    return tuple(sorted(live if has_current else live | loading)), ()
