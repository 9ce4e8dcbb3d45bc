"""The present and recent state of the cluster, shared by all open pages."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Iterable, Mapping
from typing import Any, Final

from pcsx.cib.replica import Change
from pcsx.client import Client
from pcsx.errors import Failed, PcsxError
from pcsx.lean import dataclass
from pcsx.protocol import Changes, FenceHistory, Transitions
from pcsx.web.journal import SeenStates
from pcsx.web.overview import Overview, difference, overview_of
from pcsx.web.recall import NEAR_S, PastMoment, recall
from pcsx.web.timeline import decision_at, timeline_of
from pcsx.web.tracker import IncidentTracker
from pcsx.web.watcher import Watcher

KEEPALIVE_S: Final = 5.0
"""Longest time without a line to a page, in s; beyond it, the page says that it may be outdated."""
SETTLE_S: Final = 0.2
"""Time from a change until the records are read, in s, as several changes may come together."""


@dataclass(slots=True)
class PageCopy:
    """The state that one page has received."""

    overview: Overview | None = None
    incidents: list[Any] | None = None
    timeline: list[Any] | None = None
    lost: str = ""


class LiveCluster:
    """Watches the cluster after `start`; `lines` yields the messages for a page."""

    def __init__(self, path: str) -> None:
        """Use the daemon at the socket *path*."""
        self.path = path
        self.journal = SeenStates()
        self.incidents = IncidentTracker()
        self.lost = ""
        self._at_ms = 0
        self._stories: list[Any] = []
        self._recalled: list[Any] = []
        """Failures from before this program started."""
        self._timeline: list[Any] = []
        self._pages: set[asyncio.Event] = set()
        self._stale = asyncio.Event()
        self._is_over = False
        self._watcher: Watcher | None = None
        self._reader: asyncio.Task[None] | None = None

    def start(self) -> None:
        """Start to watch; must be called in the event loop."""
        loop = asyncio.get_running_loop()

        def seen(at_s: float, state: dict[str, Any]) -> None:
            loop.call_soon_threadsafe(self.saw, int(at_s * 1000), overview_of(state))

        def lost(reason: str) -> None:
            loop.call_soon_threadsafe(self.lose, reason)

        self._watcher = Watcher(self.path, seen, lost)
        self._watcher.start()
        self._reader = asyncio.create_task(self._read_records())

    def end(self) -> None:
        """Stop watching, and end the pages' streams."""
        self._is_over = True
        self._wake()
        if self._watcher is not None:
            self._watcher.end()
        if self._reader is not None:
            self._reader.cancel()

    def saw(self, at_ms: int, overview: Overview) -> None:
        """Record the state of the cluster at *at_ms*."""
        self._at_ms, was_lost = at_ms, self.lost
        self.lost = ""
        changed = self.journal.add(at_ms, overview)
        if changed:
            if self.incidents.add(at_ms, overview):
                self._stories = self.incidents.to_json() + self._recalled
            self._stale.set()
        if changed or was_lost:
            self._wake()

    def lose(self, reason: str) -> None:
        """Record that the daemon does not answer, and the reason."""
        if reason != self.lost:
            self.lost = reason
            self._wake()

    def _wake(self) -> None:
        for page in self._pages:
            page.set()

    async def _read_records(self) -> None:
        """Read the earlier failures once, and changes and fencing again after every event."""
        await self._stale.wait()
        with contextlib.suppress(PcsxError):
            self._recalled = await asyncio.to_thread(
                recall, self.path, self.journal.began_ms / 1000
            )
            self._stories = self.incidents.to_json() + self._recalled
            self._wake()
        while True:
            await self._stale.wait()
            await asyncio.sleep(SETTLE_S)
            self._stale.clear()
            try:
                timeline = await asyncio.to_thread(self._records)
            except PcsxError:
                continue  # the daemon does not answer, or the user may not read the records
            if timeline != self._timeline:
                self._timeline = timeline
                self._wake()

    def _records(self) -> list[dict[str, Any]]:
        with Client(self.path, timeout_s=10, only_asks=True) as client:
            answer = client.call(Changes())
            fencings = client.call(FenceHistory())["history"]
        changes = [Change.from_bytes(text.encode()) for text in answer["changes"]]
        # Fencing that is part of a failure's story is not listed again.
        alone = [case for case in fencings if not _has_story(case, self._recalled)]
        return timeline_of(changes, answer["trials"], alone, self.journal.began_ms)

    # --- for pages

    async def lines(self) -> AsyncIterator[dict[str, Any]]:
        """Yield the whole state, then the changes, and an empty line as a sign of life.

        If a page reads slowly, several changes are combined.
        """
        page, sent = asyncio.Event(), PageCopy()
        self._pages.add(page)
        try:
            while not self._is_over:
                yield self._news(sent)
                try:
                    await asyncio.wait_for(page.wait(), KEEPALIVE_S)
                except TimeoutError:
                    continue
                page.clear()
        finally:
            self._pages.discard(page)

    def _news(self, sent: PageCopy) -> dict[str, Any]:
        news: dict[str, Any] = {}
        newest = self.journal.newest
        if newest is not None and newest is not sent.overview:
            news |= {"at": self._at_ms, "overview": difference(sent.overview, newest)}
            sent.overview = newest
        if self._stories is not sent.incidents:
            news["incidents"] = sent.incidents = self._stories
        if self._timeline is not sent.timeline:
            news["timeline"] = sent.timeline = self._timeline
        if self.lost != sent.lost:
            news["lost"] = sent.lost = self.lost
        return news

    def then(self, moment_ms: int) -> tuple[int, Overview]:
        """Return the last recorded state at *moment_ms*, and its time; blocks.

        States from before this program started come from the decisions that the daemons store.
        """
        overview = self.journal.at(moment_ms)
        if overview is not None:
            return moment_ms, overview
        with Client(self.path, timeout_s=30, only_asks=True) as client:
            number = decision_at(client.call(Transitions())["transitions"], moment_ms)
            if not number:
                raise Failed("the state at that time is no longer stored")
            moment = PastMoment.of(client.call(Transitions(number)))
        return moment.at_ms, moment.overview


def _has_story(case: Mapping[str, Any], stories: Iterable[Mapping[str, Any]]) -> bool:
    """Return whether one of *stories* is about the failure that caused the fencing *case*."""
    return any(
        story["node"] == case["target"] and abs(story["began"] / 1000 - case["began_s"]) <= NEAR_S
        for story in stories
    )
