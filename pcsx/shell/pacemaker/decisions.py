"""Replay Pacemaker's past decisions from its scheduler inputs, and search them."""

import re
import time
from collections.abc import Collection, Iterator
from copy import copy
from datetime import datetime
from functools import cached_property, lru_cache
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.pacemaker.of_pacemaker import for_predictions, has_status
from pcsx.pe.model import WorkingSet
from pcsx.pe.read.working_set import working_set
from pcsx.shell.context import CommandContext
from pcsx.shell.pacemaker.cluster import PacemakerCluster, time_of_cib
from pcsx.shell.pacemaker.inputs import SchedulerInput, SchedulerInputs
from pcsx.shell.preview.explain import CibExplanation
from pcsx.text.listing import listed
from pcsx.values import count_of

PROGRESS_S: Final = 2.0
NODES_AND_FAILURES: Final = (
    rb"<node_state [^>]*",
    rb"_last_failure_0[^>]*",
    rb"""name=["'](?:terminate|fail-count-)[^>]*""",
    rb"<ticket_state [^>]*",
)
"""Patterns for the parts of a CIB that decide what has failed, and which nodes are fenced."""


def history_patterns(ids: Collection[str]) -> tuple[bytes, ...]:
    """Return patterns for the parts of a CIB that say where the primitives *ids* are running."""
    names = "|".join(map(re.escape, ids)).encode()
    histories = rb"""(?s)<lrm_resource [^>]*?id=["'](?:%s)[:"'].*?</lrm_resource>""" % names
    return NODES_AND_FAILURES[0], histories


class RecordedState:
    """The cluster at the time *wall*, as the file or node *origin* has it."""

    def __init__(self, cib: Cib, wall: datetime, origin: str, number: int | None = None) -> None:
        self.cib = cib
        self.wall = wall
        self.origin = origin
        self.number = number

    @cached_property
    def work(self) -> WorkingSet:
        """The state before anything is scheduled."""
        return working_set(self.cib, self.wall, sanitized=True)

    @cached_property
    def plan(self) -> CibExplanation:
        """What the scheduler decides in this state."""
        return CibExplanation(self.cib, self.wall.astimezone(), sanitized=True)

    @property
    def dc(self) -> str:
        """The name of the DC; empty if there is none."""
        return next((node.name for node in self.work.nodes if node.is_dc), "")

    @cached_property
    def starts(self) -> dict[tuple[str, str, str], int]:
        """The Unix time of each successful start and promotion, by task, primitive and node."""
        return {
            (entry.task, history.id.partition(":")[0], state.uname or ""): entry.changed_s
            for state in self.work.cib.states
            for history in state.histories
            for entry in history.operations
            if entry.task in ("start", "promote", "migrate_from") and entry.changed_s > 0
            if count_of(entry.get("rc-code"), 1) == 0
        }

    def plans(self, task: str, primitive: str) -> bool:
        """Return whether the scheduler runs *task* for *primitive*, on any node."""
        return any(
            action.task == task and (action.resource or "").partition(":")[0] == primitive
            for action in self.plan.transition.actions
        )


class RecordedStates:
    """The `present` state of *cluster*, and those in its scheduler inputs."""

    def __init__(self, run: CommandContext, cluster: PacemakerCluster) -> None:
        self._run = run
        self._node = cluster.evidence.node
        self.present = RecordedState(cluster.cib, cluster.wall, cluster.evidence.origin)
        self.inputs = SchedulerInputs(cluster.evidence.list_inputs())
        self._damaged: set[SchedulerInput] = set()
        self.load = lru_cache(maxsize=4)(self._load)

    def _load(self, stored: SchedulerInput) -> RecordedState | None:
        """Return the state in *stored*, or None if it has none."""
        if self.present.origin == stored.file.path:  # files without a newer CIB
            same = copy(self.present)
            same.origin = stored.file.path
            same.number = stored.number
            return same
        cib = None if stored in self._damaged else stored.parse_or_warn(self._run.warn)
        if cib is None or not has_status(cib):
            self._damaged.add(stored)
            return None
        return RecordedState(
            for_predictions(cib), time_of_cib(cib), stored.file.path, stored.number
        )

    def search(
        self, until: datetime | None, patterns: Collection[bytes] = ()
    ) -> Iterator[RecordedState]:
        """Yield the states up to the time *until*, newest first.

        Of consecutive inputs in which *patterns* match the same text, only the newest and the
        oldest are parsed, which makes a long search many times faster.
        """
        if until is None or until >= self.present.wall:
            yield self.present
        yield from filter(None, map(self.load, self._select(until, patterns)))

    def before(self, state: RecordedState) -> RecordedState | None:
        """Return the state that precedes *state*."""
        time_s = int(state.wall.timestamp())
        version = state.cib.version
        position = time_s, version.admin_epoch, version.epoch, version.num_updates
        older = (s for s in self.inputs.newest_first(time_s) if s.position < position)
        return next(filter(None, map(self.load, older)), None)

    def _select(
        self, until: datetime | None, patterns: Collection[bytes]
    ) -> Iterator[SchedulerInput]:
        last_matches = None
        skipped = list[SchedulerInput]()
        shown_s = time.monotonic()
        inputs = self.inputs.newest_first(until.timestamp() if until else None)
        for count, stored in enumerate(inputs):
            if time.monotonic() - shown_s >= PROGRESS_S:
                text = f"Searched {count} of {len(self.inputs.all)} scheduler inputs"
                self._run.progress({"text": text})
                shown_s = time.monotonic()
            matches = [re.findall(pattern, stored.xml) for pattern in patterns]
            if patterns and matches == last_matches:
                skipped = [stored]
            else:
                yield from (*skipped, stored)
                last_matches = matches
                skipped = []
        yield from skipped

    def describe_other_nodes(self) -> str:
        """Return a sentence on where the decisions are that this evidence lacks."""
        dc = self.present.dc
        opening = "Only the node that was the DC stores a decision."
        others = [n.name for n in self.present.work.nodes if not n.is_pcmk_remote]
        others = [name for name in others if name not in (self._node, dc)]
        if dc and dc != self._node:
            others.insert(0, f"{dc} (the {'current' if self._node else 'last known'} DC)")
        if not others:
            return "Pacemaker keeps only a limited number of scheduler inputs."
        if self._node:
            return f"{opening} Run this command on {listed(others, 'or')}."
        return f"{opening} Look in /var/lib/pacemaker/pengine on {listed(others, 'or')}."
