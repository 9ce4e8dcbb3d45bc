"""Reads the metadata of agents by calling them, for the executor and the fencer.

`MetadataReader` fills a shared mapping, and runs two calls at a time. A failed call is retried
later, because the agent may be installed while the daemon runs.
"""

from collections.abc import Iterable, Iterator
from typing import Final

from pcsx.agents.invoke import Host, metadata_invocation
from pcsx.agents.metadata import AgentDescription, parse_metadata
from pcsx.agents.names import AgentName
from pcsx.agents.outcome import outcome_of
from pcsx.agents.types import Exit, Outcome
from pcsx.daemon.effects import Spawn
from pcsx.daemon.events import ChildExited
from pcsx.errors import Refused
from pcsx.ring.port import Note
from pcsx.values import Now, Tick

PARALLEL: Final = 2
RETRY_MS: Final = 5 * 60_000
"""How long after a failure an agent is called again, in ms."""

_STANDARDS_WITH_METADATA: Final = frozenset(("ocf", "stonith"))
"""The standards whose agents report metadata."""

type Key = tuple[str, str, str]
"""The standard, provider and type of an agent."""
type MetadataEffect = Spawn | Note


class MetadataReader:
    """Fills *metadata* with the metadata of the agents that the configuration uses."""

    def __init__(
        self, host: Host, *, children: Iterator[int], metadata: dict[Key, AgentDescription]
    ) -> None:
        self._host = host
        self._children = children
        self._metadata = metadata
        self._wanted: dict[Key, int] = {}
        """The agents to call, each with the earliest time for that."""
        self._running: dict[int, Key] = {}
        self._failures: set[Key] = set()

    @property
    def deadline_ms(self) -> int | None:
        """Return when the next call is due; None if there is none, or enough are running."""
        if len(self._running) >= PARALLEL:
            return None
        return min(self._wanted.values(), default=None)

    def is_pending_metadata(self, key: Key) -> bool:
        """Return whether a call for *key* is running or queued, and none has failed before."""
        return key not in self._failures and (key in self._wanted or key in self._running.values())

    def set_wanted(self, agents: Iterable[Key], now: Now) -> list[MetadataEffect]:
        """Queue those of *agents* whose metadata is unknown, and cancel all other queued calls."""
        wanted = [
            key
            for key in agents
            if key[0] in _STANDARDS_WITH_METADATA and key not in self._metadata
        ]
        busy = set(self._running.values())
        self._failures.intersection_update(wanted)
        self._wanted = {key: self._wanted.get(key, now.ms) for key in wanted if key not in busy}
        return self._start_calls(now)

    def step(self, event: ChildExited | Tick, now: Now) -> list[MetadataEffect]:
        """Store the metadata that an agent printed, and start the next calls."""
        effects: list[MetadataEffect] = []
        if isinstance(event, ChildExited):
            key = self._running.pop(event.child, None)
            if key is not None:
                effects = self._store_metadata(key, event.exit, now)
        return effects + self._start_calls(now)

    def _store_metadata(self, key: Key, exit: Exit, now: Now) -> list[MetadataEffect]:
        try:
            if exit.code != 0 or exit.timed_out:
                return self._retry_later(key, outcome_of(key[0], "meta-data", exit).reason, now)
            self._metadata[key] = parse_metadata(exit.stdout)
        except Refused as refused:
            return self._retry_later(key, str(refused), now)
        return []

    def _retry_later(self, key: Key, why: str, now: Now) -> list[MetadataEffect]:
        self._wanted[key] = now.ms + RETRY_MS
        self._failures.add(key)
        return [Note("describer", f"{AgentName(*key)} has no valid metadata: {why}")]

    def _start_calls(self, now: Now) -> list[MetadataEffect]:
        effects: list[MetadataEffect] = []
        for key, from_ms in sorted(self._wanted.items()):
            if len(self._running) >= PARALLEL:
                break
            if from_ms > now.ms:
                continue
            del self._wanted[key]
            invocation = metadata_invocation(AgentName(*key), self._host)
            if isinstance(invocation, Outcome):
                effects += self._retry_later(key, invocation.reason, now)
                continue
            child = next(self._children)
            self._running[child] = key
            effects.append(Spawn(child, invocation))
        return effects
