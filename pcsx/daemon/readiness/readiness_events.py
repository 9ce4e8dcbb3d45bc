"""Records in the event history when failover readiness is lost, gets worse, or is restored."""

from collections.abc import Callable
from typing import Final, NamedTuple

from pcsx.common.history_model import EventTask
from pcsx.common.readiness_model import Readiness, ReadinessFacts
from pcsx.daemon.border import reading_input
from pcsx.daemon.effects import Effect
from pcsx.daemon.history.history_writer import HistoryWriter
from pcsx.daemon.ports.part import MemberPart
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.errors import PcsxError
from pcsx.readiness.verdict import assess_readiness, has_outage
from pcsx.ring.transport.frames import Reach
from pcsx.values import Now

CHECK_MS: Final = 5000
_TASKS: Final = {"lost": EventTask.READINESS_LOST, "whole": EventTask.READINESS_RESTORED}
"""The event for each state of failover readiness. `whole` means ready."""

type _Fault = tuple[str, ...]


class _Verdict(NamedTuple):
    facts: ReadinessFacts
    readiness: Readiness


def _list_faults(readiness: Readiness) -> set[_Fault]:
    """Return an identity for each fault, which stays the same when the services move."""
    faults: set[_Fault] = {
        (problem["kind"], problem["next"], *problem["resources"])
        for problem in readiness["problems"]
    }
    faults.update(
        ("standby", row["service"], standby["node"])
        for row in readiness["services"]
        for standby in row["standbys"]
        if standby["answer"] == "will-fail"
    )
    faults.update(
        ("fencing", rating["node"])
        for rating in readiness["fencing"]
        if rating["answer"] == "will-fail"
    )
    return faults


def _describe_causes(facts: ReadinessFacts, readiness: Readiness) -> str:
    causes = (cause for node in readiness["nodes"] for cause in node["why"].split("; ") if cause)
    text = "; ".join(dict.fromkeys(causes))

    # In an outage, the verdict's own text would repeat the event's headline.
    if not text or (facts and has_outage(facts)):
        return text
    return f"{readiness['text']} ({text})"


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
        self._seen_once: EventTask | None = None
        """The event that the last check has found missing, and that the next one must confirm."""
        self._verdict: _Verdict | None = None
        """The last inputs and their verdict. An idle cluster has the same at each check."""
        self._known_faults: set[_Fault] | None = None
        """The faults that the recorded losses cover. None until this node has seen one."""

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
            facts, readiness = self._assess()
        except PcsxError:  # `pcsx status` reports this bug; it must not crash the leader
            return None, ""

        task = _TASKS.get(readiness["state"])
        recorded = self._history_writer.last_task(_TASKS.values(), EventTask.READINESS_LOST)
        if not task:
            return None, ""
        if task == recorded:
            new_faults = self._describe_new_faults(readiness)
            return (task, new_faults) if new_faults else (None, "")

        # The verdict counts a silent node until it is declared lost. The history would then show
        # "failover is ready" right after that node's failure.
        state = self._cluster_state
        if task == _TASKS["whole"] and Reach.SUSPECT in map(state.reaches, state.members):
            return None, ""

        return task, _describe_causes(facts, readiness)

    def _assess(self) -> _Verdict:
        with reading_input():
            facts = self._facts()
            if self._verdict is None or self._verdict.facts != facts:
                self._verdict = _Verdict(facts, assess_readiness(facts))
        return self._verdict

    def _describe_new_faults(self, readiness: Readiness) -> str:
        """Return the faults that have appeared since a loss was recorded, or ""."""
        if readiness["state"] != "lost" or self._known_faults is None:
            return ""
        if _list_faults(readiness) <= self._known_faults:
            return ""

        standbys = (standby for row in readiness["services"] for standby in row["standbys"])
        ratings = (*standbys, *readiness["fencing"])
        texts = [rating["why"] for rating in ratings if rating["answer"] == "will-fail"]
        texts += [problem["text"].removesuffix(".") for problem in readiness["problems"]]
        return "; ".join(dict.fromkeys(texts))

    def tick(self, now: Now) -> list[Effect]:
        """Record a change of failover readiness."""
        self._check_ms = now.ms + CHECK_MS
        task, reason = self._pending_event() if self._is_idle() else (None, "")
        if task is None or task != self._seen_once:
            self._seen_once = task
            self._adopt_faults()
            return []

        # After a loss, only a further fault is an event. Once readiness is restored, any is.
        if task is EventTask.READINESS_LOST and self._verdict is not None:
            self._known_faults = (self._known_faults or set()) | _list_faults(
                self._verdict.readiness
            )
        else:
            self._known_faults = None

        self._seen_once = None
        return self._history_writer.record(task, reason, "", now)

    def _adopt_faults(self) -> None:
        """Assume that the faults that a new leader finds have been reported."""
        if (
            self._known_faults is None
            and self._verdict
            and self._verdict.readiness["state"] == "lost"
        ):
            self._known_faults = _list_faults(self._verdict.readiness)
