"""The configured fence devices: what the agent of each can do, and how it is called."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Final

from pcsx.agents.bundled import FENCE_AGENTS
from pcsx.agents.invoke import Host, fence_invocation
from pcsx.agents.metadata import AgentDescription
from pcsx.agents.outcome import INSTALLED
from pcsx.agents.types import Invocation, OperationStatus, Outcome
from pcsx.cib.evaluate import duration_ms_of
from pcsx.cib.nodes.fence_reach import host_map
from pcsx.cib.nodes.fencing import Device, Devices
from pcsx.cib.validation.unsupported_agents import NO_READER, UnusableDevice, cannot_fence
from pcsx.common.fence_kinds import is_plugin
from pcsx.daemon.fencing.device_params import plug_of
from pcsx.daemon.state.sbd_readers import SbdReaders

_REBOOT_PARAMS: Final = ("pcmk_reboot_action", "pcmk_reboot_timeout", "pcmk_reboot_retries")
"""Parameters by which a user sets how a device reboots a node."""
_FENCING_ACTIONS: Final = ("off", "reboot")

type Metadata = Mapping[tuple[str, str, str], AgentDescription]


class DeviceAgents:
    """The devices and their agents. *metadata* is shared, and fills up as it is read."""

    def __init__(self, host: Host, metadata: Metadata) -> None:
        self.host = host
        self._metadata = metadata
        self._devices = Devices()
        self._pending_read: Callable[[], Devices] | None = None
        self.sbd_readers: SbdReaders | None = None
        self.matches: dict[tuple[str, str], bool] = {}
        """Whether a level's target pattern matches a node name; filled in by `LevelPatterns`."""

    @property
    def devices(self) -> Devices:
        """Return the configured devices, levels and timeouts. They may be replaced at any time."""
        if self._pending_read is not None:
            read = self._pending_read
            self._pending_read = None
            self._devices = replace(read(), matches=self.matches)
        return self._devices

    @devices.setter
    def devices(self, devices: Devices) -> None:
        self._devices = devices

    def load_lazily(self, read: Callable[[], Devices]) -> None:
        """Use the devices that *read* returns. It is called only when they are next needed.

        The CIB changes far more often than a node is fenced.
        """
        self._pending_read = read

    def metadata_of(self, id: str) -> AgentDescription | None:
        device = self.devices.get(id)
        return None if device is None else self._metadata.get(("stonith", "", device.agent))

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

    def is_done_by_target(self, id: str) -> bool:
        """Return whether the device's agent must run its `on` on the target itself."""
        metadata = self.metadata_of(id)
        on_action = metadata.action("on") if metadata is not None else None
        return on_action is not None and on_action.on_target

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

    def _is_sbd(self, id: str) -> bool:
        return (device := self.devices.get(id)) is not None and device.is_sbd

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
