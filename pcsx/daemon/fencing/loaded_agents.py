"""Preloads fence agents while it is still undecided whether a node must be fenced.

A fence agent needs up to a second to start. `LoadedAgents` therefore starts the first agents as
soon as a node misses heartbeats. An agent cannot act until the fencer sends it its options, which
include the action. Meanwhile it logs in to its device, in parallel with the power query, unless
`pcmk_action_limit` is 1. Agents that turn out not to be needed are killed.

`io/children.py` preloads only bundled agents; it starts any other when the fencer calls it.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Final

from pcsx.agents.types import Invocation
from pcsx.cib.nodes.fencing import Device
from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Kill, LoadAgent
from pcsx.daemon.fencing.device_params import calls_max
from pcsx.values import Now

FOR_TARGET_MAX: Final = 2
"""Maximum number of preloaded agents for one node: those of its first two devices."""
AGENTS_MAX: Final = 4
"""Maximum number of preloaded agents in total, because many nodes may be lost at once."""
WAIT_MS: Final = 60_000
"""Longest time that an agent waits for its options, in ms."""


@dataclass(frozen=True, slots=True)
class _PreloadedAgent:
    child: int
    until_ms: int


class LoadedAgents:
    """The preloaded agents, which wait for their options.

    *children* yields ids for child processes. *calls* returns the invocations that would power off
    a node, in order, each with its device.
    """

    def __init__(
        self,
        children: Iterator[int],
        calls: Callable[[str, Now], Iterable[tuple[Device, Invocation]]],
    ) -> None:
        self._children = children
        self._calls = calls
        self._lost: dict[str, int] = {}
        self._loaded: dict[tuple[str, str], _PreloadedAgent] = {}
        """The agents by device and node."""

    @property
    def deadline_ms(self) -> int | None:
        """Return when an agent has waited too long."""
        return min((agent.until_ms for agent in self._loaded.values()), default=None)

    def waits_for(self, target: str) -> bool:
        """Return whether an agent waits to fence *target*."""
        return any(key[1] == target for key in self._loaded)

    def set_lost_nodes(self, lost: Mapping[str, int], now: Now) -> list[LoadAgent | Kill]:
        """Preload agents for newly lost nodes, and kill those of nodes that are no longer lost.

        *lost* maps the name of each lost node to its restart counter.
        """
        no_longer_lost = {name for name, boot in self._lost.items() if lost.get(name) != boot}
        effects = self._kill(key for key in self._loaded if key[1] in no_longer_lost)
        newly_lost = [name for name, boot in lost.items() if self._lost.get(name) != boot]
        self._lost = dict(lost)
        for target in newly_lost:
            for device, call in list(self._calls(target, now))[:FOR_TARGET_MAX]:
                if len(self._loaded) < AGENTS_MAX:
                    child = next(self._children)
                    self._loaded[device.id, target] = _PreloadedAgent(child, now.ms + WAIT_MS)
                    login = b"" if calls_max(device) == 1 or call.secrets else call.stdin
                    effects.append(LoadAgent(child, call.argv, call.env, login))
        return effects

    def take(self, device: str, target: str) -> int:
        """Return the child id of the agent preloaded for *device* and *target*, or a new id."""
        agent = self._loaded.pop((device, target), None)
        return next(self._children) if agent is None else agent.child

    def tick(self, now: Now) -> list[LoadAgent | Kill]:
        """Kill the agents that have waited too long."""
        return self._kill(key for key, agent in self._loaded.items() if agent.until_ms <= now.ms)

    def end(self) -> list[Kill]:
        """Kill all preloaded agents."""
        return [Kill(agent.child) for agent in self._loaded.values()]

    def _kill(self, keys: Iterable[tuple[str, str]]) -> list[LoadAgent | Kill]:
        return [Kill(self._loaded.pop(key).child) for key in list(keys)]
