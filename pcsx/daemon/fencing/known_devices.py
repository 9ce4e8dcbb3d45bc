"""The cluster's fence devices, their capabilities, and the nodes that each can fence.

A device *reaches* a node if it can fence it. That is taken from the configuration
(`pcmk_host_list`, `pcmk_host_map`), or else by querying the device with `list` or `status`. The
result of a query is cached for a minute. A *plug* is the device's own name for a node.

A *candidate* is a device that reaches the target, or must still be queried. Methods that accept
*now* use cached results only if it is given. `reaching` and `last_known_reach` use expired results
too, and serve the power queries.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Final, NamedTuple

from pcsx.agents.bundled import FENCE_AGENTS
from pcsx.agents.invoke import Host, fence_invocation
from pcsx.agents.metadata import AgentDescription
from pcsx.agents.outcome import INSTALLED
from pcsx.agents.types import Exit, Invocation, OperationStatus, Outcome
from pcsx.cib.evaluate import duration_ms_of
from pcsx.cib.nodes.fence_reach import configured_host_check, host_map, is_configured_for
from pcsx.cib.nodes.fencing import Device, Devices
from pcsx.cib.validation.unsupported_agents import NO_READER, UnusableDevice, cannot_fence
from pcsx.common.fence_kinds import is_plugin
from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Spawn
from pcsx.daemon.fencing.device_params import names_in, plug_of
from pcsx.daemon.state.sbd_readers import SbdReaders
from pcsx.values import Now

REACH_CACHE_MS: Final = 60_000
"""How long the result of a successful query is cached, in ms."""

FAILURE_CACHE_MS: Final = 1000
"""How long a failed query is cached before the device is queried again, in ms."""

MIN_CALL_MS: Final = 1000
"""An agent is not called again if less time than this is left, in ms."""

_REBOOT_PARAMS: Final = ("pcmk_reboot_action", "pcmk_reboot_timeout", "pcmk_reboot_retries")
"""Parameters by which a user sets how a device reboots a node."""

_FENCING_ACTIONS: Final = ("off", "reboot")


Metadata = Mapping[tuple[str, str, str], AgentDescription]


@dataclass(frozen=True, slots=True)
class FencingAbility:
    """Whether this node can fence a target. *can* is None until the devices in *needs* are queried.

    *devices* can fence it, *needs* may be able to. Both are in the order in which they are tried.
    """

    can: bool | None
    devices: tuple[str, ...]
    needs: tuple[str, ...]


class StatusCall(NamedTuple):
    """A call that queries a device: its action (`status` or `monitor`), and how to run it."""

    action: str
    invocation: Invocation


@dataclass(slots=True)
class _CachedReach:
    """A cached query result: the plugs that a device lists, or whether it reaches one target."""

    at_ms: int
    names: frozenset[str] | None = None
    """The plugs from `list`; None for `status`, where any valid answer shows the reach."""
    failed: bool = False


@dataclass(slots=True)
class _ReachQuery:
    """A call that asks a device (`list`, or `status` of *target*) which nodes it reaches."""

    device: str
    action: str
    target: str


class KnownDevices:
    """The configured devices, what their agents can do, and which nodes they can fence.

    *children* yields ids for child processes. *metadata* is shared, and fills up as the agents'
    metadata is read.
    """

    def __init__(self, host: Host, children: Iterator[int], metadata: Metadata) -> None:
        self.host = host
        self._children = children
        self._metadata = metadata
        self._devices = Devices()
        self._pending_read: Callable[[], Devices] | None = None
        self._queries: dict[int, _ReachQuery] = {}
        self._lists: dict[str, _CachedReach] = {}
        self._statuses: dict[tuple[str, str], _CachedReach] = {}
        self.sbd_readers: SbdReaders | None = None
        self.matches: dict[tuple[str, str], bool] = {}
        """Whether a level's target pattern matches a node name; filled in by `LevelPatterns`."""

    # --- the configuration ---

    @property
    def devices(self) -> Devices:
        """Return the configured devices, levels and timeouts. They may be replaced at any time."""
        if self._pending_read is not None:
            read = self._pending_read
            self._pending_read = None
            self.devices = replace(read(), matches=self.matches)
        return self._devices

    @devices.setter
    def devices(self, devices: Devices) -> None:
        for id in [id for id in self._lists if self._devices.get(id) != devices.get(id)]:
            del self._lists[id]
        for id, name in list(self._statuses):
            if self._devices.get(id) != devices.get(id):
                del self._statuses[id, name]
        self._devices = devices

    def load_lazily(self, read: Callable[[], Devices]) -> None:
        """Use the devices that *read* returns. It is called only when they are next needed.

        The CIB changes far more often than a node is fenced.
        """
        self._pending_read = read

    def levels(self, target: str, now: Now | None) -> list[tuple[str, ...]]:
        """Return the fencing levels of *target* in order. All devices of a level must succeed.

        Until the levels' target patterns are matched, the only safe level is all devices together.
        """
        if self.devices.is_unmatched(target):
            return [together] if (together := self.candidates(target, now)) else []
        levels = self.devices.levels_for(target)
        return list(levels or ((id,) for id in self.candidates(target, now)))

    # --- who can fence whom ---

    def candidates(self, target: str, now: Now | None = None) -> tuple[str, ...]:
        """Return the devices with which this node may fence *target*, in the order they are tried.

        Devices that were not queried yet are included; those that do not reach the target are not.
        """
        return self._ordered_candidates(target, now, node=None)

    def devices_on_any_node(self, target: str) -> tuple[str, ...]:
        """Return the devices with which any node may fence *target*, even if this node must not.

        Only configured lists count here, because a device may respond differently to other nodes.
        """
        return self._ordered_candidates(target, now=None, node="")  # no ban applies to ""

    def _ordered_candidates(
        self, target: str, now: Now | None, node: str | None
    ) -> tuple[str, ...]:
        """Return the devices that may reach *target* when used from *node* (None: this node)."""
        order = [id for level in self.devices.levels_for(target) for id in level]
        order = order or [device.id for device in self.devices.devices]
        return tuple(
            id
            for id in dict.fromkeys(order)
            if (device := self.devices.get(id))
            and self.reaches(device, target, now, node=node) is not False
        )

    def is_done_by_target(self, id: str) -> bool:
        """Return whether the device's agent must run its `on` on the target itself."""
        metadata = self.metadata_of(id)
        on_action = metadata.action("on") if metadata is not None else None
        return on_action is not None and on_action.on_target

    def uses_power_devices(self, target: str) -> bool:
        """Return whether all devices for *target* are known to switch power, not storage."""
        devices = self.candidates(target)
        has_metadata = all(self.metadata_of(id) is not None for id in devices)
        all_cut_power = has_metadata and not any(
            self.cuts_storage(id) or self._is_sbd(id) for id in devices
        )
        return bool(devices) and all_cut_power

    def _is_sbd(self, id: str) -> bool:
        return (device := self.devices.get(id)) is not None and device.is_sbd

    def status_call(self, id: str, target: str) -> StatusCall | None:
        """Return the call that queries device *id* for the power of *target*.

        A device that cannot report a state is only checked with `monitor`. Return None if the
        device does not exist, must not be used here, or does not reach the target.
        """
        device = self.devices.get(id)
        if device is None or self.reaches(device, target, None) is False:
            return None
        action = "status" if self.has_action_or_unknown(id, "status") else "monitor"
        invocation_or_error = self.invocation(
            device, action, self.call_limit_ms(device, action), target
        )
        if isinstance(invocation_or_error, Outcome):
            return None
        return StatusCall(action, invocation_or_error)

    def can_fence(self, target: str, now: Now) -> FencingAbility:
        """Return whether this node can fence *target*, as far as its devices have answered."""
        candidates = self.candidates(target, now)
        confirmed = {id for id in candidates if self._is_confirmed(id, target, now)}
        levels = self.devices.levels_for(target) or tuple((id,) for id in candidates)
        can: bool | None = None
        if any(all(id in confirmed for id in level) for level in levels):
            can = True
        elif not any(all(id in candidates for id in level) for level in levels):
            can = False
        devices = tuple(id for id in candidates if id in confirmed)
        return FencingAbility(can, devices, tuple(id for id in candidates if id not in confirmed))

    def _is_confirmed(self, id: str, target: str, now: Now) -> bool:
        device = self.devices.get(id)
        return device is not None and self.reaches(device, target, now) is True

    def reaching(self, target: str) -> list[Device]:
        """Return the devices that reach *target* according to their configuration or last query."""
        devices = (self.devices.get(id) for id in self.candidates(target))
        return [device for device in devices if device and self.last_known_reach(device, target)]

    def last_known_reach(self, device: Device, target: str) -> bool | None:
        """Return whether *device* reaches *target*, even by an expired result; None if unknown."""
        if (reaches := self.reaches(device, target, None)) is not None:
            return reaches
        if self._host_check_method(device) == "status":
            cached = self._statuses.get((device.id, target))
        else:
            cached = self._lists.get(device.id)
        if cached is None:
            return None
        is_listed = cached.names is None or plug_of(device, target) in cached.names
        return is_listed and not cached.failed

    def query_unknown_reach(self, targets: Iterable[str], now: Now) -> list[Spawn]:
        """Query the devices whose reach is still unknown for any of *targets*."""
        effects: list[Spawn] = []
        for target in targets:
            for id in self.candidates(target):
                device = self.devices.get(id)
                if device is not None and self.last_known_reach(device, target) is None:
                    effects += self.query_reach(device, target, now) or []
        return effects

    def reaches(
        self, device: Device, target: str, now: Now | None, *, node: str | None = None
    ) -> bool | None:
        """Return whether *device* can fence *target*; None if it must be queried first.

        Without *now*, only the configuration counts. The device is used from *node*, or else from
        this one.
        """
        if (self.host.node if node is None else node) in device.banned:
            return False
        if (configured := is_configured_for(device, target)) is not None:
            return configured
        match self._host_check_method(device):
            case "none":
                return True
            case "dynamic-list":
                cached = self._lists.get(device.id)
            case "status":
                cached = self._statuses.get((device.id, target))
            case _:
                return False
        cached = None if now is None else _unless_expired(cached, now)
        if cached is None:
            return None
        if cached.failed:
            return False
        return cached.names is None or plug_of(device, target) in cached.names

    def _host_check_method(self, device: Device) -> str:
        """Return how to find the nodes that *device* reaches: as configured, or by its metadata.

        A device that takes no plug and has no list of nodes could fence any node, so it counts as
        reaching none (`nobody`). If its metadata is unknown, only its own list is used.
        """
        if configured := configured_host_check(device):
            return configured
        metadata = self.metadata_of(device.id)
        if metadata is None:
            return "dynamic-list"
        if not metadata.plug_parameter and not device.param("pcmk_host_argument"):
            return "nobody"

        # Prefer `list`, but fall back to `status` once `list` has failed.
        cached = self._lists.get(device.id)
        has_status = metadata.has_action("status")
        falls_back = has_status and cached is not None and cached.failed
        if metadata.has_action("list") and not falls_back:
            return "dynamic-list"
        return "status" if has_status else "none"

    # --- device queries ---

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
        action = "list" if self._host_check_method(device) == "dynamic-list" else "status"
        query = _ReachQuery(device.id, action, target if action == "status" else "")
        if query in self._queries.values():
            return None
        timeout_ms = (limit_ms or self.call_limit_ms)(device, action)
        invocation_or_error = self.invocation(
            device, action, max(MIN_CALL_MS, timeout_ms), query.target
        )
        if isinstance(invocation_or_error, Outcome):
            self._cache_answer(query, Exit(), now)
            return []
        child = next(self._children)
        self._queries[child] = query
        return [Spawn(child, invocation_or_error, "fence")]

    @property
    def is_querying(self) -> bool:
        """Whether a device is being asked which nodes it reaches."""
        return bool(self._queries)

    def owns(self, child: int) -> bool:
        """Return whether *child* asks a device which nodes it reaches."""
        return child in self._queries

    def on_query_exit(self, child: int, exit: Exit, now: Now) -> None:
        """Cache the result of the query *child*."""
        self._cache_answer(self._queries.pop(child), exit, now)

    def _cache_answer(self, query: _ReachQuery, exit: Exit, now: Now) -> None:
        if query.action == "list":
            failed = exit.code != 0 or exit.timed_out
            self._lists[query.device] = _CachedReach(now.ms, names_in(exit.stdout), failed)
        else:
            failed = exit.code not in (0, 2) or exit.timed_out  # 0 is on, and 2 is off
            self._statuses[query.device, query.target] = _CachedReach(now.ms, failed=failed)

    def refresh(self, target: str, now: Now) -> list[Spawn]:
        """Query the devices that may reach *target*, but have no current result."""
        effects: list[Spawn] = []
        for id in self.can_fence(target, now).needs:
            device = self.devices.get(id)
            if device is not None:
                effects += self.query_reach(device, target, now) or []
        return effects

    # --- what an agent can do ---

    def reports_state(self, id: str) -> bool:
        """Return whether the device must be queried for the power state after *off*.

        The bundled agents verify it themselves, and agents with a `power_timeout` wait until they
        read the new state. Agents that cut off storage would only read what they have written.
        """
        metadata = self.metadata_of(id)
        device = self.devices.get(id)
        if metadata is None or device is None or device.agent in FENCE_AGENTS or device.is_sbd:
            return False
        if metadata.parameter("power_timeout") is not None and not self.cuts_storage(id):
            return False
        return metadata.has_action("status")

    def reboots_in_one_call(self, id: str) -> bool:
        """Return whether a reboot is a single call, because of the agent or the user's settings."""
        device = self.devices.get(id)
        if device is None or any(device.param(name) for name in _REBOOT_PARAMS):
            return True
        if device.is_sbd or is_plugin(device.agent):
            return True
        metadata = self.metadata_of(id)
        has_off_and_on = (
            metadata is not None and metadata.has_action("off") and metadata.has_action("on")
        )
        return self.has_action_or_unknown(id, "reboot") and (
            not has_off_and_on or self.cuts_storage(id)
        )

    def has_action_or_unknown(self, id: str, action: str) -> bool:
        """Return whether the device's agent has *action*; True if its metadata is unknown."""
        if self._is_sbd(id):
            return action != "on"
        metadata = self.metadata_of(id)
        return metadata is None or metadata.has_action(action)

    def cuts_storage(self, id: str) -> bool:
        """Return whether the device cuts a node off from storage, not from power.

        Such an agent has an automatic `on`, or one that the target runs: it restores access when
        the node rejoins.
        """
        metadata = self.metadata_of(id)
        on_action = metadata.action("on") if metadata is not None else None
        return on_action is not None and (on_action.automatic or on_action.on_target)

    def metadata_of(self, id: str) -> AgentDescription | None:
        device = self.devices.get(id)
        return None if device is None else self._metadata.get(("stonith", "", device.agent))

    def call_limit_ms(self, device: Device, action: str) -> int:
        text = device.param(f"pcmk_{action}_timeout")
        limit_ms = duration_ms_of(text) or self.devices.timeout_ms
        if device.is_sbd and action in _FENCING_ACTIONS and self.sbd_readers is not None:
            return max(limit_ms, self.sbd_readers.limit_ms)
        return limit_ms

    def unusable_for(self, device: Device, target: str) -> UnusableDevice | None:
        """Return why *device* must not be called to fence *target*; None if it may be."""
        if device.is_sbd and self._sbd_options(target) is None:
            return NO_READER
        return cannot_fence(device.agent)

    def _sbd_options(self, target: str) -> dict[str, str] | None:
        return None if self.sbd_readers is None else self.sbd_readers.options_for(target)

    def invocation(
        self, device: Device, action: str, limit_ms: int, target: str
    ) -> Invocation | Outcome:
        """Return the call of *action*, or why there is none. An unusable device is never called."""
        if unusable := cannot_fence(device.agent):
            return Outcome(INSTALLED, OperationStatus.NOT_INSTALLED, unusable.why)
        params = dict(device.params)
        if device.is_sbd:
            params |= {**(self._sbd_options(target) or {}), "limit_ms": str(limit_ms)}

        # With its own plug, an agent can check the host map, and see that it is being fenced.
        if device.agent in FENCE_AGENTS and (own_plug := host_map(device).get(self.host.node)):
            params["own_plug"] = own_plug

        return fence_invocation(
            device.agent,
            _action_of(device, action),
            params,
            self.host,
            timeout_ms=limit_ms,
            target=target,
            plug=plug_of(device, target),
            metadata=self.metadata_of(device.id),
            device=device.id,
        )


def _action_of(device: Device, action: str) -> str:
    """Return the action to pass to the agent. With sbd, only `off` and `reboot` may be swapped."""
    replaced = device.param(f"pcmk_{action}_action", action)
    both_fence = action in _FENCING_ACTIONS and replaced in _FENCING_ACTIONS
    if device.is_sbd and not both_fence:
        return action
    return replaced


def _unless_expired(cached: _CachedReach | None, now: Now) -> _CachedReach | None:
    if cached is None:
        return None
    lifetime_ms = FAILURE_CACHE_MS if cached.failed else REACH_CACHE_MS
    return None if now.ms - cached.at_ms > lifetime_ms else cached
