"""Searches often for the first local data of the applications that are running on this node.

A round of readiness checks searches too, but too rarely. Until the data is known, a failover would
start the application without it. This search only begins a round, which publishes the result.
"""

from collections.abc import Callable, Iterator
from typing import Final

from pcsx.agents.invoke import Host
from pcsx.daemon.effects import Effect, SearchLocalData
from pcsx.daemon.events import Searched
from pcsx.daemon.owners import EventHandler
from pcsx.daemon.ports.part import MemberPart
from pcsx.daemon.readiness.readiness_checks import ReadinessChecks
from pcsx.errors import PcsxError
from pcsx.values import Now

INTERVAL_MS: Final = 10_000


class DataWatch(MemberPart):
    """Runs one search at a time. *job_ids* returns ids for jobs whose results go to a callback."""

    def __init__(
        self,
        host: Host,
        checks: ReadinessChecks,
        job_ids: Callable[[EventHandler], Iterator[int]],
    ) -> None:
        self._host = host
        self._checks = checks
        self._jobs = job_ids(self._on_searched)
        self._due_ms = 0
        self._is_searching = False

    @property
    def deadline_ms(self) -> int | None:
        """Return when the next search begins, if the last round has left anything to watch."""
        if self._is_searching or not self._checks.watched_programs:
            return None
        return self._due_ms

    def tick(self, now: Now) -> list[Effect]:
        """Begin a search."""
        self._is_searching = True
        return [SearchLocalData(next(self._jobs), self._host, self._checks.watched_programs)]

    def _on_searched(self, event: Searched, now: Now) -> list[Effect]:
        self._is_searching = False
        self._due_ms = now.ms + INTERVAL_MS

        # The next round fails in the same way, and reports that.
        if isinstance(event.result, PcsxError) or not event.result:
            return []
        return self._checks.add_local_data(event.result, now)
