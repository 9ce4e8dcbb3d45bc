"""Runs the slow jobs of failover readiness in low-priority forks of the daemon.

A *forecast* simulates the loss of each node. *Start checks* test whether this node could start each
resource. A *precheck* runs them for a change that is not committed yet. The fork has a copy of the
daemon's state, so it builds the CIB itself (`order.read`), without blocking the event loop.
"""

import asyncio
import contextlib
import gc
import os
import signal
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from pcsx.catalog.tables import CONTAINER_AGENTS
from pcsx.cib.alerting.alerts import alert_recipients
from pcsx.cib.document import Cib
from pcsx.daemon.border import reading_input
from pcsx.daemon.effects import CheckStarts, Forecast, SearchLocalData
from pcsx.daemon.events import LossesSimulated, Searched, StartsChecked
from pcsx.daemon.io.alert_files import find_missing_alert_files
from pcsx.daemon.io.file_coverage import CoverageReporter
from pcsx.daemon.io.local_data import DataSearch, find_first_data
from pcsx.daemon.io.start_checks import check_all
from pcsx.daemon.io.threads import in_a_thread
from pcsx.daemon.settings import Settings
from pcsx.errors import Failed, PcsxError
from pcsx.readiness.partial_forecast import ForecastResult, update_forecast
from pcsx.readiness.prechecks import run_precheck
from pcsx.readiness.round_model import CheckCache, RoundResult
from pcsx.readiness.start_checks import StartCheck, start_checks
from pcsx.system.realtime import die_with_parent
from pcsx.tools.local.limits import result_of, start_child, wait_for_child
from pcsx.tools.local.local_facts import facts_of_host

TIMEOUT_S: Final = 1800
"""The wall-clock timeout of one job, in seconds."""
CHECKS_MAX: Final = 3
"""The maximum number of check runs at the same time."""
_NICE: Final = 10
"""The niceness of a job, which gives it a tenth of a service's CPU share. With a smaller share,
agents would time out on a busy machine.
"""


class ReadinessWork:
    """Runs forecasts and start checks."""

    def __init__(self, settings: Settings) -> None:
        self._ready_dir = settings.ready_dir
        self._coverage = CoverageReporter(settings)
        self._forecasts: set[int] = set()
        """The pids of the running forecasts. Only the newest forecast is needed."""
        self._check_slots = asyncio.Semaphore(CHECKS_MAX)

    async def run(
        self, order: Forecast | CheckStarts | SearchLocalData
    ) -> LossesSimulated | StartsChecked | Searched:
        """Run the job *order*; return the event with its result, or with its error."""
        if isinstance(order, Forecast):
            return LossesSimulated(order.job, await _result_or_error(self._simulate(order)))
        if isinstance(order, SearchLocalData):
            return Searched(order.job, await _result_or_error(self._search_data(order)))
        return StartsChecked(order.job, await _result_or_error(self._check(order)))

    async def _simulate(self, order: Forecast) -> ForecastResult:
        for outdated_pid in self._forecasts:
            with contextlib.suppress(ProcessLookupError):
                os.kill(outdated_pid, signal.SIGKILL)
        pid, pipe = _fork(
            lambda: update_forecast(order.read(), order.wall, order.unfit, order.previous), _NICE
        )
        self._forecasts.add(pid)
        try:
            return await _await_result(pid, pipe, ForecastResult)
        finally:
            self._forecasts.remove(pid)

    async def _check(self, order: CheckStarts) -> RoundResult:
        async with self._check_slots:
            nice = 0 if order.is_awaited else _NICE  # full priority if a client is waiting
            pid, pipe = _fork(partial(self._check_in_child, order), nice)
            return await _await_result(pid, pipe, RoundResult)

    async def _search_data(self, order: SearchLocalData) -> object:
        # At full priority, because a busy application is the one that has data.
        pid, pipe = _fork(lambda: find_first_data(order.programs, facts_of_host(order.host)), 0)
        return await _await_result(pid, pipe, dict)

    def _list_checks(self, cib: Cib, order: CheckStarts) -> list[StartCheck]:
        return [*map(self._coverage.with_staged, start_checks(cib, order.wall, order.host.node))]

    def _check_in_child(self, order: CheckStarts) -> RoundResult:
        cib = order.read()
        checks = self._list_checks(cib, order)

        def run(selected: Sequence[StartCheck]) -> RoundResult:
            return check_all(
                selected,
                order.host,
                self._ready_dir,
                previous=order.cache,
                activity=order.activity,
                config_key=order.config_key,
            )

        if order.read_committed is not None:  # a precheck, which caches nothing
            committed = self._list_checks(order.read_committed(), order)
            report = run_precheck(checks, committed, order.activity, order.resources, run)

            # A move must not leave behind what a program has written since the last search. A
            # stack has few places for that, which its recipe knows, and takes too long to inspect.
            moving = order.activity.watched.intersection(order.resources)
            selected = [
                check
                for check in checks
                if check.resource in moving and check.agent not in CONTAINER_AGENTS
            ]
            activity = replace(order.activity, running=moving)
            DataSearch(selected, facts_of_host(order.host), activity, {}).add_to(report)
            return RoundResult(report, CheckCache())
        result = run(checks)
        if order.is_round:
            self._coverage.add_to(result, checks, cib, order.activity, order.wall)
        result.report["alerts"] = find_missing_alert_files(alert_recipients(cib, order.wall))

        search = DataSearch(
            checks, facts_of_host(order.host), order.activity, order.cache.local_data
        )
        search.add_to(result.report)
        cache = replace(
            result.cache, local_data=search.evidence, watched_programs=search.watched_programs
        )
        return RoundResult(result.report, cache)


async def _result_or_error[T](job: Awaitable[T]) -> T | PcsxError:
    try:
        return await job
    except OSError as error:
        return Failed(f"cannot start a process: {error.strerror}")
    except PcsxError as error:
        return error


async def _await_result[T](pid: int, pipe: int, kind: type[T]) -> T:
    data, status = await in_a_thread(partial(wait_for_child, pid, pipe))
    if status == -signal.SIGALRM:
        raise Failed(f"it took more than {TIMEOUT_S // 60} minutes")
    if status:
        raise Failed(f"its process exited with status {status}")
    result = result_of(data, status)
    assert isinstance(result, kind)
    return result


def _fork(work: Callable[[], object], nice: int) -> tuple[int, int]:
    """Run *work* in a child process; return its pid, and the pipe for its result."""
    parent = os.getpid()

    def prepare_child() -> None:
        die_with_parent(parent)
        signal.alarm(TIMEOUT_S)
        os.nice(max(0, nice - os.nice(0)))  # `os.nice` takes an increment
        for _ in range(3):  # occupy descriptors 0 to 2, so that no pipe to an agent gets one
            os.open(os.devnull, os.O_RDWR)
        gc.freeze()  # finalizing the parent's objects would close descriptors that have been reused
        gc.enable()

    # As a decorator, `reading_input` turns any exception of *work* into a `PcsxError`.
    return start_child(reading_input()(work), prepare_child)
