"""Runs the filter of the virtual IPs (`addresses.py`) on the brain's loop, and keeps it in place.

All work with netlink happens in threads, one piece at a time and in the order of the calls.
"""

import asyncio
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from pcsx.agents.types import Invocation, ResourceAction
from pcsx.common.lease_model import LeaseGap
from pcsx.daemon.effects import LeasedResource
from pcsx.daemon.io.lease.addresses import AddressFilter, parse_address
from pcsx.daemon.io.lease.deadline import SharedDeadline
from pcsx.daemon.io.threads import in_a_thread
from pcsx.system import netlink

SETTLE_S: Final = 0.05
"""Changes come in bursts, as when a new interface is moved into a container or onto a bridge."""
FAILED_SETTLE_S: Final = 2.0
"""A failed attempt to attach the filter is itself a change."""
CHECK_S: Final = 60.0
"""The interval between checks without a change. The kernel reports none on the hook tcx."""
_ANNOUNCEMENT_DELAYS_S: Final = (0.0, 0.05, 0.2, 0.75)
"""The pause before each announcement. One can get lost while the network comes back."""

_LINKS_FILTERS_AND_ADDRESSES: Final = 0x1 | 0x8 | 0x10 | 0x100
_PARAMETER: Final = "OCF_RESKEY_"


class AddressCoverage:
    """The virtual IPs behind *deadline*. *running* are the instances of an earlier daemon."""

    def __init__(
        self, deadline: SharedDeadline, warn: Callable[[str], None], running: Collection[str]
    ) -> None:
        self._filter = AddressFilter(deadline)
        self._warn = warn
        self._lock = asyncio.Lock()

        self._configured: dict[str, LeasedResource] = {}
        self._called: dict[str, list[LeasedResource]] = {}
        """What the agents were really given since their last stop. A rule can set parameters."""
        self._running = {instance.partition(":")[0] for instance in running}

        self._checked: list[LeasedResource] = []
        self._gaps: dict[str, LeaseGap] = {}
        self._failure = ""
        self._discards = 0
        """How many discards have not finished."""

    @property
    def is_idle(self) -> bool:
        """Whether there is no filter, and none is wanted."""
        return not (self._configured or self._filter.is_installed)

    def set_resources(self, resources: Sequence[LeasedResource]) -> None:
        """Cover *resources* from the next `check` on."""
        self._configured = {resource.id: resource for resource in resources}

    def list_gaps(self) -> dict[str, LeaseGap]:
        """Return the gaps that the last check has found, by id."""
        return {id: gap for id, gap in self._gaps.items() if id in self._configured}

    def _list_resources(self) -> list[LeasedResource]:
        called = [resource for id in self._configured for resource in self._called.get(id, ())]
        return [*self._configured.values(), *called]

    async def check(self) -> None:
        """Put the filter wherever it is missing, and take it from what no longer needs it."""
        async with self._lock:
            resources = self._list_resources()
            # Nothing restores these, and an administrator may want to add one by hand.
            stopped = [resource for resource in resources if resource.id not in self._running]
            running = [resource for resource in resources if resource.id in self._running]
            released = _list_ips(stopped) - _list_ips(running)

            try:
                self._gaps = await in_a_thread(partial(self._filter.cover, resources, released))
                self._failure = ""
            except OSError as error:
                self._gaps = {resource.id: LeaseGap.KERNEL for resource in resources}
                self._record_failure(f"the lease cannot cover virtual IPs ({error.strerror})")
            self._checked = resources

    def _record_failure(self, text: str) -> None:
        if text != self._failure:
            self._warn(text)
        self._failure = text

    async def watch(self, on_checked: Callable[[], None]) -> None:
        """Check the filter whenever the network changes, until the task is cancelled."""
        # Without netlink, the first check has failed.
        with suppress(OSError), netlink.subscription(_LINKS_FILTERS_AND_ADDRESSES) as kernel:
            while True:
                if not self.is_idle:
                    await self.check()
                    on_checked()

                with suppress(OSError):  # the timeout; an overflow of the socket is a change too
                    async with asyncio.timeout(CHECK_S):
                        await asyncio.get_running_loop().sock_recv(kernel, 1)

                await asyncio.sleep(FAILED_SETTLE_S if self._failure else SETTLE_S)
                with suppress(OSError):
                    while kernel.recv(1):
                        pass

    # --- operations ---

    def record_call(self, action: ResourceAction, invocation: Invocation) -> bool:
        """Take note of an agent's call. Return whether it must wait for `prepare`."""
        if action.task == "start":
            self._running.add(action.resource)

        configured = self._configured.get(action.resource)
        if configured is None or action.task == "stop":
            return False

        resource = _read_resource(action, invocation)
        known = [configured, *self._called.get(resource.id, ())]
        if parse_address(resource) not in map(parse_address, known):
            self._called.setdefault(resource.id, []).append(resource)

        # An address that came up first could outlast the lease.
        if self._checked != self._list_resources():
            return True
        if action.task != "start":
            return False
        return bool(self._discards) or not self._filter.discarded.isdisjoint(_list_ips([resource]))

    async def prepare(self, action: ResourceAction, invocation: Invocation) -> None:
        """Have the filter in place for the call. Raise `OSError` if a start would stay silent."""
        await self.check()

        if action.task == "start":
            async with self._lock:
                ips = _list_ips([_read_resource(action, invocation)])
                await in_a_thread(partial(self._filter.release, ips))

    def record_result(self, action: ResourceAction, is_running: bool | None) -> None:
        """Record whether a resource is running after *action*, even if it is not covered yet."""
        if is_running:
            self._running.add(action.resource)
        elif is_running is not None:
            self._running.discard(action.resource)
            if action.task == "stop":
                self._called.pop(action.resource, None)

    # --- the pause ---

    async def announce(self) -> None:
        """Win back the neighbours, which may have given up on the addresses during a pause."""
        for delay_s in _ANNOUNCEMENT_DELAYS_S:
            await asyncio.sleep(delay_s)
            async with self._lock:
                resources = self._list_resources()
                # A copy that the cluster does not know of must not attract the clients.
                if ips := _list_ips([each for each in resources if each.id in self._running]):
                    await in_a_thread(partial(self._filter.announce, ips))

    async def discard(self) -> None:
        """Silence and remove all addresses. An error ends the daemon, so no new lease follows."""
        self._discards += 1
        async with self._lock:
            await in_a_thread(self._filter.discard)
        self._discards -= 1

        # This releases those that were not running.
        await self.check()


def _list_ips(resources: Sequence[LeasedResource]) -> set[bytes]:
    return {address.ip for address in map(parse_address, resources) if address}


def _read_resource(action: ResourceAction, invocation: Invocation) -> LeasedResource:
    """Return the resource as its agent sees it."""
    params = []
    for variable, value in invocation.env:
        name = variable.removeprefix(_PARAMETER)
        is_parameter = name != variable and not name.startswith(("CRM_meta_", "crm_feature_set"))
        # The clones of IPaddr2 share their address by other means, so this one makes a gap.
        if is_parameter or name == "CRM_meta_clone_max":
            params.append((name, value))
    return LeasedResource(action.resource, action.agent, tuple(params))
