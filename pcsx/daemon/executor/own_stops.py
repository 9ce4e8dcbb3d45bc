"""Stops resources that have lost their ticket or quorum, if no DC does.

The DC's stops are better, because they are ordered across nodes and come with notifications. But a
DC without quorum gives no orders to remote nodes, and any DC may be waiting for fencing that fails.
Another site does not wait for either, so after `GRACE_MS` each node stops its own resources.
"""

from collections.abc import Callable, Collection, Iterable
from typing import Final, NamedTuple, Protocol

from pcsx.cib.resources.left_alone import configured_ids
from pcsx.cib.resources.required_stops import RequiredStops
from pcsx.cib.resources.stop_order import reachable
from pcsx.cib.resources.stop_time import DEFAULT_STOP_MS
from pcsx.daemon.executor.local_node import LocalEffect, LocalNode
from pcsx.daemon.executor.port import EndRole
from pcsx.ring.port import Note, Priority
from pcsx.values import Now, parse_bool

GRACE_MS: Final = 5_000
"""How long the DC has to begin the stops. A new grant also reaches the node within this time, so
that what the DC has just started is not stopped."""
CHECK_MS: Final = 1_000
NEXT_STOP_MS: Final = 100


class StopDeadline(NamedTuple):
    """The *resources* must stop in *left_ms*. *why* completes "because"."""

    left_ms: int
    why: str
    resources: RequiredStops


class StopSettings(Protocol):
    """How resources are stopped, as in `cib.stop_time.StopRules`."""

    @property
    def limits(self) -> tuple[tuple[str, int], ...]:
        """Return each primitive with its stop timeout."""

    @property
    def before(self) -> tuple[tuple[str, str], ...]:
        """Return the pairs of primitives of which the first stops first."""


class OwnStops:
    """Enforces the deadlines for the resources of *local*."""

    def __init__(self, local: LocalNode, settings: Callable[[], StopSettings]) -> None:
        self._local = local
        self._settings = settings
        self._deadlines: list[StopDeadline] = []
        self._counted_from_ms = 0
        self._overdue_since_ms: dict[str, int] = {}
        self._attempts: set[tuple[str, str]] = set()
        """The overdue resources with the tasks that were tried. A failed one is not repeated."""
        self.deadline_ms: int | None = None

    def set_deadlines(self, deadlines: Iterable[StopDeadline], from_ms: int) -> None:
        """Replace all deadlines by those that count from *from_ms*."""
        self._deadlines = list(deadlines)
        self._counted_from_ms = from_ms
        if self._deadlines and self.deadline_ms is None:
            self.deadline_ms = from_ms

    def tick(self, now: Now) -> list[LocalEffect]:
        """Begin the demotions and stops that are due."""
        overdue = self._find_overdue(now)
        since_ms = {name: self._overdue_since_ms.get(name, now.ms) for name in overdue}
        self._overdue_since_ms = since_ms
        self._attempts = {attempt for attempt in self._attempts if attempt[0] in overdue}
        busy = {op.resource for op in self._local.executor.in_flight if not op.interval_ms}
        waiting = [name for name in overdue if name in busy or (name, "stop") not in self._attempts]
        pause_ms = NEXT_STOP_MS if waiting else CHECK_MS
        self.deadline_ms = now.ms + pause_ms if self._deadlines else None
        effects: list[LocalEffect] = []
        for name in waiting:
            is_due = now.ms >= since_ms[name] + GRACE_MS and name not in busy
            if is_due and not self._has_dependent(name, waiting):
                effects += self._end_role(name, overdue[name], now)
        return effects

    def _find_overdue(self, now: Now) -> dict[str, str]:
        """Return the resources that are running or promoted past a deadline, with the reason."""
        executor = self._local.executor
        overdue = dict[str, str]()
        if parse_bool(self._local.attributes.get("maintenance", "")):
            return overdue
        for left_ms, why, resources in self._deadlines:
            if now.ms < self._counted_from_ms + left_ms:
                continue
            stopped = set(resources.stopped)
            demoted = set(resources.demoted)
            for name in executor.started:
                ids = configured_ids(name)
                if ids & stopped or (ids & demoted and executor.may_be_promoted(name)):
                    overdue[name] = why
        return overdue

    def _has_dependent(self, name: str, waiting: Collection[str]) -> bool:
        """Return whether one of *waiting* must stop before *name*. Loops are ignored."""
        before = self._settings().before
        ids = configured_ids(name)
        earlier = reachable(ids, ((then, first) for first, then in before)) - reachable(ids, before)
        return any(configured_ids(other) & earlier for other in waiting)

    def _end_role(self, name: str, why: str, now: Now) -> list[LocalEffect]:
        """Demote *name* if it is promoted. Stop it if it is not, or if the demotion has failed."""
        is_promoted = self._local.executor.may_be_promoted(name)
        task = "demote" if is_promoted and (name, "demote") not in self._attempts else "stop"
        self._attempts.add((name, task))
        limits = (ms for id, ms in self._settings().limits if id in configured_ids(name))
        verb = "demoting" if task == "demote" else "stopping"
        return [
            Note("executor", f"{verb} {name} without the DC, because {why}", Priority.WARNING),
            *self._local.step(EndRole(name, task, max(limits, default=DEFAULT_STOP_MS)), now),
        ]
