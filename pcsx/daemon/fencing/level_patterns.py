"""Matches the target patterns of fencing levels against the node names, ahead of any fencing.

The patterns are user-supplied regular expressions, which can be slow, so a child process matches
them.
"""

from collections.abc import Callable, Iterator, Mapping
from functools import partial
from itertools import product
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.nodes.fencing import pattern_matches
from pcsx.cib.validation.pattern_checks import level_patterns
from pcsx.daemon.effects import Effect, Search
from pcsx.daemon.events import Searched
from pcsx.daemon.fencing.known_devices import KnownDevices
from pcsx.daemon.owners import EventHandler
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.errors import PcsxError
from pcsx.ring.port import Note
from pcsx.values import Now

RETRY_MS: Final = 10_000
"""Delay before a failed child process is started again, in ms."""
_USER: Final = "fencing levels"
"""The user that the jobs are queued under. It is not a real account, so no user can delay them."""


class LevelPatterns:
    """Keeps `KnownDevices.matches` up to date with the configuration and the node list.

    *job_ids* returns ids for background jobs whose results go to the given callback.
    """

    def __init__(
        self,
        cluster_state: ClusterState,
        known: KnownDevices,
        job_ids: Callable[[EventHandler], Iterator[int]],
    ) -> None:
        self._cluster_state = cluster_state
        self._known = known
        self._jobs = job_ids(self._store_matches)
        self._cib: Cib | None = None
        self._patterns: list[str] = []
        self._last_input: tuple[list[str], list[str]] | None = None
        self._is_running = False
        self.deadline_ms: int | None = None
        """When to retry after a failure."""

    def refresh_matches(self, now: Now) -> list[Effect]:
        """Start a child process if the patterns or the node names have changed."""
        if self._is_running or now.ms < (self.deadline_ms or 0):
            return []
        self.deadline_ms = None
        state = self._cluster_state
        if (cib := state.ledger.replica.cib) is not self._cib:
            self._patterns = sorted({pattern for _, pattern in level_patterns(cib)})
            self._cib = cib
        if not self._patterns:
            return []
        names = [str(node.name) for node in state.config.nodes]
        names += [remote.name for remote in state.ledger.remotes.entries]
        if (self._patterns, names) == self._last_input:
            return []
        self._last_input = (self._patterns, names)
        self._is_running = True
        return [Search(next(self._jobs), _USER, partial(_match_all, self._patterns, names))]

    def _store_matches(self, event: Searched, now: Now) -> list[Effect]:
        self._is_running = False
        if not isinstance(event.result, PcsxError):
            self._known.matches.clear()
            self._known.matches.update(event.result)
            return []
        self._last_input = None
        self.deadline_ms = now.ms + RETRY_MS
        text = (
            "cannot evaluate the target patterns of the fencing levels, so all devices will be "
            "used together"
        )
        return [Note("fencer", f"{text}: {event.result}")]


def _match_all(patterns: list[str], names: list[str]) -> Mapping[tuple[str, str], bool]:
    return {pair: pattern_matches(*pair) for pair in product(patterns, names)}
