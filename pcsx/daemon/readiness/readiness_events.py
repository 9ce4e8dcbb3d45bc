"""Records in the event history when failover readiness is lost or restored."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from pcsx.common.history_model import EventTask
from pcsx.daemon.border import reading_input
from pcsx.daemon.effects import Effect
from pcsx.daemon.history.history_writer import HistoryWriter
from pcsx.daemon.ports.part import MemberPart
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.errors import PcsxError
from pcsx.readiness.model import Readiness, ReadinessFacts
from pcsx.readiness.verdict import assess_readiness, has_outage
from pcsx.ring.transport.frames import Reach
from pcsx.values import Now

CHECK_MS: Final = 5000
_TASKS: Final = {"lost": EventTask.READINESS_LOST, "whole": EventTask.READINESS_RESTORED}
"""The event for each state of failover readiness. `whole` means ready."""


class ReadinessEvents(MemberPart):
    """Checks failover readiness on the leader whenever the cluster is idle.

    *facts* returns its inputs. A change counts once it is seen twice in a row. A cluster that was
    never ready records no loss.
    """

    def __init__(
        self,
        cluster_state: ClusterState,
        history_writer: HistoryWriter,
        facts: Callable[[], ReadinessFacts],
        is_idle: Callable[[], bool],
    ) -> None:
        self._cluster_state = cluster_state
        self._history_writer = history_writer
        self._facts = facts
        self._is_idle = is_idle
        self._check_ms = 0
        self._last_task: EventTask | None = None
        """The event that was missing from the history at the last check, if any."""
        self._verdict: tuple[ReadinessFacts, Readiness] | None = None
        """The last inputs and their verdict. An idle cluster has the same at each check."""

    @property
    def deadline_ms(self) -> int | None:
        """Return when the leader checks again."""
        state = self._cluster_state
        is_responsible = state.leading and state.quorum.quorate
        return self._check_ms if is_responsible else None

    @property
    def is_settled(self) -> bool:
        """Return whether the history is up to date with the current readiness."""
        task, _ = self._pending_event()
        return not task

    def _pending_event(self) -> tuple[EventTask | None, str]:
        """Return the task and reason of the event that is missing from the history, if any."""
        try:
            with reading_input():
                facts = self._facts()
                if self._verdict is None or self._verdict[0] != facts:
                    self._verdict = facts, assess_readiness(facts)
                readiness = self._verdict[1]
        except PcsxError:  # `pcsx status` reports this bug; it must not crash the leader
            return None, ""

        task = _TASKS.get(readiness["state"])
        recorded = self._history_writer.last_task(_TASKS.values(), EventTask.READINESS_LOST)
        if not task or task == recorded:
            return None, ""

        # The verdict counts a silent node until it is declared lost. The history would then show
        # "failover is ready" right after that node's failure.
        state = self._cluster_state
        if task == _TASKS["whole"] and Reach.SUSPECT in map(state.reaches, state.members):
            return None, ""

        reasons = dict.fromkeys(
            cause for node in readiness["nodes"] for cause in node["why"].split("; ") if cause
        )
        if facts and has_outage(facts):  # the verdict's text would repeat the event's headline
            return task, "; ".join(reasons)
        if not reasons:
            return task, ""
        return task, f"{readiness['text']} ({'; '.join(reasons)})"

    def tick(self, now: Now) -> list[Effect]:
        """Record a change of failover readiness."""
        self._check_ms = now.ms + CHECK_MS
        task, reason = self._pending_event() if self._is_idle() else (None, "")
        before = self._last_task
        self._last_task = task
        return self._history_writer.record(task, reason, "", now) if task and task == before else []
