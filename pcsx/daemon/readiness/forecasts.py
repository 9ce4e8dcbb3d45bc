"""Simulates the loss of each node, on the DC, whenever the cluster is idle.

The result, the *forecast*, says which services would stay down after each loss. It is published as
a node attribute and is an input of failover readiness. Its *basis* is a checksum of the state that
it was computed for.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Final

from pcsx.common.readiness_model import ForecastReport
from pcsx.daemon.effects import Effect, Forecast
from pcsx.daemon.events import LossesSimulated
from pcsx.daemon.owners import EventHandler
from pcsx.daemon.ports.controller import ControllerIdle
from pcsx.daemon.ports.own_report import OwnReport
from pcsx.daemon.ports.part import MemberPart, MessageHandler, NewsHandler
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.messages import AttributesChanged
from pcsx.daemon.state.readiness_reports import (
    FORECAST,
    READINESS,
    encoded,
    forecast_basis,
    readiness_of,
)
from pcsx.errors import PcsxError
from pcsx.readiness.decoding import NO_FORECAST
from pcsx.readiness.partial_forecast import ForecastResult
from pcsx.readiness.reports import find_failing_starts
from pcsx.values import Now

DELAY_MS: Final = 250
"""Delay from a change to its forecast, so that a burst of changes needs few forecasts."""
PAUSE_FACTOR: Final = 10
"""A forecast that is still valid is recomputed only after this multiple of its duration."""


class Forecasts(MemberPart):
    """Starts forecasts and publishes them.

    *job_ids* returns ids for background jobs whose results go to the given callback.
    """

    def __init__(
        self,
        cluster_state: ClusterState,
        own_report: OwnReport,
        job_ids: Callable[[EventHandler], Iterator[int]],
        is_idle: Callable[[], bool],
    ) -> None:
        self._cluster_state = cluster_state
        self._own_report = own_report
        self._is_idle = is_idle
        self._jobs = job_ids(self._publish_forecast)
        self._due_ms: int | None = None
        self._job = 0
        self._basis = ""
        self._began_ms = 0
        """The last job, its basis and its start. The job is 0 once it has finished."""
        self._is_outdated = False
        """Whether the state has changed since the job under way began."""
        self._pause_until_ms = 0
        self._last_result: ForecastResult | None = None

    @property
    def deadline_ms(self) -> int | None:
        """Return when to start the next forecast."""
        return self._due_ms

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handler for the controller becoming idle."""
        return {ControllerIdle: lambda _, now: self._schedule_forecast(now)}

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handler of the members' readiness reports."""
        return {AttributesChanged: self._on_attributes}

    def _on_attributes(self, _sender: int, changed: AttributesChanged, now: Now) -> list[Effect]:
        state = self._cluster_state
        is_report = state.leading and READINESS in dict(changed.attributes)
        if is_report and forecast_basis(state) != self._basis:
            return self._schedule_forecast(now)
        return []

    def _schedule_forecast(self, now: Now) -> list[Effect]:
        if self._cluster_state.leading:
            self._due_ms = now.ms + DELAY_MS
        return []

    def tick(self, now: Now) -> list[Effect]:
        """Start a forecast. It replaces a running one whose basis is outdated."""
        state = self._cluster_state
        self._due_ms = None
        if not (state.in_charge and state.quorum.quorate and self._is_idle()):
            return []
        basis = forecast_basis(state)
        if basis == self._basis and (self._job or now.ms < self._pause_until_ms):
            self._is_outdated = bool(self._job)
            self._due_ms = None if self._job else self._pause_until_ms
            return []
        self._job = next(self._jobs)
        self._basis = basis
        self._began_ms = now.ms
        failed_checks = tuple(find_failing_starts(readiness_of(state)))
        return [Forecast(self._job, state.document, now.wall, failed_checks, self._last_result)]

    def _publish_forecast(self, event: LossesSimulated, now: Now) -> list[Effect]:
        if event.job != self._job:
            return []
        self._job = 0
        self._pause_until_ms = now.ms + PAUSE_FACTOR * (now.ms - self._began_ms)
        if self._is_outdated:
            self._is_outdated = False
            self._schedule_forecast(now)
        if isinstance(event.result, PcsxError):
            self._last_result = None
            forecast = NO_FORECAST
            fault = str(event.result)
        else:
            self._last_result = event.result
            forecast = event.result.forecast
            fault = ""
        report = ForecastReport(**forecast, basis=self._basis, fault=fault)
        return self._own_report.send({FORECAST: encoded(report)}, now)
