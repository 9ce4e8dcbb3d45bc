"""Queries a slow device for a node's power state while the power-off agent is still running.

An agent makes three calls: it reads the state, switches, and reads the state again. A status query
that runs in parallel is answered just after the switch, which saves the time of one call.

This needs a device that serves two callers at once. `pcmk_action_limit` says so if it is set.
Otherwise the device gets one *trial* while the node is healthy: two concurrent queries must take no
longer than one.
"""

from collections.abc import Iterable, Iterator
from typing import Final

from pcsx.agents.types import Exit
from pcsx.cib.nodes.fencing import Device
from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Kill, Spawn
from pcsx.daemon.fencing.device_params import calls_max
from pcsx.daemon.fencing.known_devices import KnownDevices
from pcsx.daemon.fencing.power_watch import Power, PowerWatch, due_after_ms, parse_power_state
from pcsx.values import Now, parse_duration_ms

SLOW_FROM_MS: Final = 500
"""A parallel query is used only for devices that usually take at least this long, in ms."""
QUERIES_MAX: Final = 3
"""Maximum number of queries during one run of an agent."""


@dataclass(frozen=True, slots=True)
class SwitchingOff:
    """A running agent that uses *device* to power off *target*. *boot* is its daemon's last run."""

    device: Device
    target: str
    boot: int


@dataclass(slots=True)
class _Watch:
    next_query_ms: int | None
    """When to query next; None while a query is running, and after the last one."""
    child: int = 0
    query_count: int = 0


@dataclass(slots=True)
class _Trial:
    device: Device
    due_ms: int
    children: set[int]
    """The child ids of the queries that are still running."""
    passed: bool = True


class OffWatch:
    """Runs status queries in parallel with power-off agents, and reports the results to *power*."""

    def __init__(self, children: Iterator[int], known: KnownDevices, power: PowerWatch) -> None:
        self._children = children
        self._known = known
        self._power = power
        self._trials: dict[str, _Trial] = {}
        """The last trial of each device."""
        self._watches: dict[SwitchingOff, _Watch] = {}

    @property
    def deadline_ms(self) -> int | None:
        """Return when the next query is due."""
        due = [
            watch.next_query_ms
            for watch in self._watches.values()
            if watch.next_query_ms is not None
        ]
        return min(due, default=None)

    def owns(self, child: int) -> bool:
        """Return whether *child* is one of these queries."""
        return any(watch.child == child for watch in self._watches.values()) or any(
            child in trial.children for trial in self._trials.values()
        )

    def has_running_trial(self, device: str) -> bool:
        """Return whether the trial of *device* is running."""
        return device in self._trials and bool(self._trials[device].children)

    # --- whether a device serves two callers ------------------------------------------------------

    def start_trial(self, targets: Iterable[str], now: Now) -> list[Spawn]:
        """Start the trial of one slow device of the healthy *targets*, if any needs one."""
        for target in targets:
            for device in self._known.reaching(target):
                took_ms = self._slow_response_ms(device, target)
                last_trial = self._trials.get(device.id)
                if took_ms is None or calls_max(device) is not None:
                    continue
                was_tried = last_trial is not None and last_trial.device == device
                if was_tried or not self._power.is_idle(device.id):
                    continue

                # The trial is the same query twice, at the same time.
                calls = self._start_query(device, target) + self._start_query(device, target)
                children = {call.child for call in calls}
                due_ms = now.ms + due_after_ms(took_ms)
                self._trials[device.id] = _Trial(device, due_ms, children, passed=bool(calls))
                return calls
        return []

    def end_trials(self) -> list[Kill]:
        """Abort the running trials, because the devices may be needed for a lost node."""
        running = [id for id in self._trials if self.has_running_trial(id)]
        return [Kill(child) for id in running for child in sorted(self._trials.pop(id).children)]

    def _allows_parallel_calls(self, device: Device) -> bool:
        if (limit := calls_max(device)) is not None:
            return limit > 1
        trial = self._trials.get(device.id)
        return trial is not None and trial.device == device and trial.passed and not trial.children

    def _slow_response_ms(self, device: Device, target: str) -> int | None:
        """Return the usual response time of *device*, or None if a parallel query would not help.

        A device with a `power_wait` must be left alone for a while after it has switched.
        """
        took_ms = self._power.response_ms(device, target)
        metadata = self._known.metadata_of(device.id)
        if took_ms is None or took_ms < SLOW_FROM_MS or metadata is None:
            return None
        parameter = metadata.parameter("power_wait")
        wait = device.param("power_wait", (parameter and parameter.default) or "0")
        return took_ms if parse_duration_ms(wait) == 0 else None

    # --- queries in parallel with an agent ---

    def query_due_devices(self, agents: list[SwitchingOff], now: Now) -> list[Spawn | Kill]:
        """Start the queries that are due for the running *agents*, and kill all other queries."""
        effects: list[Spawn | Kill] = []
        for finished in [agent for agent in self._watches if agent not in agents]:
            if child := self._watches.pop(finished).child:
                effects.append(Kill(child))
        for agent in agents:
            if agent not in self._watches:
                self._watches[agent] = _Watch(self._first_query_ms(agent, now))
            watch = self._watches[agent]
            if watch.next_query_ms is not None and watch.next_query_ms <= now.ms:
                watch.next_query_ms = None
                watch.query_count = watch.query_count + 1
                for call in self._start_query(agent.device, agent.target):
                    watch.child = call.child
                    effects.append(call)
        return effects

    def _first_query_ms(self, agent: SwitchingOff, now: Now) -> int | None:
        """Return when to query first, just after the agent's own first read; None for never."""
        took_ms = self._slow_response_ms(agent.device, agent.target)
        if took_ms is None or not self._allows_parallel_calls(agent.device):
            return None
        delay_ms = parse_duration_ms(agent.device.param("delay")) or 0
        return now.ms + delay_ms + took_ms * 9 // 8

    def _start_query(self, device: Device, target: str) -> list[Spawn]:
        status_call = self._known.status_call(device.id, target)
        if status_call is None:
            return []
        return [Spawn(next(self._children), status_call.invocation, "fence")]

    def on_query_exit(self, child: int, exit: Exit, now: Now) -> None:
        """Handle the result of a query. After a failed query, only the agent's result counts."""
        power = parse_power_state(exit)
        for trial in self._trials.values():
            if child in trial.children:
                trial.children.remove(child)
                trial.passed &= power is Power.ON and now.ms <= trial.due_ms
                self._power.schedule_power_check(now)
        for agent, watch in self._watches.items():
            if watch.child == child:
                watch.child = 0
                if power is Power.OFF:
                    self._power.record_off(agent.device, agent.target, agent.boot)
                elif power is Power.ON and watch.query_count < QUERIES_MAX:
                    watch.next_query_ms = now.ms
