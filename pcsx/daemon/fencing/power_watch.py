"""Queries fence devices for the power state of lost nodes, before any fencing.

As soon as a node misses heartbeats, `PowerWatch` queries all of its devices. If they report *off*,
the node need not be powered off; a device that does not respond is tried last.

A *lost* node misses heartbeats, and may still be a member; an *absent* one has left the membership.
A device's last report about a node while that node was healthy is its *baseline*. It is renewed at
long intervals and after each loss of a node. Reports may lag behind reality by `LATE_MS`.

A wrong *off* would start services twice, and a device with a wrong plug reports on another machine.
So `level_without_power` trusts an *off* only if all of these hold:

1. The device controls power (`cuts_power`). Other devices never get a baseline.
2. It reported *on* during the same *boot* (run of the node's daemon); see `_has_seen_on`. That is
   not a report about the previous boot, because `silent_nodes.py` lists a node as healthy only
   after it has been up for `LATE_MS`.
3. That *on* came more than `LATE_MS` after each other lost or absent node disappeared, unless that
   node is reported off too (`_may_report_other_node`). Otherwise their plugs might be swapped.

For each node, only the member that would fence it runs the queries; `silent_nodes.py` selects it.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import replace
from enum import Enum
from typing import Final

from pcsx.agents.metadata import AgentDescription
from pcsx.agents.outcome import outcome_of
from pcsx.agents.types import Exit, Invocation
from pcsx.cib.nodes.fencing import Device
from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Kill, Spawn
from pcsx.daemon.fencing.device_params import plug_of
from pcsx.ring.port import Note, Priority
from pcsx.values import Now, parse_bool

CHECK_INTERVAL_MS: Final = 20_000
"""How often to check whether a query about a healthy node is due."""
QUERY_GAP_MS: Final = 2_000
"""Delay between the queries about two healthy nodes, and before the first one."""
BASELINE_INTERVAL_MS: Final = 30 * 60_000
"""How often a device is queried about a healthy node."""
BASELINE_RETRY_MS: Final = 5 * 60_000
"""How often a device is queried after a wrong or missing answer."""
LATE_MS: Final = 30_000
"""How far a device's report is assumed to lag behind reality, at most."""
DEFAULT_RESPONSE_MS: Final = 1_500
"""How long to wait for a device whose usual response time is unknown."""
REPLY_WAIT_MS: Final = 1_000
"""Longest wait for an answer once the node could be fenced."""

IS_ON: Final = 0
IS_OFF: Final = 2
"""The exit status of `status` for a plug that is off."""

_NON_POWER_AGENTS: Final = frozenset(
    ("fence_compute", "fence_dummy", "fence_evacuate", "fence_heuristics_ping", "fence_sbd")
)
"""Agents whose *off* is not about power, though their metadata looks so."""
_AMBIGUOUS_OFF_PARAMS: Final = (
    "missing_as_off",
    "missing-as-off",
    "network_fencing",
    "network-fencing",
)
"""Parameters with which an agent reports *off* for a machine that may run."""


class Power(Enum):
    """The power of a node, as a device reports it."""

    ON = "on"
    OFF = "off"
    UNKNOWN = "unknown"
    """The device was not queried, or its answer proves nothing."""
    SILENT = "silent"
    """The device failed, or has not answered in its usual time."""
    ASKED = "asked"
    """A query is running and is not overdue."""


@dataclass(frozen=True, slots=True)
class LostNodes:
    """The nodes without heartbeats that this member would fence, each with its last boot.

    A node drops out when its heartbeats return or it is fenced. *absent* has the nodes outside of
    the membership, each with the time at which it left.
    """

    nodes: tuple[tuple[str, int], ...]
    absent: tuple[tuple[str, int], ...] = ()


@dataclass(frozen=True, slots=True)
class HealthyNodes:
    """The healthy members that this member would fence, by name, each with its boot.

    *absent* has the nodes outside of the membership, each with the time at which it left.
    """

    nodes: tuple[tuple[str, int], ...]
    absent: tuple[tuple[str, int], ...] = ()


@dataclass(frozen=True, slots=True)
class _PowerQuery:
    device: Device
    target: str
    boot: int
    at_ms: int
    is_lost: bool
    """Whether the target is lost. Otherwise it is healthy, and the answer becomes the baseline."""
    needs_repeat: bool = False
    """Whether an *off* counts only once the next query has confirmed it."""


@dataclass(frozen=True, slots=True)
class _Baseline:
    """A device's last report about a healthy node: *power*, at *at_ms*, in the node's *boot*."""

    device: Device
    boot: int
    at_ms: int
    power: Power
    on_boot: int = 0
    """The boot for which the device last reported *on*, at *on_ms*; both are 0 if it has not.

    A query without an answer keeps them. Any answer other than *on* resets them.
    """
    on_ms: int = 0
    failures: int = 0
    """The number of consecutive queries without an answer."""
    took_ms: int | None = None
    """The response time of the last query that returned *on*."""


WatchEffect = Spawn | Kill | Note


def cuts_power(device: Device, metadata: AgentDescription | None, target: str) -> bool:
    """Return whether *off* by *device* surely means that *target* has no power.

    Agents that cut a node off from storage or the network have no reboot, or an automatic *on*.
    """
    if metadata is None or device.agent in _NON_POWER_AGENTS or "," in plug_of(device, target):
        return False
    if device.param("pcmk_status_action", "status") != "status":
        return False
    if any(parse_bool(device.param(name, "0")) is not False for name in _AMBIGUOUS_OFF_PARAMS):
        return False
    on = metadata.action("on")
    if on is None or on.automatic or on.on_target:
        return False
    return all(metadata.has_action(name) for name in ("off", "reboot", "status"))


class PowerWatch:
    """Queries the power state of lost nodes, and occasionally that of healthy nodes.

    *devices* returns the devices for a node. *build_query* returns the invocation that queries a
    device about a node, or None. *is_in_use* returns whether another component is calling a device.
    """

    def __init__(
        self,
        children: Iterator[int],
        devices: Callable[[str], Iterable[Device]],
        build_query: Callable[[Device, str], Invocation | None],
        metadata: Callable[[str], AgentDescription | None],
        is_in_use: Callable[[str], bool],
    ) -> None:
        self._children = children
        self._devices = devices
        self._build_query = build_query
        self._metadata = metadata
        self._is_in_use = is_in_use

        self._lost: dict[str, int] = {}
        self._healthy: frozenset[str] = frozenset()
        """The healthy nodes for which this member runs the queries."""
        self._absent_since_ms: dict[str, int] = {}
        """Since when each node that is lost or absent may be without power."""
        self._baselines: dict[tuple[str, str], _Baseline] = {}
        """The baselines, by device and node."""
        self._answers: dict[tuple[str, str], Power] = {}
        """The reports of lost nodes, by device and node."""
        self._queries: dict[int, _PowerQuery] = {}
        """The running queries, by child id."""

        self.max_response_ms = 3_000
        """A slower device is not queried about a lost node, because that would delay fencing."""
        self.every_ms = CHECK_INTERVAL_MS
        self.late_ms = LATE_MS
        self.check_due_ms: int | None = None
        """When to check the healthy nodes again."""
        self.is_check_due = False
        """Whether `check` is due. `silent_nodes.py` polls this, and supplies the healthy nodes."""
        self.faults: tuple[tuple[str, str, str], ...] = ()
        """Devices that report a healthy node as off, or failed to answer twice in a row. Each entry
        is the device, the node, and `off` or `silent`.
        """

    # --- queries by other components ---

    @property
    def lost(self) -> Mapping[str, int]:
        """Return the lost nodes whose devices are or were queried, each with its boot."""
        return self._lost

    def owns(self, child: int) -> bool:
        """Return whether *child* is one of these queries."""
        return child in self._queries

    def is_idle(self, device: str) -> bool:
        """Return whether no call to *device* is running. A slow one may serve only one caller."""
        is_queried = any(query.device.id == device for query in self._queries.values())
        return not is_queried and not self._is_in_use(device)

    def response_ms(self, device: Device, target: str) -> int | None:
        """Return how long *device* took to report *target* as on; None if it last did not."""
        baseline = self._baselines.get((device.id, target))
        if baseline is None or baseline.device != device or baseline.power is not Power.ON:
            return None
        return baseline.took_ms

    def has_wrong_plug(self, device: Device, target: str) -> bool:
        """Return whether *device* last reported *target* as off while it was running."""
        baseline = self._baselines.get((device.id, target))
        if baseline is None or baseline.device != device:
            return False
        return baseline.power in (Power.OFF, Power.UNKNOWN)  # both have the exit status of *off*

    def has_report(self, target: str) -> bool:
        """Return whether a device has reported the power of the lost node *target*."""
        reported = (Power.ON, Power.OFF)
        return any(
            name == target and power in reported for (_, name), power in self._answers.items()
        )

    def has_failed(self, target: str) -> bool:
        """Return whether a device did not report the power of the lost node *target*."""
        return any(
            name == target and power is Power.SILENT for (_, name), power in self._answers.items()
        )

    def power(self, device: str, target: str, boot: int, now: Now) -> Power:
        """Return what *device* reports of *target*, lost in its boot *boot*."""
        if not boot or self._lost.get(target) != boot:
            return Power.UNKNOWN
        if (answer := self._answers.get((device, target))) is not None:
            return answer
        query = self._running_query(device, target)
        if query is None:
            return Power.UNKNOWN
        return Power.ASKED if now.ms < self._due_ms(query) else Power.SILENT

    def level_without_power(
        self, levels: Iterable[tuple[str, ...]], target: str, boot: int, now: Now
    ) -> tuple[str, ...]:
        """Return the first of *levels* whose devices all report that *target* is off, or ().

        Return () if a device of that or an earlier level reports *on*, or may still do so.
        """
        for level in levels:
            if any(self._may_report_other_node(device, target) for device in level):
                return ()
            reported = {self.power(device, target, boot, now) for device in level}
            if reported == {Power.OFF}:
                return level
            if reported & {Power.ON, Power.ASKED}:
                return ()
        return ()

    def _may_report_other_node(self, device: str, target: str) -> bool:
        """Return whether an *off* from *device* could really be the state of another absent node.

        That is ruled out if the device reported *on* after the other node disappeared, or if the
        other node is reported off too: then both are off, even if their plugs are swapped.
        """
        baseline = self._baselines.get((device, target))
        on_ms = baseline.on_ms if baseline is not None else 0
        return any(
            since_ms + self.late_ms >= on_ms and not self._is_off(other)
            for other, since_ms in self._absent_since_ms.items()
            if other != target
        )

    def _is_off(self, target: str) -> bool:
        reported = {power for (_, name), power in self._answers.items() if name == target}
        return Power.OFF in reported and Power.ON not in reported

    def _running_query(self, device: str, target: str) -> _PowerQuery | None:
        for query in self._queries.values():
            if query.is_lost and (query.device.id, query.target) == (device, target):
                return query
        return None

    def _due_ms(self, query: _PowerQuery) -> int:
        """Return when the answer to *query* becomes overdue."""
        baseline = self._baselines.get((query.device.id, query.target))
        took_ms = baseline.took_ms if baseline is not None else None
        return query.at_ms + (DEFAULT_RESPONSE_MS if took_ms is None else due_after_ms(took_ms))

    # --- event handling ---

    def set_lost_nodes(self, nodes: LostNodes, now: Now) -> list[WatchEffect]:
        """Query the devices of newly lost nodes, and forget the nodes that are no longer lost."""
        lost = dict(nodes.nodes)
        effects = list[WatchEffect]()
        self._set_absent_nodes(
            {name: self._absent_since_ms.get(name, now.ms) for name in lost}, nodes.absent
        )

        for target in [name for name, boot in self._lost.items() if lost.get(name) != boot]:
            del self._lost[target]
            for key in [key for key in self._answers if key[1] == target]:
                del self._answers[key]
            effects += self._kill_queries(target=target)

        for target, boot in lost.items():
            if target in self._lost:
                continue
            effects += self._kill_queries(target=target)
            self._lost[target] = boot
            for device in self._devices(target):
                baseline = self._baselines.get((device.id, target))
                if baseline is None or baseline.device != device or baseline.power is Power.OFF:
                    continue
                if (baseline.took_ms or 0) <= self.max_response_ms:
                    effects += self._start_query(device, target, boot, now, is_lost=True)
        return effects

    def devices_with_baseline(self, target: str, boot: int) -> list[Device]:
        """Return the devices whose *off* would be trusted for *target*, lost in boot *boot*."""
        if not boot or self._lost.get(target) != boot:
            return []
        return [
            device for device in self._devices(target) if self._has_seen_on(device, target, boot)
        ]

    def refresh_reports(self, target: str, boot: int, now: Now) -> list[WatchEffect]:
        """Replace the reports about the lost node *target*, after fencing it has failed.

        A device that has just failed a request may be restarting, so it must report *off* twice.
        """
        effects = self._kill_queries(target=target)
        for device in self.devices_with_baseline(target, boot):
            self._answers.pop((device.id, target), None)
            effects += self._start_query(device, target, boot, now, is_lost=True, needs_repeat=True)
        return effects

    def check(self, nodes: HealthyNodes, now: Now) -> list[WatchEffect]:
        """Query the devices of one healthy node, if any query is due."""
        self.is_check_due = False
        self._healthy = frozenset(name for name, _ in nodes.nodes)
        self._set_absent_nodes(
            {name: self._absent_since_ms[name] for name in self._lost}, nodes.absent
        )
        self._update_faults()
        for target, boot in nodes.nodes:
            effects: list[WatchEffect] = []
            for device in self._devices(target):
                if self._is_due(device, target, boot, now):
                    effects += self._start_query(device, target, boot, now, is_lost=False)
            if effects:
                self.schedule_power_check(now)
                return effects
        return []

    def schedule_power_check(self, now: Now) -> None:
        """Schedule the next `check` soon."""
        self.check_due_ms = now.ms + min(self.every_ms, QUERY_GAP_MS)

    def query_again(self, device: str, target: str, now: Now) -> None:
        """Repeat the query about *target* soon, if the last reply was wrong or missing."""
        baseline = self._baselines.get((device, target))
        if baseline is not None and baseline.power is not Power.ON:
            # Backdate the baseline, which makes its renewal due.
            self._baselines[device, target] = replace(baseline, at_ms=now.ms - BASELINE_INTERVAL_MS)
            self.schedule_power_check(now)

    def tick(self, now: Now) -> None:
        """Set `is_check_due` if it is time for `check`."""
        if self.check_due_ms is not None and now.ms >= self.check_due_ms:
            self.check_due_ms = now.ms + self.every_ms
            self.is_check_due = True

    def _set_absent_nodes(self, lost: Mapping[str, int], absent: Iterable[tuple[str, int]]) -> None:
        self._absent_since_ms = {**lost, **dict(absent)}

    def _update_faults(self) -> None:
        self.faults = tuple(
            (device, target, baseline.power.value)
            for (device, target), baseline in sorted(self._baselines.items())
            if target in self._healthy and (baseline.power is Power.OFF or baseline.failures > 1)
        )

    def _is_due(self, device: Device, target: str, boot: int, now: Now) -> bool:
        """Return whether to renew the baseline of *device* for the healthy *target* now."""
        if not self.is_idle(device.id):
            return False
        if not cuts_power(device, self._metadata(device.id), target):
            return False
        baseline = self._baselines.get((device.id, target))
        if baseline is None or (baseline.device, baseline.boot) != (device, boot):
            return True

        # Query soon if the last *on* is too old for rule 3 of the module docstring, and a new one
        # would meet that rule.
        is_too_old = any(
            baseline.on_ms <= since_ms + self.late_ms < now.ms
            for since_ms in self._absent_since_ms.values()
        )
        if is_too_old:
            return baseline.power is Power.ON or now.ms - baseline.at_ms >= BASELINE_RETRY_MS

        every_ms = BASELINE_INTERVAL_MS
        if baseline.power is not Power.ON:  # back off: a BMC may lock an account that keeps failing
            every_ms = min(BASELINE_INTERVAL_MS, BASELINE_RETRY_MS * max(1, baseline.failures))
        return now.ms - baseline.at_ms >= every_ms

    def _start_query(
        self,
        device: Device,
        target: str,
        boot: int,
        now: Now,
        *,
        is_lost: bool,
        needs_repeat: bool = False,
    ) -> list[WatchEffect]:
        call = self._build_query(device, target)
        if call is None:
            return []
        child = next(self._children)
        self._queries[child] = _PowerQuery(
            device, target, boot, at_ms=now.ms, is_lost=is_lost, needs_repeat=needs_repeat
        )
        return [Spawn(child, call, "fence")]

    def release_device(self, device: str, now: Now) -> list[WatchEffect]:
        """Kill all queries to *device*: it is needed for fencing, and may serve only one caller."""
        for query in self._queries.values():
            if query.is_lost and query.device.id == device:
                is_late = now.ms >= self._due_ms(query)
                power = Power.SILENT if is_late else Power.UNKNOWN
                self._answers[device, query.target] = power
        return self._kill_queries(device=device)

    def _kill_queries(self, *, target: str = "", device: str = "") -> list[WatchEffect]:
        """Kill the queries about *target*, or those to *device*."""
        ended = [
            child
            for child, query in self._queries.items()
            if target in ("", query.target) and device in ("", query.device.id)
        ]
        for child in ended:
            del self._queries[child]
        return [Kill(child) for child in ended]

    def record_off(self, device: Device, target: str, boot: int) -> None:
        """Record that *device* now reports *target*, lost in boot *boot*, as off."""
        if self._lost.get(target) == boot and self._has_seen_on(device, target, boot):
            self._answers[device.id, target] = Power.OFF

    def _has_seen_on(self, device: Device, target: str, boot: int) -> bool:
        baseline = self._baselines.get((device.id, target))
        return baseline is not None and (baseline.device, baseline.on_boot) == (device, boot)

    def on_query_exit(self, child: int, exit: Exit, now: Now) -> list[WatchEffect]:
        """Store the result of a query: as the report on a lost node, or else as the baseline."""
        query = self._queries.pop(child)
        device = query.device
        target = query.target
        took_ms = now.ms - query.at_ms
        key = (device.id, target)
        power = parse_power_state(exit)

        if query.is_lost:
            # Without an earlier *on* for this boot, the plug may belong to another machine.
            if power is Power.OFF and not self._has_seen_on(device, target, query.boot):
                power = Power.UNKNOWN
            if power is Power.OFF and query.needs_repeat:
                return self._start_query(device, target, query.boot, now, is_lost=True)
            self._answers[key] = power
            text = (
                f"heartbeats from {target} are overdue; {device.id} reports that the power state "
                f"is {power.value} (after {took_ms} ms)"
            )
            return [Note("fencer", text)]

        self.schedule_power_check(now)  # the device is free for the next query
        baseline = self._baselines.get(key)
        previous = baseline if baseline is not None and baseline.device == device else None

        # A missing answer keeps the last *on*, and any other answer than *on* discards it.
        if power is Power.ON:
            on_boot = query.boot
            on_ms = now.ms
        elif power is Power.SILENT and previous is not None:
            on_boot = previous.on_boot
            on_ms = previous.on_ms
        else:
            on_boot = on_ms = 0

        response_ms: int | None = took_ms
        if power is not Power.ON:
            response_ms = previous.took_ms if previous is not None else None

        failures = 1 + (previous.failures if previous is not None else 0)
        self._baselines[key] = _Baseline(
            device,
            query.boot,
            now.ms,
            power,
            on_boot=on_boot,
            on_ms=on_ms,
            failures=failures if power is Power.SILENT else 0,
            took_ms=response_ms,
        )
        self._update_faults()

        if previous is not None and previous.power is power:
            return []
        if power is Power.OFF:
            text = (
                f"{device.id} reports that {target} is off, but {target} is running; check the "
                "device's plug setting"
            )
            return [Note("fencer", text, Priority.WARNING)]
        if power is Power.SILENT:
            why = outcome_of("stonith", "status", exit).reason
            text = f"{device.id} did not report the power state of {target}: {why}"
            return [Note("fencer", text, Priority.WARNING)]
        return []


def due_after_ms(response_ms: int) -> int:
    """Return after how long an answer is overdue, if it usually takes *response_ms*."""
    return response_ms * 5 // 4 + 300


def parse_power_state(exit: Exit) -> Power:
    """Return the state in an agent's answer to `status`.

    Interpreters and shells exit with 2 too, so *off* must also be in the text.
    """
    if exit.timed_out or exit.code not in (IS_ON, IS_OFF):
        return Power.SILENT
    if exit.code == IS_ON:
        return Power.ON
    return Power.OFF if b"OFF" in exit.stdout.upper().split() else Power.UNKNOWN
