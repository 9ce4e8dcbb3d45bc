"""Counts the fencings that each resource's failures have caused, to break fencing loops.

A fenced node comes back without its fail counts, so one bad resource could have nodes fenced
forever. The count is therefore kept in the replicated log. After the second fencing the resource is
*kept off*: it is not started, and no node is fenced for it, until an administrator cleans it up or
deletes it.
"""

from collections.abc import Collection, Iterable
from dataclasses import astuple, replace
from typing import Any, Final

from pcsx.common.lean import dataclass

FENCINGS_MAX: Final = 2
STOP_COUNTS_S: Final = 24 * 3600
"""For how long a fencing that a failed stop caused is counted, in seconds."""
OTHER_COUNTS_S: Final = 3600
"""The same for other operations, which cause fencing only with `on-fail=fence`."""


@dataclass(frozen=True, slots=True)
class FencingCause:
    """Log entry: *node* is about to be fenced for *failures* (resource and action).

    *boot* identifies the run of the node's daemon.
    """

    node: int
    boot: int
    failures: tuple[tuple[str, str], ...]
    wall_s: int


@dataclass(frozen=True, slots=True)
class CausesForgotten:
    """Log entry: an administrator has cleaned up *resources*, which resets their counts."""

    resources: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class _Count:
    """A fencing for a failed *action*. It is only intended until *is_fenced* is set."""

    node: int
    boot: int
    action: str
    until_s: int
    is_fenced: bool = False


class FailureFencings:
    """The completed and the intended fencings that count against each resource."""

    def __init__(self, stored: Iterable[Any] = ()) -> None:
        """*stored* is a result of `to_json`."""
        self._counts: dict[str, list[_Count]] = {
            resource: [_Count(*count) for count in counts] for resource, counts in stored
        }

    def to_json(self) -> list[Any]:
        """Return the counts for a snapshot."""
        return [(id, [*map(astuple, counts)]) for id, counts in sorted(self._counts.items())]

    @property
    def resources(self) -> list[str]:
        """Return the resources against which a fencing counts, sorted."""
        return sorted(self._counts)

    @property
    def kept_off(self) -> dict[str, list[tuple[int, str]]]:
        """Return the resources that are kept off, each with its fenced nodes and failed actions."""
        fenced = {
            id: [(count.node, count.action) for count in counts if count.is_fenced]
            for id, counts in sorted(self._counts.items())
        }
        return {id: fencings for id, fencings in fenced.items() if len(fencings) >= FENCINGS_MAX}

    def apply(self, fact: FencingCause | CausesForgotten) -> None:
        """Apply a committed *fact*."""
        if isinstance(fact, CausesForgotten):
            self.retain_only(self._counts.keys() - set(fact.resources))
            return
        for id, action in fact.failures:
            until_s = fact.wall_s + (STOP_COUNTS_S if action == "stop" else OTHER_COUNTS_S)
            # This replaces an earlier intent to fence the same node that was never carried out.
            others = [
                count
                for count in self._counts.get(id, ())
                if count.is_fenced or count.node != fact.node
            ]
            self._counts[id] = [*others, _Count(fact.node, fact.boot, action, until_s)]

    def fenced(self, node: int, boot: int, wall_s: int) -> None:
        """Count the completed fencing of *boot* of *node* against the resources that caused it."""
        self._expire(wall_s)
        for counts in self._counts.values():
            counts[:] = [
                replace(count, is_fenced=True)
                if (count.node, count.boot) == (node, boot)
                else count
                for count in counts
            ]

    def _expire(self, wall_s: int) -> None:
        """Delete the counts that have expired at *wall_s*, unless their resource is kept off."""
        for id in self._counts.keys() - self.kept_off.keys():
            self._counts[id] = [count for count in self._counts[id] if count.until_s > wall_s]
        self.retain_only([id for id, counts in self._counts.items() if counts])

    def retain_only(self, resources: Collection[str]) -> None:
        """Delete the counts of all but *resources*."""
        self._counts = {id: counts for id, counts in self._counts.items() if id in resources}
