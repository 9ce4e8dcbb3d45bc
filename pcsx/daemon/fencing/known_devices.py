"""Which fence devices can fence which nodes.

A device *reaches* a node if it can fence it. The configuration may say so (`pcmk_host_list`,
`pcmk_host_map`). Otherwise this node queries the device, with `list` or with `status`, and caches
the answer. A *plug* is the device's own name for a node.

There are three ways to ask whether a device reaches a node, and each returns None for "unknown":

- `configured_reach` uses only the configuration.
- `current_reach` also uses a recent answer. A fencing relies on this.
- `last_known_reach` also uses an expired answer, which is good enough to watch the power.

A *candidate* is a device that reaches the target, or of which that is unknown.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import Final, NamedTuple

from pcsx.agents.invoke import Host
from pcsx.agents.types import Exit, Invocation
from pcsx.cib.nodes.fence_reach import configured_host_check, is_configured_for
from pcsx.cib.nodes.fencing import Device
from pcsx.daemon.effects import Spawn
from pcsx.daemon.fencing.device_agents import DeviceAgents, Metadata
from pcsx.daemon.fencing.device_params import names_in, plug_of
from pcsx.values import Now

REACH_CACHE_MS: Final = 60_000
"""How long the result of a successful query is cached, in ms."""
FAILURE_CACHE_MS: Final = 1000
"""How long a failed query is cached before the device is queried again, in ms."""
MIN_CALL_MS: Final = 1000
"""An agent is not called again if less time than this is left, in ms."""


class StatusCall(NamedTuple):
    """A call that queries a device: its action (`status` or `monitor`), and how to run it."""

    action: str
    invocation: Invocation


class _ReachQuery(NamedTuple):
    """A question to a device: `list`, or the `status` of one *target*."""

    device_id: str
    action: str
    target: str = ""


class _Answer(NamedTuple):
    """The result of a query, which holds only while the *device* is configured as it was then."""

    device: Device
    at_ms: int
    has_failed: bool
    plugs: frozenset[str] | None = None
    """The output of `list`. For `status`, any valid answer shows that it reaches the target."""

    def has_expired(self, now: Now) -> bool:
        return now.ms - self.at_ms > (FAILURE_CACHE_MS if self.has_failed else REACH_CACHE_MS)

    def reaches(self, target: str) -> bool:
        if self.has_failed:
            return False
        return self.plugs is None or plug_of(self.device, target) in self.plugs


class KnownDevices(DeviceAgents):
    """The devices, and the nodes that each can fence. *children* yields ids for processes."""

    def __init__(self, host: Host, children: Iterator[int], metadata: Metadata) -> None:
        super().__init__(host, metadata)
        self._children = children
        self._running: dict[int, tuple[_ReachQuery, Device]] = {}
        self._answers: dict[_ReachQuery, _Answer] = {}

    # --- one device and one target ---

    def configured_reach(self, device: Device, target: str) -> bool | None:
        """Return whether this node can fence *target* with *device*, by the configuration."""
        if self.host.node in device.banned:
            return False
        return self.reach_from_any_node(device, target)

    def reach_from_any_node(self, device: Device, target: str) -> bool | None:
        """Return the `configured_reach` for a node that is not banned from using *device*."""
        if (is_listed := is_configured_for(device, target)) is not None:
            return is_listed

        method = self._host_check_method(device)
        if method in ("dynamic-list", "status"):
            return None
        return method == "none"  # no check, so it reaches every node

    def current_reach(self, device: Device, target: str, now: Now) -> bool | None:
        """Return whether this node can fence *target* with *device*; None if it must be queried."""
        if (reaches := self.configured_reach(device, target)) is not None:
            return reaches

        answer = self._find_answer(device, self._query_for(device, target))
        return None if answer is None or answer.has_expired(now) else answer.reaches(target)

    def last_known_reach(self, device: Device, target: str) -> bool | None:
        """Return the `current_reach` as it was last known; None if it never was."""
        if (reaches := self.configured_reach(device, target)) is not None:
            return reaches

        answer = self._find_answer(device, self._query_for(device, target))
        return None if answer is None else answer.reaches(target)

    def _host_check_method(self, device: Device) -> str:
        """Return how to find the nodes that *device* reaches: as configured, or by its metadata."""
        if configured := configured_host_check(device):
            return configured

        metadata = self.metadata_of(device.id)
        if metadata is None:
            return "dynamic-list"
        # Without a plug or a list of nodes, it could fence any node in place of the target.
        if not metadata.plug_parameter and not device.param("pcmk_host_argument"):
            return "nobody"

        # Prefer `list`, but fall back to `status` once `list` has failed.
        listing = self._find_answer(device, _ReachQuery(device.id, "list"))
        has_status = metadata.has_action("status")
        falls_back = has_status and listing is not None and listing.has_failed
        if metadata.has_action("list") and not falls_back:
            return "dynamic-list"
        return "status" if has_status else "none"

    def status_call(self, id: str, target: str) -> StatusCall | None:
        """Return the call that queries device *id* for the power of *target*.

        A device that cannot report a state is only checked with `monitor`. Return None if the
        device does not exist, must not be used here, or does not reach the target.
        """
        device = self.devices.get(id)
        if device is None or self.configured_reach(device, target) is False:
            return None

        action = "status" if self.has_action_or_unknown(id, "status") else "monitor"
        call = self.invocation(device, action, self.call_limit_ms(device, action), target)
        return StatusCall(action, call) if isinstance(call, Invocation) else None

    # --- all devices for one target, in the order in which they are tried ---

    def candidates(self, target: str) -> tuple[str, ...]:
        """Return the devices with which this node may fence *target*, by the configuration."""
        return self._select(target, lambda device: self.configured_reach(device, target))

    def current_candidates(self, target: str, now: Now) -> tuple[str, ...]:
        """Return the `candidates` without those whose recent answer rules them out."""
        return self._select(target, lambda device: self.current_reach(device, target, now))

    def devices_on_any_node(self, target: str) -> tuple[str, ...]:
        """Return the devices with which any node may fence *target*, even if this node must not.

        Only the configuration counts, because a device may respond differently to other nodes.
        """
        return self._select(target, lambda device: self.reach_from_any_node(device, target))

    def reaching(self, target: str) -> list[Device]:
        """Return the devices that were last known to reach *target*."""
        return [device for device in self._order(target) if self.last_known_reach(device, target)]

    def _select(self, target: str, reaches: Callable[[Device], bool | None]) -> tuple[str, ...]:
        return tuple(device.id for device in self._order(target) if reaches(device) is not False)

    def _order(self, target: str) -> list[Device]:
        """Return the devices in the levels of *target*, or all devices if it has no levels."""
        ids = dict.fromkeys(id for level in self.devices.levels_for(target) for id in level)
        if not ids:
            return list(self.devices.devices)
        return [device for id in ids if (device := self.devices.get(id))]

    def configured_levels(self, target: str) -> list[tuple[str, ...]]:
        """Return the fencing levels of *target* in order. All devices of a level must succeed."""
        return self._levels(target, self.candidates(target))

    def current_levels(self, target: str, now: Now) -> list[tuple[str, ...]]:
        """Return the same for the `current_candidates`."""
        return self._levels(target, self.current_candidates(target, now))

    def _levels(self, target: str, candidates: tuple[str, ...]) -> list[tuple[str, ...]]:
        # Until the target patterns are matched, the only safe level is all devices together.
        if self.devices.is_unmatched(target):
            return [candidates] if candidates else []
        return list(self.devices.levels_for(target)) or [(id,) for id in candidates]

    def uses_power_devices(self, target: str) -> bool:
        """Return whether all devices for *target* are known to switch power, not storage."""
        candidates = self.candidates(target)
        return bool(candidates) and all(map(self._switches_power, candidates))

    def _switches_power(self, id: str) -> bool:
        return self.metadata_of(id) is not None and not (self.cuts_storage(id) or self._is_sbd(id))

    # --- queries ---

    def refresh(self, target: str, now: Now) -> list[Spawn]:
        """Query the devices whose `current_reach` is unknown for *target*."""
        effects: list[Spawn] = []
        for device in self._order(target):
            if self.current_reach(device, target, now) is None:
                effects += self.query_reach(device, target, now) or []
        return effects

    def query_unknown_reach(self, targets: Iterable[str], now: Now) -> list[Spawn]:
        """Query the devices whose reach has never been known for one of *targets*."""
        effects: list[Spawn] = []
        for target in targets:
            for device in self._order(target):
                if self.last_known_reach(device, target) is None:
                    effects += self.query_reach(device, target, now) or []
        return effects

    def query_reach(
        self,
        device: Device,
        target: str,
        now: Now,
        limit_ms: Callable[[Device, str], int] | None = None,
    ) -> list[Spawn] | None:
        """Start a query for the reach of *device*; return None if the same query is running.

        *limit_ms* returns the timeout for an action of a device; the default is the configured one.
        """
        query = self._query_for(device, target)
        if any(query == running for running, _ in self._running.values()):
            return None

        timeout_ms = max(MIN_CALL_MS, (limit_ms or self.call_limit_ms)(device, query.action))
        call = self.invocation(device, query.action, timeout_ms, query.target)
        if not isinstance(call, Invocation):  # the agent cannot be run
            self._answers[query] = _Answer(device, now.ms, has_failed=True)
            return []

        child = next(self._children)
        self._running[child] = query, device
        return [Spawn(child, call, "fence")]

    @property
    def is_querying(self) -> bool:
        """Whether a device is being asked which nodes it reaches."""
        return bool(self._running)

    def owns(self, child: int) -> bool:
        """Return whether *child* asks a device which nodes it reaches."""
        return child in self._running

    def on_query_exit(self, child: int, exit: Exit, now: Now) -> None:
        """Cache the result of the query *child*."""
        query, device = self._running.pop(child)
        if query.action == "list":
            has_failed = exit.code != 0 or exit.timed_out
            self._answers[query] = _Answer(device, now.ms, has_failed, names_in(exit.stdout))
        else:
            has_failed = exit.code not in (0, 2) or exit.timed_out  # 0 is on, and 2 is off
            self._answers[query] = _Answer(device, now.ms, has_failed)

    def _query_for(self, device: Device, target: str) -> _ReachQuery:
        if self._host_check_method(device) == "dynamic-list":
            return _ReachQuery(device.id, "list")
        return _ReachQuery(device.id, "status", target)

    def _find_answer(self, device: Device, query: _ReachQuery) -> _Answer | None:
        answer = self._answers.get(query)
        return answer if answer is not None and answer.device == device else None
