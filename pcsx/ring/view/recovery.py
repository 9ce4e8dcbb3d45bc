"""Message recovery at a membership change, as in extended virtual synchrony.

Before a new *view* (membership) is installed, each member reports in a FLUSH which messages of its
old view it holds. These pure functions compute from the reports the *cut*, the last message of each
old view, and which member copies the missing messages to the others.
"""

from collections.abc import Iterator, Mapping

from pcsx.ring.messages import NO_VIEW, Copy, Cut, Flush
from pcsx.ring.port import ViewId


def cuts_of(flushes: Mapping[int, Flush]) -> tuple[Cut, ...]:
    """Return the end of each old view that members come from, by view id.

    A view ends before the first message that no member from it holds. Later messages were not
    delivered by any node that stays, and their senders send them again.
    """
    return tuple(
        _compute_cut(old, group) for old, group in sorted(_group_by_old_view(flushes).items())
    )


def copies_of(flushes: Mapping[int, Flush], cuts: tuple[Cut, ...]) -> tuple[Copy, ...]:
    """Return which member sends which messages, so that all have every message up to the cut."""
    groups = _group_by_old_view(flushes)
    return tuple(copy for cut in cuts for copy in _plan_copies(cut, groups[cut.old]))


def _group_by_old_view(flushes: Mapping[int, Flush]) -> dict[ViewId, dict[int, Flush]]:
    groups: dict[ViewId, dict[int, Flush]] = {}
    for node in sorted(flushes):
        if flushes[node].old != NO_VIEW:
            groups.setdefault(flushes[node].old, {})[node] = flushes[node]
    return groups


def _compute_cut(old: ViewId, group: Mapping[int, Flush]) -> Cut:
    upto = max(flush.upto for flush in group.values())
    ranges = sorted(range_ for flush in group.values() for range_ in flush.have)
    for first, last in ranges:
        if first <= upto + 1:
            upto = max(upto, last)
    safe = max(flush.stable for flush in group.values())
    return Cut(old, upto, min(safe, upto), tuple(sorted(group)))


def _plan_copies(cut: Cut, group: Mapping[int, Flush]) -> Iterator[Copy]:
    held = {node: _held_sequence_numbers(flush) for node, flush in group.items()}
    missing = sorted(
        {
            sequence
            for node, flush in group.items()
            for sequence in range(flush.upto + 1, cut.upto + 1)
            if sequence not in held[node]
        }
    )

    run: Copy | None = None
    for sequence in missing:
        holder = min(node for node in group if sequence in held[node])
        if run is not None and (run.holder, run.last) == (holder, sequence - 1):
            run = Copy(cut.old, holder, run.first, sequence)
            continue
        if run is not None:
            yield run
        run = Copy(cut.old, holder, sequence, sequence)
    if run is not None:
        yield run


def _held_sequence_numbers(flush: Flush) -> set[int]:
    return {sequence for first, last in flush.have for sequence in range(first, last + 1)}
