"""Has this node check whether it could start each service: after each change, and every hour."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

from pcsx.daemon.effects import CheckStarts, Effect
from pcsx.daemon.events import Evaluated
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.member.own_report import OwnReport
from pcsx.daemon.owners import Take
from pcsx.daemon.ports.member import Answerer
from pcsx.daemon.ports.part import CibApplied, NewsHandler, Part, StatusStored
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.reserve_reports import (
    EDITION,
    READINESS,
    encoded,
    readiness_basis,
    readiness_of,
)
from pcsx.errors import PcsxError
from pcsx.pe.reserve.readiness import remarks_of
from pcsx.pe.reserve.start_checks import Passed
from pcsx.ring.port import Note, Priority
from pcsx.values import Now

DELAY_MS: Final = 500
"""Time in ms from the last change to the checks of the services that it has changed."""
RETRY_MS: Final = 60_000
"""Interval in ms at which checks that have failed are repeated."""
LOOK_MS: Final = 600_000
"""Interval in ms at which a node looks for services that a rule has allowed there meanwhile."""
AGAIN_MS: Final = 3_600_000
"""Interval in ms at which all checks are repeated."""


class ReadinessChecks(Part):
    """Orders the checks of the committed configuration, one round at a time, and reports them."""

    def __init__(
        self,
        cluster_state: ClusterState,
        local: LocalNode,
        own_report: OwnReport,
        numbers: Callable[[Take], Iterator[int]],
    ) -> None:
        self._cluster_state, self._local, self._own_report = cluster_state, local, own_report
        self._jobs = numbers(self._evaluated)
        self._due_ms: int | None = None
        self._all_ms = 0
        """When all checks are due again."""
        self._passed = Passed()
        self._basis: str | None = None
        """The basis of the round under way; None: there is none."""
        self._waiting: list[Answerer] = []
        """The clients that wait for the next round."""
        self._served: list[Answerer] = []
        """The clients that wait for the round under way."""

    @property
    def deadline_ms(self) -> int | None:
        """Return when the next round begins."""
        return self._due_ms if self._basis is None else None

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers of a new configuration, and of this node's first view."""
        return {CibApplied: self._changed, StatusStored: self._joined}

    def ask(self, answer: Answerer, now: Now) -> list[Effect]:
        """Repeat all checks, and give the report to *answer*."""
        self._waiting.append(answer)
        self._due_ms = self._all_ms = now.ms
        return []

    def _joined(self, news: StatusStored, now: Now) -> list[Effect]:
        is_first = news.node == self._cluster_state.me and not self._all_ms
        return self._changed(news, now) if is_first else []

    def _changed(self, _news: object, now: Now) -> list[Effect]:
        if not self._waiting:
            self._due_ms = now.ms + DELAY_MS
        return []

    def tick(self, now: Now) -> list[Effect]:
        """Begin a round."""
        state, self._due_ms = self._cluster_state, None
        if now.ms >= self._all_ms:
            self._all_ms, self._passed = now.ms + AGAIN_MS, Passed(ever=self._passed.ever)
        self._basis = readiness_basis(state.ledger.replica.cib)
        self._served, self._waiting = self._waiting, []
        host = self._local.executor.host
        job, is_awaited = next(self._jobs), bool(self._served)
        return [CheckStarts(job, state.document, now.wall, host, self._passed, is_awaited)]

    def _evaluated(self, event: Evaluated, now: Now) -> list[Effect]:
        result: Any = event.result
        if isinstance(result, PcsxError):
            text = f"the services cannot be checked on this node: {result}"
            effects: list[Effect] = [Note("node", text, Priority.WARNING)]
            is_sound = False
        else:
            result, self._passed = result
            effects = self._own_report.send(
                {READINESS: encoded(result | {"basis": self._basis, "edition": EDITION})}, now
            )
            name = str(self._cluster_state.name)
            reports = readiness_of(self._cluster_state) | {name: result}
            is_sound = not any(
                each.is_problem for each in remarks_of(reports) if name in each.nodes
            )
        if self._due_ms is None:
            self._due_ms = min(self._all_ms, now.ms + (LOOK_MS if is_sound else RETRY_MS))
        served, self._served, self._basis = self._served, [], None
        return effects + [effect for answer in served for effect in answer(result, True)]
