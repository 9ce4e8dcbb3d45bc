"""Publishes what the DC's controller is waiting for, so that every node's status shows it."""

import json
from collections.abc import Callable, Mapping
from typing import Final

from pcsx.common.status_model import DcWait
from pcsx.daemon.effects import Effect
from pcsx.daemon.ports.controller import ControllerIdle
from pcsx.daemon.ports.own_report import OwnReport
from pcsx.daemon.ports.part import MemberPart, NewsHandler
from pcsx.daemon.state.readiness_reports import WAITS
from pcsx.values import Now

REFRESH_MS: Final = 1000
"""Interval at which the report is refreshed while the DC is waiting."""


class SharedWaits(MemberPart):
    """Reports what *waits* returns, which is nothing on a node that is not the DC."""

    def __init__(self, own_report: OwnReport, waits: Callable[[], list[DcWait]]) -> None:
        self._own_report = own_report
        self._waits = waits
        self._due_ms: int | None = None

    @property
    def deadline_ms(self) -> int | None:
        """Return when to refresh the report; None if the DC is not waiting."""
        return self._due_ms

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handler for the controller becoming idle, which ends most waits."""
        return {ControllerIdle: lambda _, now: [] if self._due_ms is None else self.tick(now)}

    def tick(self, now: Now) -> list[Effect]:
        """Report the present wait. The member also calls this every few seconds."""
        waits = self._waits()
        self._due_ms = now.ms + REFRESH_MS if waits else None
        report = {WAITS: json.dumps(waits) if waits else ""}
        return self._own_report.send(report, now)
